package marathonapi

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// The defaults and bounds of the standby proxy (behaviour.md 9.3, D-55).
const (
	DefaultProxyConnectTimeout = 5 * time.Second
	DefaultProxyReadTimeout    = 10 * time.Second
	DefaultProxyConnections    = 1024
	leaderPolls                = 250                   // looks for a leader before a request is given up …
	leaderPause                = 10 * time.Millisecond // … and the rest between two of them: 2.5 s in all, as Marathon
	proxyIdleTimeout           = 20 * time.Second      // less than a leader keeps idle connections
	proxyBuffer                = 32 << 10
	failureEvery               = 10 * time.Second
	lastSign                   = time.Second // in which a leader that was followed by another has to show that it lives
)

// The texts of the proxy's own refusals (behaviour.md 9.3).
const (
	textProxyLoop    = "Detected proxying loop."
	textNoLeader     = "Could not determine the current leader"
	textRefused      = "Connection to leader refused."
	textNotConnected = "Failed to successfully establish a connection to the leader."
	textTimedOut     = "Connection to leader timed out."
	textSlowBody     = "The body of the request did not arrive."
	textDeposed      = "The leader hangs and was replaced. Whether it carried the request out is not known: look, then ask again."
)

const (
	headerVia = "X-Marathon-Via"
	pingPath  = "/ping"
)

// ProxyConfig are the settings of a standby's proxy; zero values mean the defaults.
type ProxyConfig struct {
	Self           string // host:port of this server; the token of the loop guard
	Scheme         string // of the leader: http or https
	ConnectTimeout time.Duration
	ReadTimeout    time.Duration // longest silence of the leader
	MaxConnections int           // requests passed on at once; further ones wait
	TLS            *tls.Config   // for a leader that speaks https
	Log            *zap.Logger
}

// Proxy is what a server answers with while it does not lead: it passes requests on to the leader as Marathon does
// (http-api.md 1.6), streaming bodies both ways. It checks nobody's rights; the leader does (S6).
type Proxy struct {
	cfg     ProxyConfig
	via     string
	leader  Leadership
	local   http.Handler
	reverse *httputil.ReverseProxy
	slots   chan struct{}
	told    atomic.Int64 // when it was last told that the leader cannot be spoken to, Unix milliseconds
}

// NewProxy makes a proxy. local serves what a standby answers itself, and everything once this server leads.
func NewProxy(cfg ProxyConfig, leadership Leadership, local http.Handler) *Proxy {
	if cfg.Scheme == "" {
		cfg.Scheme = "http"
	}
	if cfg.ConnectTimeout <= 0 {
		cfg.ConnectTimeout = DefaultProxyConnectTimeout
	}
	if cfg.ReadTimeout <= 0 {
		cfg.ReadTimeout = DefaultProxyReadTimeout
	}
	if cfg.MaxConnections <= 0 {
		cfg.MaxConnections = DefaultProxyConnections
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	p := &Proxy{cfg: cfg, via: "1.1 " + cfg.Self, leader: leadership, local: local,
		slots: make(chan struct{}, cfg.MaxConnections)}
	dial := &net.Dialer{Timeout: cfg.ConnectTimeout}
	p.reverse = &httputil.ReverseProxy{
		Rewrite: p.rewrite, ModifyResponse: p.mark, ErrorHandler: p.fail, FlushInterval: -1,
		ErrorLog:   log.New(io.Discard, "", 0), // clients see their answer break off; that is all there is to say
		BufferPool: &bufferPool{sync.Pool{New: func() any { b := make([]byte, proxyBuffer); return &b }}},
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				c, err := dial.DialContext(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return &deadlineConn{c, cfg.ReadTimeout}, nil
			},
			TLSClientConfig: cfg.TLS, TLSHandshakeTimeout: cfg.ConnectTimeout, ResponseHeaderTimeout: cfg.ReadTimeout,
			ExpectContinueTimeout: time.Second, DisableCompression: true, // what the client accepts is the client's
			MaxIdleConnsPerHost: cfg.MaxConnections, IdleConnTimeout: proxyIdleTimeout},
	}
	return p
}

// ServeHTTP answers one request of a standby (behaviour.md 9.3).
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if ownPath(r) {
		p.local.ServeHTTP(w, r)
		return
	}
	if p.passedOn(r) && !p.elected() {
		http.Error(w, textProxyLoop, http.StatusBadGateway)
		return
	}
	leader, ok := p.awaitLeader(r.Context())
	switch {
	case !ok:
		http.Error(w, textNoLeader, http.StatusBadGateway)
	case leader == "":
		p.local.ServeHTTP(w, r)
	case p.passedOn(r): // elected, and no longer so
		http.Error(w, textProxyLoop, http.StatusBadGateway)
	case r.URL.Path == jobEventsPath:
		http.Redirect(w, r, p.cfg.Scheme+"://"+leader+r.URL.RequestURI(), http.StatusFound)
	case r.URL.Path == eventsPath || strings.HasPrefix(r.URL.Path, eventsPath+"/"):
		u := url.URL{Scheme: p.cfg.Scheme, Host: leader, Path: eventsPath, RawQuery: r.URL.RawQuery}
		http.Redirect(w, r, u.String(), http.StatusFound)
	default:
		if p.pass(w, r, leader) {
			p.ServeHTTP(w, r)
		}
	}
}

// passedOn tells that this server has passed the request on before.
func (p *Proxy) passedOn(r *http.Request) bool {
	for _, line := range r.Header.Values(headerVia) {
		for v := range strings.SplitSeq(line, ",") {
			if strings.TrimSpace(v) == p.via {
				return true
			}
		}
	}
	return false
}

// elected tells that this server leads or is about to. What it passed on to the last leader while that one ended comes
// back to it then, and goes no further (P26).
func (p *Proxy) elected() bool {
	who, known := p.leader.Leader()
	return p.leader.Leading() || known && who == p.cfg.Self
}

// ownPath: each server is asked for its own life, and on wish for its own metrics (D-44).
func ownPath(r *http.Request) bool {
	path := r.URL.Path
	if path == pingPath {
		return true
	}
	return (path == "/metrics" || strings.HasPrefix(path, "/metrics/")) &&
		strings.EqualFold(r.URL.Query().Get("local"), "true")
}

// awaitLeader waits a short while for a leader other than this server; an empty one is this server itself.
func (p *Proxy) awaitLeader(ctx context.Context) (leader string, ok bool) {
	for range leaderPolls {
		if p.leader.Leading() {
			return "", true
		}
		if who, known := p.leader.Leader(); known && who != "" && who != p.cfg.Self {
			return who, true
		}
		select {
		case <-ctx.Done():
			return "", false
		case <-time.After(leaderPause):
		}
	}
	return "", false
}

// passing is what one request carries on its way to the leader.
type passing struct {
	leader string
	cancel context.CancelCauseFunc
	body   *watchedBody
	again  bool // nothing was answered, and nothing is lost by asking the next leader
}

type passingKey struct{}

var (
	errSilent  = errors.New("the leader fell silent")
	errDeposed = errors.New("the leader hangs and another one leads")
)

// pass sends one request to the leader, waiting for its turn where too many are on their way. With again it was not
// answered, and is to be served anew: another one leads by now.
func (p *Proxy) pass(w http.ResponseWriter, r *http.Request, leader string) (again bool) {
	turn := time.NewTimer(p.cfg.ReadTimeout)
	defer turn.Stop()
	select {
	case p.slots <- struct{}{}:
	case <-r.Context().Done():
		return false
	case <-turn.C:
		http.Error(w, textNotConnected, http.StatusBadGateway)
		return false
	}
	release := sync.OnceFunc(func() { <-p.slots })
	defer release()
	if isStream(r) { // the leader bounds them, and they must not keep requests waiting
		release()
	}
	if p.follows(leader) {
		return true
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	on := &passing{leader: leader, cancel: cancel}
	r = r.WithContext(context.WithValue(ctx, passingKey{}, on))
	if r.Body != nil && r.Body != http.NoBody {
		on.body = &watchedBody{ReadCloser: r.Body}
		r.Body = on.body
	}
	go p.watch(ctx, on)
	p.reverse.ServeHTTP(w, r)
	return on.again
}

// follows tells that another server leads after this leader.
func (p *Proxy) follows(leader string) bool {
	who, known := p.leader.Leader()
	return known && who != leader
}

// watch releases a request when its leader hangs and another one leads. One that has given the lead up in order lives
// on for a while, and answers or passes on what it has (P26).
func (p *Proxy) watch(ctx context.Context, on *passing) {
	for {
		changed := p.leader.Changed()
		if p.follows(on.leader) {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	if !p.lives(ctx, on.leader) {
		on.cancel(errDeposed)
	}
}

// lives asks a server for a sign of life, whatever it says.
func (p *Proxy) lives(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, lastSign)
	defer cancel()
	u := url.URL{Scheme: p.cfg.Scheme, Host: server, Path: pingPath}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return false
	}
	res, err := p.reverse.Transport.RoundTrip(req)
	if err != nil {
		return false
	}
	_ = res.Body.Close()
	return true
}

// rewrite makes the request for the leader. Host becomes the leader's; hop-by-hop headers are gone already.
func (p *Proxy) rewrite(pr *httputil.ProxyRequest) {
	on := pr.In.Context().Value(passingKey{}).(*passing)
	pr.Out.URL.Scheme, pr.Out.URL.Host, pr.Out.Host = p.cfg.Scheme, on.leader, ""
	// The parsed and the raw query are the client's; nothing is to be cleaned on the way.
	pr.Out.URL.RawQuery = pr.In.URL.RawQuery
	for _, name := range []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto"} {
		if v, ok := pr.In.Header[name]; ok {
			pr.Out.Header[name] = v
		}
	}
	if pr.Out.Header.Get("X-Forwarded-Host") == "" { // the leader compares it with the origin of a browser's page
		pr.Out.Header.Set("X-Forwarded-Host", pr.In.Host)
	}
	from := clientIP(pr.In)
	pr.Out.Header.Set("X-Forwarded-For", strings.Join(append(pr.In.Header.Values("X-Forwarded-For"), from), ", "))
	pr.Out.Header.Add(headerVia, p.via)
	if _, ok := pr.In.Header["User-Agent"]; !ok {
		pr.Out.Header.Set("User-Agent", "") // none, instead of one that Go makes up
	}
}

// mark adds this server to the answer and watches over its body.
func (p *Proxy) mark(res *http.Response) error {
	res.Header.Add(headerVia, p.via)
	if on, ok := res.Request.Context().Value(passingKey{}).(*passing); ok && !isStream(res.Request) &&
		res.StatusCode != http.StatusSwitchingProtocols {
		res.Body = &deadlineBody{ReadCloser: res.Body, limit: p.cfg.ReadTimeout,
			timer: time.AfterFunc(p.cfg.ReadTimeout, func() { on.cancel(errSilent) })}
	}
	return nil
}

// fail answers for a leader that did not (behaviour.md 9.3).
func (p *Proxy) fail(w http.ResponseWriter, r *http.Request, err error) {
	on := r.Context().Value(passingKey{}).(*passing)
	var dial *net.OpError
	var late interface{ Timeout() bool }
	switch {
	case errors.Is(context.Cause(r.Context()), errDeposed):
		if on.again = on.body == nil && (r.Method == http.MethodGet || r.Method == http.MethodHead ||
			r.Method == http.MethodOptions); !on.again {
			w.Header().Set("Retry-After", "1")
			http.Error(w, textDeposed, http.StatusServiceUnavailable)
		}
	case on.body != nil && on.body.failed.Load():
		http.Error(w, textSlowBody, http.StatusRequestTimeout)
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET),
		errors.As(err, &dial) && dial.Op == "dial":
		http.Error(w, textRefused, http.StatusBadGateway)
	case errors.Is(context.Cause(r.Context()), errSilent), errors.As(err, &late) && late.Timeout():
		http.Error(w, textTimedOut, http.StatusGatewayTimeout)
	default:
		p.tell(err)
		http.Error(w, textNotConnected, http.StatusBadGateway)
	}
}

// tell logs, now and then, what keeps this server from speaking to the leader, as a certificate that it does not trust.
func (p *Proxy) tell(err error) {
	now, last := time.Now().UnixMilli(), p.told.Load()
	if now-last < failureEvery.Milliseconds() || !p.told.CompareAndSwap(last, now) {
		return
	}
	hint := ""
	var untrusted *tls.CertificateVerificationError
	if errors.As(err, &untrusted) {
		hint = "; name the authority of the leader's certificate with --ssl_ca_file"
	}
	p.cfg.Log.Warn("requests cannot be passed on to the leader"+hint, zap.Error(err))
}

// deadlineConn gives up a leader that takes nothing for a while. What the leader sends has its own bounds.
type deadlineConn struct {
	net.Conn
	limit time.Duration
}

func (c *deadlineConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(c.limit)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// deadlineBody ends an answer whose next bytes do not come. A client that takes its time is no fault of the leader, so
// the clock only runs while a read waits.
type deadlineBody struct {
	io.ReadCloser
	limit time.Duration
	timer *time.Timer
}

func (b *deadlineBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.limit)
	n, err := b.ReadCloser.Read(p)
	b.timer.Stop()
	return n, err
}

func (b *deadlineBody) Close() error {
	b.timer.Stop()
	return b.ReadCloser.Close()
}

// watchedBody remembers that the client's body broke off, so that the leader is not blamed.
type watchedBody struct {
	io.ReadCloser
	failed atomic.Bool
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF && !errors.Is(err, http.ErrBodyReadAfterClose) {
		b.failed.Store(true)
	}
	return n, err
}

type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte  { return *b.pool.Get().(*[]byte) }
func (b *bufferPool) Put(p []byte) { b.pool.Put(&p) }
