package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"stadion/core/dial"
	"stadion/core/envproxy"
	"stadion/core/outbound"
	"stadion/marathonapi/types"
)

const (
	responseTimeout  = time.Minute // timeout for receiving a complete response
	maxResponseBytes = 1 << 30     // maximum response size in bytes
)

// defaultDialer notices that a server has lost power at about the time at which a standby takes over.
var defaultDialer = dial.Dialer{Timeout: 30 * time.Second, MaxSilence: 15 * time.Second}

// Options holds the optional settings of a Client. The zero value creates a client without credentials.
type Options struct {
	User, Password string // if empty, the credentials come from the first URL that contains any
	// Token returns the API token or session token to send with a request. It takes precedence over a
	// password. See StaticToken and TokenFromFile.
	Token         func() (string, error)
	TokenPrefix   string // precedes the token in the Authorization header; default: "Bearer "
	CAFile        string // PEM file with CAs to trust in addition to the system's CAs; reloaded when it changes
	UserAgent     string // default: Go's user agent
	CompatVersion string // value of CompatVersionHeader; default: the cluster's version
	// HTTP replaces the default HTTP client, which has a timeout of one minute. If HTTP is set, CAFile and Dialer are
	// ignored.
	HTTP   *http.Client
	Dialer dial.Dialer // default: a dialer that gives up on a silent machine after 15 seconds
	// IsInCluster makes the default HTTP client ignore the proxy of the environment.
	IsInCluster bool

	// StreamTimeout is how long an event stream may receive no data before it fails. The default is one minute.
	StreamTimeout time.Duration
}

// Client sends requests to one cluster. It is safe for concurrent use.
type Client struct {
	servers        []string      // URLs without a trailing slash
	serverFile     string        // lists the current URLs; empty if servers is final
	current        atomic.Uint32 // index of the server to try first, modulo len(servers)
	user, password string
	token          func() (string, error)
	tokenPrefix    string
	userAgent      string
	compatVersion  string
	http           *http.Client
	streamHTTP     *http.Client // like http, but without a timeout
	idleTimeout    time.Duration
	maxBytes       int64 // of a response

	patience    time.Duration // see defaultPatience
	lastSuccess atomic.Pointer[success]
	sent        atomic.Int64 // see SentRequests
}

// New returns a client for the servers of one cluster. Each URL has the form http(s)://[user:password@]host:port.
// Instead, urls can be a single file://PATH, which names a file that lists URLs and may change. Credentials in such a URL,
// even empty ones, replace those in opts. New does not connect to a server.
func New(urls []string, opts Options) (*Client, error) {
	if len(urls) == 0 {
		return nil, errors.New("no server URL specified")
	}

	c := &Client{
		user:          opts.User,
		password:      opts.Password,
		token:         opts.Token,
		tokenPrefix:   cmp.Or(opts.TokenPrefix, "Bearer "),
		userAgent:     opts.UserAgent,
		compatVersion: opts.CompatVersion,
		http:          opts.HTTP,
		idleTimeout:   cmp.Or(opts.StreamTimeout, defaultIdleTimeout),
		patience:      defaultPatience,
		maxBytes:      maxResponseBytes,
	}

	if len(urls) == 1 && strings.HasPrefix(urls[0], "file://") {
		c.serverFile = strings.TrimPrefix(urls[0], "file://")
		var err error
		urls, err = readServerFile(c.serverFile)
		if err != nil {
			return nil, err
		}
	}

	for _, rawURL := range urls {
		u, err := parseServerURL(rawURL)
		if err != nil {
			return nil, err
		}

		// A URL from a file keeps its credentials, which authenticate applies to each request.
		if c.serverFile == "" {
			hasCredentials := c.user != "" || c.password != ""
			if !hasCredentials && u.User != nil {
				c.user = u.User.Username()
				c.password, _ = u.User.Password()
			}
			u.User = nil
		}
		c.servers = append(c.servers, u.String())
	}

	if c.http == nil {
		base := http.DefaultTransport.(*http.Transport).Clone()
		if opts.IsInCluster {
			base.Proxy = envproxy.Never
		}
		base.DialContext = cmp.Or(opts.Dialer, defaultDialer).DialContext

		transport, err := trustCAFile(base, opts.CAFile)
		if err != nil {
			return nil, err
		}
		reconnecting := &outbound.Transport{Next: transport, IgnoresPauses: true}
		c.http = &http.Client{Timeout: responseTimeout, Transport: reconnecting, CheckRedirect: c.checkRedirect}
	}
	c.streamHTTP = &http.Client{Transport: c.http.Transport, Jar: c.http.Jar, CheckRedirect: c.checkRedirect}
	return c, nil
}

// parseServerURL parses the URL of a server. Its errors do not quote the URL, because it may contain a password.
func parseServerURL(rawURL string) (*url.URL, error) {
	u, err := url.Parse(strings.TrimSuffix(rawURL, "/"))
	if strings.Contains(rawURL, "@") && (err != nil || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@")) {
		return nil, errors.New("invalid server URL: percent-encode special characters in the password, such as %23 for #")
	}

	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		return nil, errors.New("invalid server URL: expected http(s)://host:port")
	}
	return u, nil
}

// Response is an HTTP response with its complete body. Its status may indicate an error.
type Response struct {
	Status int
	Header http.Header
	Body   []byte

	passwordHint string // follows the message of a response that rejects the password
	rejectsToken bool   // the status is 401, and the request had a token
}

type reasonKey struct{}

// WithReason returns a context that carries the reason for a change. Requests that use the context send the reason to
// the server, which shows it in the audit log and in the history.
func WithReason(ctx context.Context, reason string) context.Context {
	return context.WithValue(ctx, reasonKey{}, reason)
}

type preconditionKey struct{}

// WithPrecondition returns a context whose requests are applied only if their app, pod, job or secret has the given version.
// Otherwise they fail with a core.Conflict error. See types.PreconditionHeader for the requests that support this.
func WithPrecondition(ctx context.Context, p types.Precondition) context.Context {
	return context.WithValue(ctx, preconditionKey{}, p)
}

// Get requests a path, such as "/v2/apps?embed=apps.tasks", and decodes the JSON response into out.
func (c *Client) Get(ctx context.Context, path string, out any) error {
	return c.Do(ctx, http.MethodGet, path, nil, out)
}

// Do sends a request like Send and decodes the JSON response into out, unless out is nil. It returns a *core.Error if
// the status is not 2xx.
func (c *Client) Do(ctx context.Context, method, path string, body, out any) error {
	res, err := c.Send(ctx, method, path, body)
	if err != nil {
		return err
	}
	if err := res.Err(); err != nil {
		return err
	}

	if out == nil {
		return nil
	}
	if err := json.Unmarshal(res.Body, out); err != nil {
		return fmt.Errorf("%s %s: decode response: %w", method, path, err)
	}
	return nil
}

// Send sends a request and returns the response regardless of its status. A body of type string or []byte is sent
// unchanged, a nil body is omitted, and any other body is encoded as JSON.
func (c *Client) Send(ctx context.Context, method, path string, body any) (*Response, error) {
	return c.sendWithHeader(ctx, method, path, http.Header{}, body)
}

// sendWithHeader is like Send with further header fields. It modifies header.
func (c *Client) sendWithHeader(ctx context.Context, method, path string, header http.Header, body any) (*Response, error) {
	data, err := encodeBody(body)
	if err != nil {
		return nil, fmt.Errorf("%s %s: encode request body: %w", method, path, err)
	}

	header.Set("Accept", "application/json, */*;q=0.1") // /ping serves only plain text
	if body != nil {
		header.Set("Content-Type", "application/json")
	}

	res, err := c.send(ctx, c.http, method, path, header, data)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()

	data, err = io.ReadAll(http.MaxBytesReader(nil, res.Body, c.maxBytes))
	if err != nil {
		return nil, fmt.Errorf("%s %s: read response: %w", method, path, err)
	}
	return newResponse(res, data), nil
}

// encodeBody converts the body argument of Send to bytes.
func encodeBody(body any) ([]byte, error) {
	switch b := body.(type) {
	case nil:
		return nil, nil
	case string:
		return []byte(b), nil
	case []byte:
		return b, nil
	}
	return json.Marshal(body)
}

// sendTo sends a request to one server.
func (c *Client) sendTo(ctx context.Context, server string, r request) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, server+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}

	req.Header = r.header.Clone()
	if reason, _ := ctx.Value(reasonKey{}).(string); reason != "" {
		req.Header.Set(types.ReasonHeader, strings.Join(strings.Fields(reason), " "))
	}
	if p, _ := ctx.Value(preconditionKey{}).(types.Precondition); p != "" {
		req.Header.Set(types.PreconditionHeader, string(p))
	}
	if c.userAgent != "" {
		req.Header.Set("User-Agent", c.userAgent)
	}
	if c.compatVersion != "" {
		req.Header.Set(types.CompatVersionHeader, c.compatVersion)
	}
	if err := c.authenticate(req); err != nil {
		return nil, err
	}

	c.sent.Add(1)
	return r.client.Do(req)
}

// SentRequests returns the number of HTTP requests that the client has sent, including repetitions on other servers.
func (c *Client) SentRequests() int64 { return c.sent.Load() }

// StatusAs returns the HTTP status of a GET request with the given Authorization header, which may be empty. It never sends
// the client's own credentials.
func (c *Client) StatusAs(ctx context.Context, authorization, path string) (int, error) {
	res, err := c.send(ctx, c.http, http.MethodGet, path, http.Header{"Authorization": {cmp.Or(authorization, "none")}}, nil)
	if err != nil {
		return 0, err
	}
	return res.StatusCode, res.Body.Close()
}

// SwitchServer makes subsequent requests try the next server first. Call it when a server accepts connections but fails
// to serve requests.
func (c *Client) SwitchServer() { c.current.Add(1) }

// authenticate adds the client's credentials to a request, unless the request already has an Authorization header.
func (c *Client) authenticate(req *http.Request) error {
	if req.Header.Get("Authorization") != "" {
		return nil
	}

	switch {
	case req.URL.User != nil:
		if user := req.URL.User; user.Username() != "" {
			password, _ := user.Password()
			req.SetBasicAuth(user.Username(), password)
		}
		req.URL.User = nil
	case c.token != nil:
		token, err := c.token()
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", c.tokenPrefix+token)
	case c.user != "" || c.password != "":
		req.SetBasicAuth(c.user, c.password)
	}
	return nil
}
