package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"stadion/cmd/stadion/cli/contexts"
	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const (
	loginTimeout = 15 * time.Minute // time that the user has to log in at the identity provider
	// slowDownStep is added to the polling interval when the provider requests it (RFC 8628).
	slowDownStep = 5 * time.Second
	// maxPollFailures is the number of consecutive polls that may fail because the server or the identity provider is
	// unavailable. This lets a login survive a leader failover.
	maxPollFailures = 5
)

// anonymousClient returns a client for an endpoint that sends no credentials.
func anonymousClient(e contexts.Endpoint) (*client.Client, error) {
	return newClient(contexts.Endpoint{Server: e.Server, CAFile: e.CAFile})
}

// hasGivenCredentials reports whether a flag, the URL or the environment provides credentials. It ignores credentials
// that are saved in a context, because a login replaces them.
func (o *loginOptions) hasGivenCredentials(urls string) bool {
	inURL, _ := contexts.ParseEndpoint(cmp.Or(urls, contexts.ServerFromEnv())) // An invalid URL has no user.
	inEnv := cmp.Or(os.Getenv("STADION_USER"), os.Getenv("STADION_TOKEN"), os.Getenv("STADION_TOKEN_FILE"))
	return o.user != "" || inURL.User != "" || inEnv != ""
}

// hasSSO reports whether the server offers single sign-on.
func (c *invocation) hasSSO() bool {
	api, err := anonymousClient(c.endpoint)
	if err != nil {
		return false
	}
	var methods types.LoginMethods
	return api.Get(c.ctx, types.LoginMethodsPath, &methods) == nil && methods.Issuer != ""
}

// loginWithSSO logs in through the server's identity provider and saves the session in a context.
func (c *invocation) loginWithSSO(callbackPort int) error {
	api, err := anonymousClient(c.endpoint)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.ctx, loginTimeout)
	defer cancel()
	result, err := c.loginWithProvider(ctx, api, callbackPort)
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return exitErrorf(exitNotAllowed, "The login was not confirmed in time.").withHint("Try again: stadion login URL")
	case isKind(err, core.Forbidden):
		return exitErrorf(exitNotAllowed, "%s", terminal.OneLine(err.Error()))
	case isKind(err, core.Unavailable):
		return exitErrorf(exitNoServer, "%s", terminal.OneLine(err.Error())).
			withHint("Try again later, or use a password: stadion login URL --user NAME")
	case err != nil:
		return err
	}

	c.log.PrintLine("Logged in as %s until %s UTC.", terminal.OneLine(result.User), format.Time(result.ExpiresAt))
	for _, warning := range result.Warnings {
		c.log.PrintLine("Warning: %s", terminal.OneLine(warning))
	}

	c.endpoint.User = result.User
	c.endpoint.Password = ""
	c.endpoint.Token = result.Token
	// A user without permissions gets a 403 response here. Save the session anyway, because it becomes useful once the
	// user is granted permissions.
	if err := c.connectToEndpoint(); err != nil && !isKind(err, core.Forbidden) {
		return err
	}
	return c.saveContext()
}

// loginWithProvider prefers the device flow. A user who has chosen a callback port gets the redirect, which thus stays available if
// the provider offers a device flow that does not work.
func (c *invocation) loginWithProvider(ctx context.Context, api *client.Client, callbackPort int) (types.LoginResult, error) {
	if callbackPort == 0 {
		result, err := c.loginWithDevice(ctx, api)
		if !isKind(err, core.NotImplemented) {
			return result, err
		}
		c.log.PrintLine("%s", terminal.OneLine(err.Error()))
	}
	return c.loginWithLoopback(ctx, api, callbackPort)
}

// loginWithDevice runs the device flow, in which the browser may be on another machine.
func (c *invocation) loginWithDevice(ctx context.Context, api *client.Client) (result types.LoginResult, err error) {
	var device types.DeviceLogin
	if err := api.Do(ctx, http.MethodPost, types.DeviceLoginPath, struct{}{}, &device); err != nil {
		return result, err
	}
	code := terminal.OneLine(device.UserCode)
	c.openLoginPage("Open this page, and confirm the code "+code+" if the page asks for it:", device.VerificationURL)

	interval := time.Duration(max(device.IntervalSeconds, 1)) * time.Second
	for failures := 0; ; {
		if !ctxtime.Sleep(ctx, interval) {
			return result, ctx.Err()
		}

		result = types.LoginResult{}
		err := api.Do(ctx, http.MethodPost, types.SessionPath, types.SessionRequest{DeviceCode: device.DeviceCode}, &result)
		_, isTransportError := errors.AsType[*url.Error](err)
		isTemporary := isTransportError || isKind(err, core.Unavailable)
		switch {
		case isTemporary && failures < maxPollFailures:
			failures++
			continue
		case err != nil || result.Token != "":
			return result, err
		case result.SlowDown:
			interval += slowDownStep
		}

		failures = 0
	}
}

// loginWithLoopback runs the authorization code flow with a redirect to this machine (RFC 8252).
func (c *invocation) loginWithLoopback(ctx context.Context, api *client.Client,
	callbackPort int) (result types.LoginResult, err error) {
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(callbackPort)))
	if err != nil {
		return result, exitErrorf(exitFailed, "Cannot receive the identity provider's redirect: %w", err).
			withHint("Choose another port with --callback-port.")
	}
	defer listener.Close()

	port := listener.Addr().(*net.TCPAddr).Port
	state := rand.Text()
	verifier := rand.Text() + rand.Text()
	challenge := sha256.Sum256([]byte(verifier))
	request := types.LoopbackRequest{Port: port, State: state, CodeChallenge: base64.RawURLEncoding.EncodeToString(challenge[:])}

	var login, retry types.LoopbackLogin
	err = api.Do(ctx, http.MethodPost, types.LoopbackLoginPath, request, &login)
	if err != nil {
		return result, err
	}
	request.IsRetry = true
	err = api.Do(ctx, http.MethodPost, types.LoopbackLoginPath, request, &retry)
	if err != nil {
		return result, err
	}

	redirects := make(chan url.Values, 1)
	server := &http.Server{Handler: newCallbackHandler(state, retry.AuthorizationURL, redirects), ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	defer server.Close()

	c.openLoginPage("Open this page in a browser on this machine:", login.AuthorizationURL)
	select {
	case <-ctx.Done():
		return result, ctx.Err()
	case query := <-redirects:
		if query.Has("error") {
			return result, exitErrorf(exitNotAllowed, "The identity provider rejected the login: %s",
				terminal.OneLine(cmp.Or(query.Get("error_description"), query.Get("error"))))
		}
		err := api.Do(ctx, http.MethodPost, types.SessionPath,
			types.SessionRequest{Code: query.Get("code"), CodeVerifier: verifier, Port: port}, &result)
		return result, err
	}
}

// newCallbackHandler returns a handler for the identity provider's redirect. The handler sends the query parameters to
// the redirects channel. It ignores requests with the wrong "state" parameter, because any local process or web page
// can send a request to this port. The first time that the provider rejects the scopes, it sends the browser to retryURL.
func newCallbackHandler(state, retryURL string, redirects chan<- url.Values) http.Handler {
	var hasRetried atomic.Bool
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		if r.URL.Path != "/callback" || subtle.ConstantTimeCompare([]byte(query.Get("state")), []byte(state)) != 1 {
			http.NotFound(w, r)
			return
		}

		if query.Get("error") == "invalid_scope" && !hasRetried.Load() {
			hasRetried.Store(true)
			http.Redirect(w, r, retryURL, http.StatusSeeOther)
			return
		}

		const text = "You can close this page. The terminal shows the result of the login.\n"
		w.Header().Set("Content-Length", strconv.Itoa(len(text)))
		fmt.Fprint(w, text)
		// Flush the response now, because the command may exit before this handler returns.
		_ = http.NewResponseController(w).Flush()
		select {
		case redirects <- query:
		default:
		}
	})
}

// openLoginPage prints the URL of the identity provider's login page. On a terminal, it also opens the page in the
// browser. It opens only https:// URLs, because the URL comes from the server and could otherwise refer to a local file
// or program.
func (c *invocation) openLoginPage(instruction, page string) {
	c.log.PrintLine("%s", instruction)
	c.log.PrintLine("  %s", terminal.OneLine(page))
	if c.log.IsTerminal() && strings.HasPrefix(page, "https://") {
		_ = browserCommand(page).Start() // Ignore the error, because the user can open the printed URL.
	}
}

// revokeSession revokes the session of a saved context on its server. An API token is not revoked, because it may be in use
// elsewhere.
func (c *invocation) revokeSession(saved contexts.Endpoint) error {
	api, err := newClient(saved)
	if err != nil {
		return err
	}

	err = api.Do(c.ctx, http.MethodPost, types.LogoutPath, nil, nil)
	switch {
	case isKind(err, core.Conflict, core.NotFound): // A server without single sign-on accepts only API tokens.
		c.log.PrintLine("The saved token was an API token, which stays valid until it is revoked.")
	case err == nil, isKind(err, core.Unauthorized):
		c.log.PrintLine("Logged out of %s.", saved.Server)
	default:
		return err
	}
	return nil
}
