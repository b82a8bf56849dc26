package mesos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"go.uber.org/zap"

	"stadion/core/ctxtime"
	"stadion/offers"
)

// maxListBytes is the maximum size of a response that ReadMaster accepts. A list of 100,000 tasks has about 200 MB.
const maxListBytes = 1 << 30

// credentialsHint is the remedy for a request that the master has answered with status 401.
const credentialsHint = "set --mesos_authentication, --mesos_authentication_principal and " +
	"--mesos_authentication_secret_file to credentials that the master accepts"

// masterResponse is a complete response from the leading master.
type masterResponse struct {
	scheme string
	host   string
	status int
	body   []byte
}

// requestMaster sends one request to the leading master without subscribing. It follows the redirects of standby
// masters and skips the masters that do not respond. Status 401 is returned as an error that wraps ErrUnauthorized.
func requestMaster(ctx context.Context, cfg Config, method, path string, body []byte) (*masterResponse, error) {
	cfg.setDefaults()
	ctx, cancel := context.WithTimeout(ctx, cfg.CallTimeout)
	defer cancel()

	det, err := newDetector(&cfg)
	if err != nil {
		return nil, err
	}
	defer det.close()
	client := newClient(&cfg)
	defer client.close()

	for {
		base, _, err := det.leader(ctx)
		if err != nil {
			return nil, fmt.Errorf("find the Mesos master: %w", err)
		}

		res, err := client.followRedirects(ctx, method, base+path, body)
		if err == nil && res.status == http.StatusUnauthorized {
			return nil, fmt.Errorf("the Mesos master at %s responded with 401: %w%s; %s",
				res.host, ErrUnauthorized, client.secretHint, credentialsHint)
		}
		if err == nil || !det.markFailed(base) {
			return res, err
		}
	}
}

func (c *client) followRedirects(ctx context.Context, method, address string, body []byte) (*masterResponse, error) {
	target, err := url.Parse(address)
	if err != nil {
		return nil, err
	}

	for range maxRedirects + 1 {
		req, err := c.newRequest(ctx, target, body)
		if err != nil {
			return nil, err
		}
		if method == http.MethodGet {
			req.Method = method
			req.Header.Del("Accept")
			req.Header.Del("Content-Type")
		}

		resp, err := c.operatorClient.Do(req)
		if err != nil {
			return nil, withTLSHint(target, err)
		}
		data, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxListBytes))
		closeBody(resp)
		if err != nil {
			return nil, fmt.Errorf("read the response of %s: %w", target.Host, err)
		}

		if resp.StatusCode != http.StatusTemporaryRedirect {
			return &masterResponse{scheme: target.Scheme, host: target.Host, status: resp.StatusCode, body: data}, nil
		}

		leader, err := resolveRedirect(target, resp.Header.Get("Location"))
		if err != nil {
			return nil, err
		}
		target.Scheme = leader.Scheme
		target.Host = leader.Host
	}
	return nil, ErrRedirectLoop
}

func (r *masterResponse) err() error {
	return &statusError{host: r.host, status: r.status, body: string(r.body[:min(len(r.body), maxErrorBody)])}
}

// ReadMaster returns the body of the leading master's response to a GET request. The path may include a query. The
// request uses the configured credentials and TLS settings, and the error wraps ErrUnauthorized if the master rejects
// the credentials.
func ReadMaster(ctx context.Context, cfg Config, path string) ([]byte, error) {
	res, err := requestMaster(ctx, cfg, http.MethodGet, path, nil)
	if err != nil {
		return nil, err
	}
	if res.status != http.StatusOK {
		return nil, res.err()
	}
	return withoutInfinity(res.body), nil
}

// CheckFramework returns an error if the master would not let this configuration act as an existing framework. It does
// not disturb the scheduler that is subscribed as that framework. The error wraps ErrUnauthorized if the credentials
// are missing or wrong, or belong to another principal.
//
// The check is a call without a stream ID, which the master always rejects. The master looks at the stream ID last, so
// the reason for the rejection shows whether it has accepted the credentials and knows the framework. The call cannot
// test the ACLs for roles, because only a subscription evaluates them.
func CheckFramework(ctx context.Context, cfg Config, frameworkID string) error {
	e := encoder{frameworkID: frameworkID}
	call, err := e.encode(offers.Reconcile{})
	if err != nil {
		return err
	}
	res, err := requestMaster(ctx, cfg, http.MethodPost, schedulerPath, call)
	if err != nil {
		return err
	}

	message := string(res.body)
	switch {
	case strings.Contains(message, streamIDHeader), // The scheduler uses the HTTP API.
		strings.Contains(message, "Framework is not connected via HTTP"), // The scheduler uses libmesos.
		strings.Contains(message, "Framework is not subscribed"):
		return nil
	case strings.Contains(message, "does not match principal"):
		return fmt.Errorf("%w: %s; use the credentials of the framework's principal", ErrUnauthorized, message)
	case strings.Contains(message, "Framework cannot be found"):
		return fmt.Errorf("the Mesos master at %s does not know framework %s, so it may belong to another cluster",
			res.host, frameworkID)
	}
	return res.err()
}

// TrySubscription subscribes as an existing framework and disconnects again, which leaves all tasks running. The
// subscription replaces any scheduler that is connected. It receives no offers and acknowledges no updates.
//
// TrySubscription returns the reason as soon as the master rejects the subscription. While the master is unreachable or
// not ready, it retries until ctx is done and then returns the last error.
func TrySubscription(ctx context.Context, cfg Config, frameworkID, role string) error {
	cfg.Recover = false
	cfg.Log = zap.NewNop()

	subscribed := errors.New("subscribed")
	var d *Driver
	d = New(cfg, func(e offers.Event) {
		if _, ok := e.(offers.Subscribed); ok {
			d.cancel(subscribed)
		}
	})
	defer d.client.close()
	defer d.cancel(errClosed)
	defer context.AfterFunc(ctx, func() { d.cancel(ctx.Err()) })()

	roles := []string{role}
	d.subscription = subscription{id: frameworkID, roles: roles, suppressed: roles}
	d.roles = roleNegotiation{own: roles, accepted: roles}

	var det detector
	defer func() {
		if det != nil {
			det.close()
		}
	}()

	var lastErr error
	for {
		err := d.connect(&det)
		switch {
		case errors.Is(context.Cause(d.ctx), subscribed):
			return nil
		case d.ctx.Err() != nil:
			return cmp.Or(lastErr, fmt.Errorf("the master did not confirm the subscription: %w", err))
		case errors.Is(err, ErrUnauthorized):
			return fmt.Errorf("%w; %s", err, credentialsHint)
		case isRejection(err):
			return err
		}

		lastErr = err
		if !ctxtime.Sleep(d.ctx, d.cfg.BackoffMin) {
			return lastErr
		}
	}
}

// isRejection reports whether err is the master's decision against a subscription, as opposed to a failure to reach a
// leading master.
func isRejection(err error) bool {
	_, isFatal := errors.AsType[*fatalError](err)
	_, isResponse := errors.AsType[*responseError](err)
	isRefusedByLeader := isResponse && !errors.Is(err, ErrNoLeader)
	return isFatal || errors.Is(err, errOwnRoleRejected) || isRefusedByLeader
}
