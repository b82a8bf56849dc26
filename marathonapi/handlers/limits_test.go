package handlers

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core/state"
	"stadion/leader/loop"
	"stadion/leader/machine"
)

// Request bodies are never decompressed, regardless of Content-Encoding (F25).
func TestCompressedBodies(t *testing.T) {
	r := newRig(t, Config{}, nil)
	var bomb bytes.Buffer
	z := gzip.NewWriter(&bomb)
	if _, err := z.Write(make([]byte, 64<<20)); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	for _, coding := range []string{"gzip", "deflate", "br", "gzip, gzip"} {
		r.must(400, "POST", "/v2/apps", bomb.String(), "Content-Encoding", coding)
	}
	r.must(400, "POST", "/v2/apps", bomb.String())
	r.must(201, "POST", "/v2/apps", `{"id":"/a","cmd":"sleep 1"}`, "Content-Encoding", "identity")
}

// countingBody is a request body that counts the bytes read from it.
type countingBody struct{ left, read int }

func (b *countingBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	n := min(len(p), b.left)
	b.left -= n
	b.read += n
	return n, nil
}

// An oversized body is read only up to the limit, or not at all if its length is declared (F25).
func TestBodyLimit(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	for _, c := range []struct {
		length int64
		most   int
	}{{-1, 33 << 20}, {100 << 20, 0}} {
		body := &countingBody{left: 100 << 20}
		req := httptest.NewRequest("POST", "/v2/apps", body)
		req.ContentLength = c.length
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, req)
		if w.Code != 413 || body.read > c.most {
			t.Errorf("length %d: %d after %d bytes", c.length, w.Code, body.read)
		}
	}
}

// A truncated body is a client error, not a server error (F26).
func TestTruncatedBody(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	for _, c := range []struct {
		err  error
		want int
	}{
		{&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, 408}, {io.ErrUnexpectedEOF, 400},
		{errors.New("invalid byte in chunk length"), 400}} {
		for _, to := range [][2]string{{"POST", "/v2/apps"}, {"PUT", "/v2/groups"}, {"POST", "/v2/pods"},
			{"POST", "/v2/tasks/delete"}} {
			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, httptest.NewRequest(to[0], to[1],
				io.MultiReader(strings.NewReader(`{"id":`), iotest.ErrReader(c.err))))
			if w.Code != c.want || !strings.Contains(w.Body.String(), "body") {
				t.Errorf("%s %s, %v: %d %s, want %d", to[0], to[1], c.err, w.Code, w.Body, c.want)
			}
		}
	}
}

// A request with too many headers gets a 431 and never reaches a handler (F25).
func TestManyHeaders(t *testing.T) {
	r := newRig(t, Config{}, nil)
	c, err := net.Dial("tcp", r.web.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	go func() {
		w := bufio.NewWriter(c)
		fmt.Fprint(w, "GET /v2/apps HTTP/1.1\r\nHost: x\r\n")
		for n := range 1000000 {
			if _, err := fmt.Fprintf(w, "X-%d: y\r\n", n); err != nil {
				return
			}
		}
	}()
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	if res.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("status = %d, want 431", res.StatusCode)
	}
}

// slowStore blocks commits until open is closed.
type slowStore struct{ open chan struct{} }

func (s slowStore) Commit(ctx context.Context, _ uint64, _ []state.Write) error {
	select {
	case <-s.open:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TestFlood sends 10,000 concurrent POSTs while the store is blocked. Requests over the queue limit are told to retry,
// and the others complete when the store resumes. None fails (F28).
func TestFlood(t *testing.T) {
	mc := machine.DefaultConfig()
	mc.MaxRunningDeployments = 100000
	publisher, store := &latePublisher{}, slowStore{make(chan struct{})}
	l := loop.New(loop.Config{Machine: machine.New(mc, state.New()), Store: store, Publisher: publisher, Term: 7,
		Seed: 1, MaxRows: mc.MaxRows})
	s := New(Config{HostPort: "127.0.0.1:8080", Plan: mc.Plan}, Deps{Loop: l, Leadership: alwaysLeader{}})
	publisher.s = s
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { defer close(ended); _ = l.Run(ctx) }()
	defer func() { stop(); <-ended }()
	const floods = 10000
	var once, done sync.WaitGroup
	once.Add(1)
	answers := make(chan *httptest.ResponseRecorder, floods)
	for n := range floods {
		done.Go(func() {
			once.Wait()
			answers <- send(s, "POST", "/v2/apps", fmt.Sprintf(`{"id":"/f%d","cmd":"sleep 1","instances":0}`, n))
		})
	}
	once.Done()
	count := map[int]int{}
	note := func(w *httptest.ResponseRecorder) {
		count[w.Code]++
		if w.Code != 201 && w.Code != 503 || w.Code == 503 && w.Header().Get("Retry-After") == "" {
			t.Fatalf("response = %d %s, headers %v; want 201, or 503 with Retry-After", w.Code, w.Body, w.Header())
		}
	}
	note(<-answers) // only rejections arrive while the store is blocked
	close(store.open)
	done.Wait()
	close(answers)
	for w := range answers {
		note(w)
	}
	if count[503] == 0 || count[201] == 0 || count[201]+count[503] != floods {
		t.Errorf("responses by status = %v, want both 201 and 503 and no others", count)
	}
}

// A client that disconnects during a response does not cause an error in the log.
func TestClientDisconnectIsNotAnError(t *testing.T) {
	seen, logs := observer.New(zapcore.DebugLevel)
	l := &staticLoop{snap: populatedState(2000, 5).Snapshot(1, 1, start)}
	s := New(Config{}, Deps{Loop: l, Leadership: alwaysLeader{}, Log: zap.New(seen)})
	ended := make(chan struct{}, 1)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Handler().ServeHTTP(w, r)
		ended <- struct{}{}
	}))
	defer web.Close()
	for _, path := range []string{"/v2/apps?embed=apps.tasks", "/v2/tasks", "/v2/groups"} {
		c, err := net.Dial("tcp", web.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path)
		if _, err := c.Read(make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
		if err := c.(*net.TCPConn).SetLinger(0); err != nil {
			t.Fatal(err)
		}
		c.Close()
		<-ended
	}
	if bad := logs.FilterLevelExact(zapcore.ErrorLevel).All(); len(bad) > 0 {
		t.Errorf("logged %v", bad)
	}
	if logs.FilterMessage("client did not read the response").Len() == 0 {
		t.Error("no response was aborted, so the test did not exercise the limit")
	}
}

// An event stream is never compressed, regardless of Accept-Encoding.
func TestStreamsAreNotCompressed(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	web := streamServer(t, s)
	l := listen(t, web, "", "Accept-Encoding", "gzip")
	if h := l.res.Header; h.Get("Content-Encoding") != "" || l.res.Uncompressed {
		t.Errorf("headers %v", h)
	}
	if kinds, _ := l.until("event_stream_attached"); len(kinds) != 1 {
		t.Errorf("events %v", kinds)
	}
}

// IDs in paths and bodies are validated by the same parser, and no ID causes a server error (F30).
func TestUnusualIDs(t *testing.T) {
	r := newRig(t, Config{}, nil)
	deep := strings.Repeat("/a", 1000)
	for _, c := range []struct {
		id, path string // the ID in JSON and in a URL path
		ok       bool
	}{
		{"/ok", "/ok", true}, {"//ok2", "//ok2", true}, {"/g/../x", "/g/%2e%2e/x", true},
		{"/../../x", "/../../x", false}, {"/UPPER", "/UPPER", false},
		{"/a b", "/a%20b", false}, {"/a%2Fb", "/a%252Fb", false}, {"/a\\u0000b", "/a%00b", false},
		{"/ä", "/%C3%A4", false}, {"/-a", "/-a", false},
		{"/a*", "/a*", false}, {"/a;b", "/a%3Bb", false}, {"/a?b", "/a%3Fb", false}, {"/a#b", "/a%23b", false},
		{deep, deep, false},
	} {
		create := r.do("POST", "/v2/apps", fmt.Sprintf(`{"id":"%s","cmd":"sleep 1","instances":0}`, c.id))
		read := r.do("GET", "/v2/apps"+c.path, "")
		if (create.StatusCode == 201) != c.ok || (read.StatusCode == 200) != c.ok || create.StatusCode >= 500 ||
			read.StatusCode >= 500 {
			t.Errorf("%.40s: created %d, read %d, want %v: %.200s", c.id, create.StatusCode, read.StatusCode, c.ok,
				create.body)
		}
		put := r.do("PUT", "/v2/apps"+c.path+"?force=true", `{"cmd":"sleep 2","instances":0}`)
		group := r.do("PUT", "/v2/groups"+c.path+"?force=true&dryRun=true", `{}`)
		for _, res := range []reply{put, group} {
			if res.StatusCode >= 500 || !c.ok && res.StatusCode < 400 {
				t.Errorf("%s %.40s: response = %d %.200s, want no 5xx, and 4xx for an invalid ID",
					res.Request.URL.Path[:10], c.id, res.StatusCode, res.body)
			}
		}
	}
}
