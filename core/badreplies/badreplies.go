// Package badreplies tests an HTTP client against the replies of a service on a bad day. Every client of an outside service should
// pass the same table.
package badreplies

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core/dial/memnet"
)

const (
	maxRequests = 3        // for one failing attempt
	maxBytes    = 64 << 20 // that a client may accept of an endless body, including the buffers of the connection

	// These times are simulated.
	maxAttemptTime  = 15 * time.Minute // by which the client's own timeout must have ended an attempt
	maxRecoveryTime = 2 * time.Minute  // from the first attempt after a bad reply to a successful one
	attemptInterval = 5 * time.Second  // too short for an idle connection to expire
	pause           = 45 * time.Second // the value of Retry-After
)

// Attempt makes the client call its service once, and returns the failure that the operator would see. It must fail the test if
// the client has dropped a cached fact or would harm a task. The context has no deadline.
type Attempt func(context.Context) error

// Client describes the client under test.
type Client struct {
	// Start returns a new client of the service at a URL. It runs in simulated time, and the client must connect with a dial.Dialer.
	Start func(t *testing.T, url string) Attempt
	// Healthy is the service on a good day.
	Healthy http.Handler
	// Path restricts the bad replies to one endpoint. If it is empty, all requests get them.
	Path string
	// Partial is a body with the status 200 that is well-formed but incomplete.
	Partial string
	// IgnoresBody is set if a successful status is the whole result, as for a webhook.
	IgnoresBody bool
	// IsOnDemand is set if each attempt is the command of a user, who may repeat it during a pause.
	IsOnDemand bool
}

// reply is one row of the table.
type reply struct {
	name  string
	serve func(*service, http.ResponseWriter, *http.Request)

	hasStatusOK bool // only the body is bad
	moves       bool // the service moves, and the reply comes from its previous address, which drops all packets if serve is nil
}

const proxyPage, proxyJSON = "<html><body>The proxy cannot help.</body></html>\n", `{"message":"no route matched"}`

var table = []reply{
	{name: "no response", serve: func(_ *service, _ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }},
	{name: "closed connection", serve: func(*service, http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
	{name: "slow body", hasStatusOK: true, serve: func(s *service, w http.ResponseWriter, r *http.Request) {
		s.sendHalf(w, r)
		<-r.Context().Done()
	}},
	{name: "cut body", hasStatusOK: true, serve: (*service).sendHalf},
	{name: "429 with Retry-After", serve: requestPause(http.StatusTooManyRequests)},
	{name: "503 with Retry-After", serve: requestPause(http.StatusServiceUnavailable)},
	{name: "401", serve: respond(http.StatusUnauthorized, "")},
	{name: "403 page of a proxy", serve: respond(http.StatusForbidden, proxyPage)},
	{name: "403 JSON of a proxy", serve: respond(http.StatusForbidden, proxyJSON)},
	{name: "404 page of a proxy", serve: respond(http.StatusNotFound, proxyPage)},
	{name: "404 JSON of a proxy", serve: respond(http.StatusNotFound, proxyJSON)},
	{name: "502 of a proxy", serve: respond(http.StatusBadGateway, proxyPage)},
	{name: "200 page of a proxy", hasStatusOK: true, serve: respond(http.StatusOK, proxyPage)},
	{name: "200 JSON of a proxy", hasStatusOK: true, serve: respond(http.StatusOK, proxyJSON)},
	{name: "empty body", hasStatusOK: true, serve: respond(http.StatusOK, "")},
	{name: "partial result", hasStatusOK: true, serve: func(s *service, w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, s.Partial)
	}},
	{name: "endless line", hasStatusOK: true, serve: sendEndlessLine(http.StatusOK)},
	{name: "endless error", serve: sendEndlessLine(http.StatusBadGateway)},
	{name: "changed address, the old one is silent", moves: true},
	{name: "changed address, the old one has a proxy", moves: true, serve: respond(http.StatusNotFound, proxyPage)},
}

func respond(status int, body string) func(*service, http.ResponseWriter, *http.Request) {
	return func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func requestPause(status int) func(*service, http.ResponseWriter, *http.Request) {
	return func(s *service, w http.ResponseWriter, _ *http.Request) {
		s.pauseEnd.Store(time.Now().Add(pause).Unix())
		w.Header().Set("Retry-After", strconv.Itoa(int(pause.Seconds())))
		w.WriteHeader(status)
	}
}

func sendEndlessLine(status int) func(*service, http.ResponseWriter, *http.Request) {
	return func(s *service, w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, err := io.WriteString(w, `{"data":"`)
		for chunk, sent := bytes.Repeat([]byte("x"), 64<<10), 0; err == nil; sent += len(chunk) {
			if sent > maxBytes {
				s.isUnlimited.Store(true)
				return
			}
			_, err = w.Write(chunk)
		}
	}
}

// service sends the healthy reply unless a bad one is set.
type service struct {
	Client
	bad      atomic.Pointer[reply]
	requests atomic.Int64 // that got a bad reply
	pauseEnd atomic.Int64 // in Unix seconds

	isUnlimited    atomic.Bool // the client has accepted more than maxBytes
	isPauseIgnored atomic.Bool
}

type connKey struct{}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // Until then, the server would not notice that the client has left.
	r.Body = io.NopCloser(bytes.NewReader(body))

	isAffected := s.Path == "" || r.URL.Path == s.Path
	if isAffected && time.Now().Unix() < s.pauseEnd.Load() {
		s.isPauseIgnored.Store(true)
	}

	bad := s.bad.Load()
	if bad != nil && bad.moves {
		isAffected = r.Context().Value(connKey{}).(*conn).isOutdated()
	}
	if bad == nil || bad.serve == nil || !isAffected {
		s.Healthy.ServeHTTP(w, r)
		return
	}

	s.requests.Add(1)
	bad.serve(s, w, r)
}

// sendHalf announces the healthy body, and sends half of it.
func (s *service) sendHalf(w http.ResponseWriter, r *http.Request) {
	healthy := httptest.NewRecorder()
	s.Healthy.ServeHTTP(healthy, r)

	if healthy.Body.Len() > 0 { // Otherwise, the headers would be the whole healthy reply.
		maps.Copy(w.Header(), healthy.Header())
	}
	w.Header().Set("Content-Length", strconv.Itoa(healthy.Body.Len()+1))
	_, _ = w.Write(healthy.Body.Next(healthy.Body.Len() / 2))
	_ = http.NewResponseController(w).Flush()
}

// playedRows counts the rows of all calls of Play.
var playedRows atomic.Int64

// Play runs one subtest for each bad reply. The client must report the failure, time out, limit its requests and the size of the
// reply, respect Retry-After, and work again once the service does. The test must not run in parallel with others.
func Play(t *testing.T, c Client) {
	for _, bad := range table {
		t.Run(bad.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				// The time must not go back for a client in a global variable.
				time.Sleep(time.Until(time.Date(2100, time.January, int(playedRows.Add(1)), 0, 0, 0, 0, time.UTC)))
				(&service{Client: c}).play(t, bad)
			})
		})
	}
}

// play runs one row.
func (s *service) play(t *testing.T, bad reply) {
	l := &movingListener{Listener: memnet.Listen(t)}
	server := &http.Server{Handler: s, Protocols: new(http.Protocols), ConnContext: func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(l) }()
	defer func() {
		_ = server.Close()
		time.Sleep(maxAttemptTime) // The goroutines of the connections finish.
	}()

	attempt := s.Start(t, "http://"+l.Addr().String())
	if err := s.try(t, attempt); err != nil {
		t.Fatalf("an attempt on a good day = %v, want no error", err)
	}

	s.bad.Store(&bad)
	l.hasMoved.Store(bad.moves)
	l.isOldSilent.Store(bad.serve == nil)
	s.checkFailure(t, bad, s.try(t, attempt))
	if !bad.moves {
		s.bad.Store(nil)
	}

	for start := time.Now(); ; {
		err := s.try(t, attempt)
		if err == nil {
			break
		}
		if time.Since(start) > maxRecoveryTime {
			t.Fatalf("an attempt after the service has recovered = %v, want no error", err)
		}
	}
	if s.isPauseIgnored.Load() {
		t.Error("the client sent a request during the pause")
	}
}

// try makes one attempt, and then waits until the next one is due.
func (s *service) try(t *testing.T, attempt Attempt) error {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watchdog := time.AfterFunc(maxAttemptTime, cancel)

	err := attempt(ctx)
	if !watchdog.Stop() {
		t.Errorf("the client has not timed out after %s", maxAttemptTime)
	}
	if s.IsOnDemand {
		s.pauseEnd.Store(0)
	}

	time.Sleep(attemptInterval)
	return err
}

// checkFailure checks the result of the attempt that got the bad reply.
func (s *service) checkFailure(t *testing.T, bad reply, err error) {
	switch isHarmless := bad.hasStatusOK && s.IgnoresBody; {
	case bad.moves: // A client that keeps no connection notices nothing.
	case err == nil && !isHarmless:
		t.Error("the client reports no failure")
	case err != nil && isHarmless:
		t.Errorf("the client reports %q, although only the status counts", err)
	}

	if n := s.requests.Load(); n > maxRequests {
		t.Errorf("the client sent %d requests, want at most %d", n, maxRequests)
	}
	if s.isUnlimited.Load() {
		t.Errorf("the client accepted more than %d MiB", maxBytes>>20)
	}
}
