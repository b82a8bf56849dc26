package election

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/leader/store/etcdtest"
)

// process serves h on l until kill is called.
func process(t *testing.T, l net.Listener, h http.Handler) (kill func()) {
	t.Helper()
	s := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	done := make(chan struct{})
	go func() { defer close(done); _ = s.Serve(l) }()
	kill = func() { _ = s.Close(); <-done }
	t.Cleanup(kill)
	return kill
}

func listenAt(t *testing.T, address string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// signalingProbe returns a peer probe and a channel that signals when the leader has responded to it.
func signalingProbe() (probe func(ctx context.Context, identity, candidacy string) error, reached <-chan struct{}) {
	answered := make(chan struct{}, 1)
	return func(ctx context.Context, identity, candidacy string) error {
		err := PeerCheck{}.Probe(ctx, identity, candidacy)
		if err == nil {
			select {
			case answered <- struct{}{}:
			default:
			}
		}
		return err
	}, answered
}

// A leader that was killed does not count as alive when a supervisor immediately restarts it at the same address.
func TestTakeOverFromARestartedProcess(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	l := listenAt(t, "127.0.0.1:0")
	addr := l.Addr().String()
	dead := New(c, Options{TTL: longLease})
	first := campaign(t, dead, addr)
	kill := process(t, l, dead.Handler(http.NotFoundHandler()))

	probe, reached := signalingProbe()
	won, _ := run(etcdtest.Context(t), New(c, Options{TTL: longLease, Probe: probe}), "b:1")
	select {
	case <-reached:
	case <-time.After(longLease / 2):
		t.Fatal("the leader was never reached")
	}
	kill()
	process(t, listenAt(t, addr), New(c, Options{TTL: longLease}).Handler(http.NotFoundHandler()))
	select {
	case second := <-won:
		if second.Rev <= first.Rev {
			t.Errorf("term %d after %d", second.Rev, first.Rev)
		}
	case <-time.After(longLease / 2):
		t.Fatal("the lease is waited for")
	}
	awaitTermEnd(t, first)
}

// A process that restarts with the same listen ID removes its old candidate key. A process with the same identity but
// another listen ID is treated as a duplicate.
func TestRestartRemovesOldCandidateKey(t *testing.T) { // F7
	c := etcdtest.Start(t).Client(t)
	dead := campaign(t, New(c, Options{TTL: longLease, ListenID: "here"}), "a:1")
	again := campaign(t, New(c, Options{TTL: longLease, ListenID: "here"}), "a:1")
	awaitTermEnd(t, dead)
	if again.Rev <= dead.Rev {
		t.Errorf("term %d after %d", again.Rev, dead.Rev)
	}
	for _, place := range []string{"there", "", "ere"} {
		limited, cancel := context.WithTimeout(etcdtest.Context(t), 300*time.Millisecond)
		if _, err := New(c, Options{TTL: longLease, ListenID: place}).Campaign(limited, "a:1"); err == nil {
			t.Errorf("a duplicate that listens at %q became leader, want an error", place)
		}
		cancel()
		select {
		case <-again.Lost():
			t.Fatalf("a duplicate that listens at %q disturbed the leader", place)
		default:
		}
	}
}

// An older release reads the key's value as the leader's identity, regardless of the key's name.
func TestIdentityStaysReadable(t *testing.T) { // UP1
	c := etcdtest.Start(t).Client(t)
	term := campaign(t, New(c, Options{ListenID: "here"}), "a:1")
	resp, err := c.Get(etcdtest.Context(t), term.Key)
	if err != nil || len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != "a:1" {
		t.Fatalf("Get of the leader key = %v, %v; want the single value a:1", resp, err)
	}
	if !strings.HasSuffix(term.Key, ".here") {
		t.Errorf("key %s", term.Key)
	}
}

func TestObserverLearnsTheLeadersScheme(t *testing.T) {
	c := etcdtest.Start(t).Client(t)
	campaign(t, New(c, Options{Scheme: "https", ListenID: "a-b"}), "a:1")

	observer := New(c, Options{Scheme: "http"})
	changed := observer.Changed()
	go observer.Observe(etcdtest.Context(t))
	<-changed
	if leaders, others := observer.SchemeOf("a:1"), observer.SchemeOf("b:1"); leaders != "https" || others != "" {
		t.Errorf("got %q for the leader and %q for another server, want https and none", leaders, others)
	}
	if got := observer.parseScheme([]byte(observer.dir + "1f.a-b")); got != "" {
		t.Errorf("the key of an older release has the scheme %q", got)
	}
}

// TestProbe checks the result of a probe for each kind of process that may listen at the leader's address.
func TestProbe(t *testing.T) { // UP1
	e := New(nil, Options{})
	e.candidacy.Store("1.here")
	older := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("pong")) })
	for name, x := range map[string]struct {
		h         http.Handler
		candidacy string
		want      error
	}{
		"the process itself": {e.Handler(older), "1.here", nil},
		"another process":    {e.Handler(older), "2.here", ErrDifferentProcess},
		"no candidate yet":   {New(nil, Options{}).Handler(older), "1.here", ErrDifferentProcess},
		"an older version":   {older, "1.here", nil},
		"an older one with users": {http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(401)
		}), "1.here", nil},
		"no sense at all": {http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			panic(http.ErrAbortHandler)
		}), "1.here", nil},
	} {
		plain, secure := httptest.NewServer(x.h), httptest.NewTLSServer(x.h)
		trusting := func() *tls.Config { return secure.Client().Transport.(*http.Transport).TLSClientConfig }
		distrusting := func() *tls.Config { return &tls.Config{MinVersion: tls.VersionTLS12} }
		for d, url := range map[*PeerCheck]string{{}: plain.URL, {TLS: trusting}: secure.URL} {
			if err := d.Probe(etcdtest.Context(t), url[strings.LastIndexByte(url, '/')+1:],
				x.candidacy); !errors.Is(err, x.want) {
				t.Errorf("%s at %s: %v, want %v", name, url, err, x.want)
			}
		}
		if err := (PeerCheck{TLS: distrusting}).Probe(etcdtest.Context(t),
			secure.Listener.Addr().String(), "2.here"); err != nil {
			t.Errorf("%s that is not trusted: %v, want nil: it proves nothing", name, err)
		}
		plain.Close()
		secure.Close()
		if err := (PeerCheck{}).Probe(etcdtest.Context(t), plain.Listener.Addr().String(),
			x.candidacy); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s that is gone: %v", name, err)
		}
	}
	asked := httptest.NewRecorder()
	e.Handler(older).ServeHTTP(asked, httptest.NewRequest(http.MethodGet, "/ping", nil))
	if asked.Body.String() != "pong" || asked.Header().Get(candidacyHeader) != "" {
		t.Errorf("a plain ping: %v", asked)
	}
}
