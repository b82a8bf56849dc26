package mesos

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"stadion/core/dial"
	"stadion/core/outbound"
	"stadion/core/textfile"
)

const (
	contentTypeProtobuf = "application/x-protobuf"
	streamIDHeader      = "Mesos-Stream-Id"
)

// client makes HTTP requests to Mesos. It uses net/http for streams and raw connections for calls (see pipeline).
type client struct {
	authorization   string
	secretHint      string // follows the error about a rejected secret
	tls             *tls.Config
	allowsDowngrade bool
	dialer          dial.Dialer
	streamClient    *http.Client
	operatorClient  *http.Client // for the operator APIs of masters and agents
	timeout         time.Duration
}

func newClient(c *Config) *client {
	out := &client{
		secretHint:      textfile.PasswordHint(c.Secret),
		tls:             c.TLS,
		allowsDowngrade: c.AllowsDowngrade,
		dialer:          dial.Dialer{Timeout: dialTimeout, MaxSilence: 15 * time.Second},
		timeout:         c.CallTimeout,
	}
	if c.Secret != "" {
		out.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(c.Framework.Principal+":"+c.Secret))
	}

	noFollow := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	out.streamClient = &http.Client{CheckRedirect: noFollow, Transport: &http.Transport{
		DialContext:           out.dialer.DialContext,
		DialTLSContext:        out.dialTLS,
		DisableCompression:    true,
		ResponseHeaderTimeout: c.CallTimeout,
		DisableKeepAlives:     true, // closing a stream also closes its connection
		// Disable HTTP/2. Mesos uses HTTP/1.1, and the driver relies on each stream having its own connection.
		TLSNextProto: map[string]func(string, *tls.Conn) http.RoundTripper{},
	}}
	operator := &http.Transport{
		DialContext:           out.dialer.DialContext,
		DialTLSContext:        out.dialTLS,
		ResponseHeaderTimeout: c.CallTimeout,
		IdleConnTimeout:       idleCheckThreshold,
		MaxIdleConnsPerHost:   idleOperatorConnections,
	}
	out.operatorClient = &http.Client{CheckRedirect: noFollow, Transport: &outbound.Transport{Next: operator, IsPerURL: true}}
	return out
}

// withoutTimeout returns a client whose operator calls are limited only by their context. It keeps no connection open.
func (c *client) withoutTimeout() *client {
	transport := &http.Transport{DialContext: c.dialer.DialContext, DialTLSContext: c.dialTLS, DisableKeepAlives: true}

	patient := *c
	patient.timeout = math.MaxInt64
	patient.operatorClient = &http.Client{CheckRedirect: c.operatorClient.CheckRedirect, Transport: transport}
	return &patient
}

func (c *client) close() {
	c.streamClient.CloseIdleConnections()
	c.operatorClient.CloseIdleConnections()
}

func (c *client) newRequest(ctx context.Context, target *url.URL, body []byte) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}

	req.Header.Set("Content-Type", contentTypeProtobuf)
	req.Header.Set("Accept", contentTypeProtobuf)
	if c.authorization != "" {
		req.Header.Set("Authorization", c.authorization)
	}
	return req, nil
}

// subscribe opens an event stream to the leading master. If the master at base is not the leader, subscribe follows its
// redirect. The caller must close the response body.
func (c *client) subscribe(ctx context.Context, base string, body []byte) (*http.Response, *url.URL, error) {
	target, err := url.Parse(base + schedulerPath)
	if err != nil {
		return nil, nil, fmt.Errorf("subscribe: the master address is not a valid URL")
	}

	for hops := 0; ; hops++ {
		req, err := c.newRequest(ctx, target, body)
		if err != nil {
			return nil, nil, fmt.Errorf("subscribe at %s: %w", target.Host, err)
		}
		resp, err := c.streamClient.Do(req)
		if err != nil {
			return nil, nil, fmt.Errorf("subscribe at %s: %w", target.Host, withTLSHint(target, err))
		}

		if resp.StatusCode == http.StatusOK {
			hasStreamID := resp.Header.Get(streamIDHeader) != ""
			isProtobuf := strings.HasPrefix(resp.Header.Get("Content-Type"), contentTypeProtobuf)
			if !hasStreamID || !isProtobuf {
				closeBody(resp)
				return nil, nil, fmt.Errorf("subscribe at %s: %w: the response is not a protobuf stream", target.Host,
					ErrNotFound)
			}
			return resp, target, nil
		}

		respErr := classifyResponse(resp.StatusCode, readErrorBody(resp))
		if respErr == nil { // 202 is not a valid response to SUBSCRIBE
			return nil, nil, fmt.Errorf("subscribe at %s: the master responded with %d but no event stream", target.Host,
				resp.StatusCode)
		}
		if errors.Is(respErr.kind, ErrUnauthorized) {
			return nil, nil, fmt.Errorf("subscribe at %s: %w%s", target.Host, respErr, c.secretHint)
		}
		if !errors.Is(respErr.kind, ErrMoved) {
			return nil, nil, fmt.Errorf("subscribe at %s: %w", target.Host, respErr)
		}
		if hops == maxRedirects {
			return nil, nil, fmt.Errorf("subscribe at %s: %w", target.Host, ErrRedirectLoop)
		}

		leader, err := resolveRedirect(target, resp.Header.Get("Location"))
		if err != nil {
			return nil, nil, fmt.Errorf("subscribe at %s: %w", target.Host, err)
		}
		target = leader
	}
}

// withTLSHint adds the remedy to the error of a plain HTTP request that may have reached a master with TLS.
func withTLSHint(target *url.URL, err error) error {
	if target.Scheme == "http" && isProtocolMismatch(err) {
		return fmt.Errorf("%w. If the master requires TLS, set LIBPROCESS_SSL_ENABLED=true", err)
	}
	return err
}

// readErrorBody returns up to maxErrorBody bytes of a response body. It reads and closes the body, so that the connection
// can be reused.
func readErrorBody(resp *http.Response) string {
	defer closeBody(resp)
	if resp.StatusCode == http.StatusOK && resp.ContentLength == 0 {
		return ""
	}

	b, err := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody))
	if err != nil && len(b) == 0 {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// closeBody closes a response body and ignores any error.
func closeBody(resp *http.Response) { _ = resp.Body.Close() }

// requestHeader returns the request line and headers of a call. The result ends with "Content-Length: ", and the caller
// appends the length.
func (c *client) requestHeader(target *url.URL, streamID string) []byte {
	var b strings.Builder
	b.WriteString("POST " + target.RequestURI() + " HTTP/1.1\r\n")
	b.WriteString("Host: " + target.Host + "\r\n")
	b.WriteString("Content-Type: " + contentTypeProtobuf + "\r\n")
	b.WriteString("Accept: " + contentTypeProtobuf + "\r\n")
	b.WriteString(streamIDHeader + ": " + streamID + "\r\n")
	if c.authorization != "" {
		b.WriteString("Authorization: " + c.authorization + "\r\n")
	}
	b.WriteString("Content-Length: ")
	return []byte(b.String())
}

// dial opens a raw connection to a master, for pipelined calls.
func (c *client) dial(ctx context.Context, target *url.URL) (net.Conn, error) {
	address := target.Host
	if target.Port() == "" {
		port := 80
		if target.Scheme == "https" {
			port = 443
		}
		address = net.JoinHostPort(target.Hostname(), strconv.Itoa(port))
	}

	if target.Scheme != "https" {
		return c.dialer.DialContext(ctx, "tcp", address)
	}
	return c.dialTLS(ctx, "tcp", address)
}
