package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

const (
	answerTimeout = time.Minute // for one whole answer
	maxAnswer     = 1 << 30     // bytes of one
)

// Options are what a Client may need beside addresses. The zero value is a client without a user.
type Options struct {
	User, Password string       // default: those in the first URL
	CAFile         string       // PEM file with authorities to trust besides those of the system
	UserAgent      string       // default: Go's
	CompatVersion  string       // value of CompatVersionHeader; default: the cluster's version
	HTTP           *http.Client // instead of one that waits a minute for an answer; CAFile is not used then
}

// Client sends requests to one cluster. It may be used by several goroutines.
type Client struct {
	servers        []string      // URLs without a slash at the end
	current        atomic.Uint32 // number of the server that is asked first, modulo their count
	user, password string
	userAgent      string
	compatVersion  string
	http           *http.Client
	streams        *http.Client // the same without a limit of time
	maxSilence     time.Duration
}

// New makes a client of the servers at urls, http(s)://[user:password@]host:port. It does not connect.
func New(urls []string, o Options) (*Client, error) {
	if len(urls) == 0 {
		return nil, errors.New("no URL of a server")
	}
	c := &Client{user: o.User, password: o.Password, userAgent: o.UserAgent, http: o.HTTP, maxSilence: maxSilence,
		compatVersion: o.CompatVersion}
	for _, text := range urls {
		u, err := url.Parse(strings.TrimSuffix(text, "/"))
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return nil, errors.New("invalid URL of a server: expected http(s)://host:port") // it may hold a password
		}
		if c.user == "" && c.password == "" && u.User != nil {
			c.user = u.User.Username()
			c.password, _ = u.User.Password()
		}
		u.User = nil
		c.servers = append(c.servers, u.String())
	}
	if c.http == nil {
		transport, err := newTransport(o.CAFile)
		if err != nil {
			return nil, err
		}
		c.http = &http.Client{Timeout: answerTimeout, Transport: transport}
	}
	c.streams = &http.Client{Transport: c.http.Transport, Jar: c.http.Jar, CheckRedirect: c.toLeader}
	return c, nil
}

func newTransport(caFile string) (*http.Transport, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if caFile == "" {
		return transport, nil
	}
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s holds no certificate", caFile)
	}
	transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	return transport, nil
}

// Response is an answer of any status with its whole body.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Get decodes the JSON at path, such as "/v2/apps?embed=apps.tasks", into out.
func (c *Client) Get(ctx context.Context, path string, out any) error {
	return c.Do(ctx, http.MethodGet, path, nil, out)
}

// Do sends a body, as Send does, and decodes the JSON of the answer into out, unless that is nil.
func (c *Client) Do(ctx context.Context, method, path string, body, out any) error {
	res, err := c.Send(ctx, method, path, body)
	if err == nil {
		err = res.Err()
	}
	if err != nil || out == nil {
		return err
	}
	if err := json.Unmarshal(res.Body, out); err != nil {
		return fmt.Errorf("%s %s: decode the answer: %w", method, path, err)
	}
	return nil
}

// Send returns the answer of any status. A nil body sends none, a string or bytes go as they are, anything else goes as
// JSON.
func (c *Client) Send(ctx context.Context, method, path string, body any) (*Response, error) {
	var text []byte
	switch b := body.(type) {
	case nil:
	case string:
		text = []byte(b)
	case []byte:
		text = b
	default:
		var err error
		if text, err = json.Marshal(b); err != nil {
			return nil, fmt.Errorf("%s %s: encode the body: %w", method, path, err)
		}
	}
	header := http.Header{"Accept": {"application/json, */*;q=0.1"}} // /ping has text only
	if body != nil {
		header.Set("Content-Type", "application/json")
	}
	res, err := c.send(ctx, c.http, method, path, header, text)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err = io.ReadAll(http.MaxBytesReader(nil, res.Body, maxAnswer))
	if err != nil {
		return nil, fmt.Errorf("%s %s: read the answer: %w", method, path, err)
	}
	return &Response{Status: res.StatusCode, Header: res.Header, Body: text}, nil
}

// send asks the current server. The next one is asked only where no connection could be made, as nothing was done then.
func (c *Client) send(ctx context.Context, by *http.Client, method, path string, header http.Header, body []byte) (
	*http.Response, error) {
	for tried := 1; ; tried++ {
		current := c.current.Load()
		server := c.servers[int(current)%len(c.servers)]
		req, err := http.NewRequestWithContext(ctx, method, server+path, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		req.Header = header.Clone()
		if c.userAgent != "" {
			req.Header.Set("User-Agent", c.userAgent)
		}
		if c.compatVersion != "" {
			req.Header.Set(CompatVersionHeader, c.compatVersion)
		}
		c.authenticate(req)
		res, err := by.Do(req)
		var failed *net.OpError
		if !errors.As(err, &failed) || failed.Op != "dial" || tried == len(c.servers) || ctx.Err() != nil {
			return res, err
		}
		c.current.CompareAndSwap(current, current+1)
	}
}

func (c *Client) authenticate(req *http.Request) {
	if (c.user != "" || c.password != "") && req.Header.Get("Authorization") == "" {
		req.SetBasicAuth(c.user, c.password)
	}
}
