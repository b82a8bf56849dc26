package mesos

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	scheduler "github.com/mesos/mesos-go/api/v1/lib/scheduler"

	"stadion/core"
	"stadion/offers"
)

// F15: after a master failover, the driver subscribes to the new master with the same framework ID and sends calls with
// the new stream ID. Calls from the old stream are not resent.
func TestF15MasterFailover(t *testing.T) {
	first, second := newFakeMaster(t), newFakeMaster(t)
	cfg := testConfig(strings.TrimPrefix(first.URL, "http://") + "," + strings.TrimPrefix(second.URL, "http://"))
	h := start(t, cfg, "")
	s := first.nextStream()
	s.send(subscribedEvent(t, "f1", 15), offerEvent(t, "o1"))
	want[offers.Subscribed](h)
	want[offers.ResourceOffers](h)
	first.CloseClientConnections()
	first.Listener.Close()
	if e := want[offers.Disconnected](h); e.Reason == "" {
		t.Fatal("no reason")
	}
	h.Send([]offers.Call{offers.Kill{TaskID: "old"}})
	s = second.nextStream()
	if s.call.FrameworkID.GetValue() != "f1" {
		t.Fatalf("subscribed as %v", s.call.FrameworkID)
	}
	s.send(subscribedEvent(t, "f1", 15))
	if e := want[offers.Subscribed](h); e.MasterURL != second.URL {
		t.Fatalf("master %s", e.MasterURL)
	}
	h.Send([]offers.Call{launchCall("o1", "t1"),
		offers.Reconcile{Tasks: []offers.TaskRef{{TaskID: "t1", AgentID: "S0"}, {TaskID: "t2"}}}})
	tasks := second.nextCall(scheduler.Call_RECONCILE).call.Reconcile.Tasks
	if len(tasks) != 2 || tasks[0].AgentID.GetValue() != "S0" || tasks[1].AgentID != nil {
		t.Fatalf("reconcile %+v", tasks)
	}
	h.Close()
	awaitNoGoroutines(t)
}

// F15: the driver follows a redirect to the leading master, even without a scheme (//host:port).
func TestF15RedirectToLeader(t *testing.T) {
	for _, form := range []string{"//%s/api/v1/scheduler", "//%s", "http://%s/api/v1/scheduler"} {
		leader := newFakeMaster(t)
		other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header()["Location"] = []string{fmt.Sprintf(form, strings.TrimPrefix(leader.URL, "http://"))}
			w.WriteHeader(http.StatusTemporaryRedirect)
		}))
		h := start(t, testConfig(other.URL), "")
		leader.nextStream().send(subscribedEvent(t, "f1", 15))
		if e := want[offers.Subscribed](h); e.MasterURL != leader.URL {
			t.Fatalf("%s: master %s", form, e.MasterURL)
		}
		h.Send([]offers.Call{offers.Revive{}})
		leader.nextCall(scheduler.Call_REVIVE)
		h.Close()
		other.Close()
	}
}

// F18: frames that arrive one byte at a time are reassembled.
func TestF18FramesInSingleBytes(t *testing.T) {
	_, s, h := connected(t)
	update := recorded(t, "UPDATE")[0]
	for _, b := range bytes.Repeat(frame(update), 3) {
		s.write([]byte{b})
	}
	for range 3 {
		if u := want[offers.StatusUpdate](h); string(u.TaskID) != update.Update.Status.TaskID.Value {
			t.Fatalf("update %+v", u)
		}
	}
}

// F18: the driver closes the stream and resubscribes after invalid RecordIO, a frame of length 2^31, a truncated frame,
// an undecodable record, or a record that arrives too early.
func TestF18BrokenStreams(t *testing.T) {
	update := frame(recorded(t, "UPDATE")[0])
	cases := []struct {
		name   string
		bytes  []byte
		reason string
	}{
		{"length 2^31", []byte("2147483648\n"), "longer than"},
		{"length of 30 digits", []byte("000000000000000000000000000000\n"), "20 digits"},
		{"no number", []byte("HTTP/1.1 200 OK\r\n"), "malformed frame"},
		{"negative length", []byte("-5\n"), "malformed frame"},
		{"cut inside a frame", update[:len(update)-5], "unexpected EOF"},
		{"cut inside the length", []byte("12"), "unexpected EOF"},
		{"clean end", nil, "closed the stream"},
		{"no message", []byte("3\n\xff\xff\xff"), "decode event"},
		{"a second SUBSCRIBED", frame(subscribedEvent(t, "f1", 15)), "second SUBSCRIBED"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			m, s, h := connected(t)
			s.write(c.bytes)
			s.finish()
			if e := want[offers.Disconnected](h); !strings.Contains(e.Reason, c.reason) {
				t.Fatalf("disconnected for %q", e.Reason)
			}
			m.nextStream().send(subscribedEvent(t, "f1", 15))
			want[offers.Subscribed](h)
			h.Close()
			awaitNoGoroutines(t)
		})
	}
}

// F18: a stream must begin with SUBSCRIBED or ERROR.
func TestF18EventBeforeSubscribed(t *testing.T) {
	m := newFakeMaster(t)
	h := start(t, testConfig(m.URL), "f1")
	m.nextStream().send(offerEvent(t, "o1"))
	m.nextStream().send(subscribedEvent(t, "f1", 15))
	want[offers.Subscribed](h)
}

// F18: the RecordIO reader allocates for the bytes received, not for the declared length.
func TestF18FrameMemory(t *testing.T) {
	promised := fmt.Sprintf("%d\n", maxFrameBytes)
	r := newRecordReader(io.MultiReader(strings.NewReader(promised+"abc")), maxFrameBytes)
	if _, err := r.next(); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatalf("error %v", err)
	}
	if cap(r.buf) > maxReusedBuffer {
		t.Fatalf("%d bytes kept for 3", cap(r.buf))
	}
	big := bytes.Repeat([]byte("x"), maxReusedBuffer+1)
	all := append(fmt.Appendf(nil, "%d\n", len(big)), big...)
	all = append(all, "3\nabc0\n2\nde"...)
	r = newRecordReader(iotest.OneByteReader(bytes.NewReader(all)), maxFrameBytes)
	for _, wanted := range []string{string(big), "abc", "", "de"} {
		got, err := r.next()
		if err != nil || string(got) != wanted {
			t.Fatalf("frame of %d bytes, %v; want %d", len(got), err, len(wanted))
		}
	}
	if cap(r.buf) > maxReusedBuffer {
		t.Fatalf("%d bytes kept after a large frame", cap(r.buf))
	}
	if _, err := r.next(); !errors.Is(err, io.EOF) {
		t.Fatalf("error %v", err)
	}
}

// F18: the driver closes a stream after missed heartbeats, and keeps it while heartbeats arrive.
func TestF18HeartbeatSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMasterInMemory(t)
		h := start(t, testConfig(m.URL), "")
		s := m.nextStream()
		s.send(subscribedEvent(t, "f1", 0.1))
		want[offers.Subscribed](h)
		beat := frame(&scheduler.Event{Type: scheduler.Event_HEARTBEAT})
		began := time.Now()
		for time.Since(began) < 800*time.Millisecond { // longer than the heartbeat timeout
			if !s.write(beat) {
				t.Fatal("the driver disconnected despite heartbeats")
			}
			time.Sleep(time.Millisecond)
		}
		if e := want[offers.Disconnected](h); !strings.Contains(e.Reason, ErrHeartbeatTimeout.Error()) {
			t.Fatalf("disconnected for %q", e.Reason)
		}
		<-s.gone
		m.nextStream()
		h.Close()
	})
}

// F18: time spent blocked on the sink does not count toward the heartbeat timeout.
func TestF18SlowSinkDoesNotTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMasterInMemory(t)
		hold, events := make(chan struct{}), make(chan offers.Event, 100)
		d := New(testConfig(m.URL), func(e offers.Event) {
			if _, ok := e.(offers.StatusUpdate); ok {
				<-hold
			}
			events <- e
		})
		d.Start("f1", []string{"*"}, nil)
		t.Cleanup(d.Close)
		s := m.nextStream()
		s.send(subscribedEvent(t, "f1", 0.1), recorded(t, "UPDATE")[0])
		for range 8 { // longer than the heartbeat timeout
			s.write(frame(&scheduler.Event{Type: scheduler.Event_HEARTBEAT}))
			time.Sleep(100 * time.Millisecond)
		}
		close(hold)
		for _, wanted := range []string{"offers.Subscribed", "offers.StatusUpdate"} {
			if e := <-events; fmt.Sprintf("%T", e) != wanted {
				t.Fatalf("got %T, want %s", e, wanted)
			}
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.session == nil {
			t.Fatal("not connected")
		}
	})
}

// F18: the driver abandons a redirect loop after a few hops and retries later.
func TestF18RedirectLoop(t *testing.T) {
	hops := make(chan struct{}, 10000)
	var other string
	redirect := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		hops <- struct{}{}
		w.Header().Set("Location", other)
		w.WriteHeader(http.StatusTemporaryRedirect)
	})
	a := httptest.NewServer(redirect)
	other = a.URL + schedulerPath
	cfg := testConfig(a.URL)
	cfg.setDefaults()
	c := newClient(&cfg)
	_, _, err := c.subscribe(t.Context(), a.URL, nil)
	if !errors.Is(err, ErrRedirectLoop) || len(hops) != maxRedirects+1 {
		t.Fatalf("%v after %d requests", err, len(hops))
	}
	c.close()
	a.Close()
	awaitNoGoroutines(t)
}

// F18: redirects that must not be followed.
func TestF18BadRedirects(t *testing.T) {
	for _, location := range []string{"", "ftp://x/", "http://h:1/x", "://", "http://"} {
		from := mustURL(t, "https://a:5050/api/v1/scheduler")
		if to, err := resolveRedirect(from, location); err == nil {
			t.Errorf("resolveRedirect(%q) = %s, want an error", location, to)
		}
	}
	to, err := resolveRedirect(mustURL(t, "http://a:5050/api/v1/scheduler"), "//u:p@b:5050?x=1#y")
	if err != nil || to.String() != "http://b:5050/api/v1/scheduler" {
		t.Fatalf("redirect target = %v, %v; want http://b:5050/api/v1/scheduler", to, err)
	}
}

// F18, F22: the driver's reaction to an ERROR event depends on its message.
func TestF22ErrorEvents(t *testing.T) {
	cases := []struct {
		message string
		live    bool
		code    int
		hint    string
	}{
		{"Framework has been removed", false, 110, "--recover_framework"},
		{"Framework has been removed", true, 110, "f1"},
		{"Framework failed over", true, 106, "an old Marathon may have been restarted"},
		{"The framework failover_timeout (1e+300) is invalid", false, 106, "failover_timeout"},
		{"'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable", false, 106, "role"},
		{"Changing framework's principal is not allowed.", false, 106, "--mesos_authentication_principal"},
	}
	for _, c := range cases {
		t.Run(c.message, func(t *testing.T) {
			m := newFakeMaster(t)
			h := start(t, testConfig(m.URL), "f1")
			s := m.nextStream()
			if c.live {
				s.send(subscribedEvent(t, "f1", 15))
				want[offers.Subscribed](h)
			}
			s.send(errorEvent(t, c.message))
			s.finish()
			if c.live {
				want[offers.Disconnected](h)
			}
			e := want[offers.FatalError](h)
			if e.ExitCode != c.code || !strings.Contains(e.Message, c.message) || !strings.Contains(e.Message, c.hint) {
				t.Fatalf("fatal %+v", e)
			}
			h.Close()
			awaitNoGoroutines(t)
			if len(m.subs) != 0 || len(h.events) != 0 {
				t.Fatalf("%d more streams, %d more events", len(m.subs), len(h.events))
			}
		})
	}
}

// A master older than 1.5 is rejected. A master with an unparsable version is accepted.
func TestMinimumVersion(t *testing.T) {
	for version, old := range map[string]bool{"1.4.2": true, "0.28.1": true, "1.5.0": false, "1.12.0": false,
		"2.0": false, "": false, "x": false} {
		if err := checkVersion(version); (err != nil) != old {
			t.Errorf("checkVersion(%q) = %v", version, err)
		}
	}
}

// F20: duplicate, unexpected and unknown updates are passed to the machine unchanged and in order. Events of unknown
// types are skipped.
func TestF20RepeatedAndUnknown(t *testing.T) {
	m, s, h := connected(t)
	updates := recorded(t, "UPDATE")
	for range 10 {
		s.send(updates[0])
	}
	s.write([]byte("2\n\x08\x63")) // type 99
	s.write([]byte("0\n"))         // no type at all
	s.send(&scheduler.Event{Type: scheduler.Event_UPDATE_OPERATION_STATUS})
	s.send(updates[1])
	for range 10 {
		if u := want[offers.StatusUpdate](h); string(u.UUID) != string(updates[0].Update.Status.UUID) {
			t.Fatalf("update %+v", u)
		}
	}
	if u := want[offers.StatusUpdate](h); string(u.TaskID) != updates[1].Update.Status.TaskID.Value {
		t.Fatalf("update %+v", u)
	}
	// Updates generated by the master have no UUID and are not acknowledged.
	h.Send([]offers.Call{offers.Acknowledge{TaskID: "x", AgentID: "y"}})
	h.Stop(true)
	for range len(m.calls) {
		if c := <-m.calls; c.call.Type == scheduler.Call_ACKNOWLEDGE {
			t.Fatalf("acknowledged %+v", c.call.Acknowledge)
		}
	}
}

// F21: the driver stops reading the stream while too many acknowledgements are queued.
func TestF21StreamWaitsForAcknowledgements(t *testing.T) {
	m, s, h := connected(t)
	release := make(chan struct{})
	var acknowledged atomic.Int64
	m.mu.Lock()
	m.reject = func(call *scheduler.Call, _ *http.Request) (int, string) {
		if call.Type == scheduler.Call_ACKNOWLEDGE {
			<-release
			acknowledged.Add(1)
			return http.StatusAccepted, ""
		}
		return 0, ""
	}
	m.mu.Unlock()
	var calls []offers.Call
	const n = ackHighWater + 3*ackWindow*ackConnections
	for i := range n {
		calls = append(calls, ack(fmt.Sprint(i)))
	}
	h.Send(calls)
	s.send(recorded(t, "UPDATE")[:3]...)
	h.mu.Lock()
	session := h.session
	h.mu.Unlock()
	time.Sleep(50 * time.Millisecond) // allow for unexpected events; one read may already be pending
	before := len(h.events)
	if before > 1 {
		t.Fatalf("received %d updates while acknowledgments were pending, want at most 1", before)
	}
	session.mu.Lock()
	waiting := len(session.acks)
	session.mu.Unlock()
	if waiting <= ackHighWater {
		t.Fatalf("only %d wait", waiting)
	}
	close(release)
	for range 3 {
		want[offers.StatusUpdate](h)
	}
	h.Stop(true)
	if got := acknowledged.Load(); got != n {
		t.Fatalf("%d acknowledged", got)
	}
}

// A full queue closes the stream instead of silently dropping calls. Every queued launch is reported.
func TestFullQueueBreaksStream(t *testing.T) {
	m, s, h := connected(t)
	s.send(offerEvent(t, "o1"))
	want[offers.ResourceOffers](h)
	calls := make([]offers.Call, maxQueuedCalls+2)
	for i := range calls {
		calls[i] = offers.Kill{TaskID: core.TaskID(fmt.Sprint(i))}
	}
	calls[len(calls)-1] = launchCall("o1", "t1")
	h.Send(calls)
	var disconnected, dropped bool
	for !disconnected || !dropped {
		switch e := (<-h.events).(type) {
		case offers.Disconnected:
			disconnected = strings.Contains(e.Reason, ErrQueueFull.Error())
		case offers.StatusUpdate:
			dropped = e.State == "TASK_DROPPED" && e.TaskID == "t1"
		}
	}
	m.nextStream()
}

// If the acknowledgement connection breaks, the acknowledgements are resent on a new connection.
func TestAckConnectionBreaks(t *testing.T) {
	m, _, h := connected(t)
	seen := map[string]bool{}
	m.mu.Lock()
	count := 0
	m.before = func(w http.ResponseWriter, _ *http.Request) bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		if count++; count != 3 {
			return false
		}
		conn, _, err := w.(http.Hijacker).Hijack()
		if err == nil {
			err = conn.(*net.TCPConn).SetLinger(0)
		}
		if err == nil {
			err = conn.Close()
		}
		if err != nil {
			t.Error(err)
		}
		return true
	}
	m.mu.Unlock()
	var calls []offers.Call
	for i := range 20 {
		calls = append(calls, ack(fmt.Sprint(i)))
	}
	h.Send(calls)
	for len(seen) < len(calls) {
		seen[m.nextCall(scheduler.Call_ACKNOWLEDGE).call.Acknowledge.TaskID.Value] = true
	}
	if len(h.events) != 0 {
		t.Fatalf("event %+v", <-h.events)
	}
}

// S4: credentials are sent with every request and are never exposed.
func TestS4Credentials(t *testing.T) {
	m := newFakeMaster(t)
	cfg := testConfig(m.URL)
	cfg.Framework.Principal, cfg.Secret = "marathon", "very-secret"
	h := start(t, cfg, "")
	check := func(header http.Header) {
		t.Helper()
		if got := header.Get("Authorization"); got != "Basic bWFyYXRob246dmVyeS1zZWNyZXQ=" {
			t.Fatalf("authorization %q", got)
		}
	}
	s := m.nextStream()
	check(s.head)
	if s.call.Subscribe.FrameworkInfo.GetPrincipal() != "marathon" {
		t.Fatal("no principal")
	}
	s.send(subscribedEvent(t, "f1", 15))
	want[offers.Subscribed](h)
	h.Send([]offers.Call{offers.Kill{TaskID: "a"}})
	check(m.nextCall(scheduler.Call_KILL).header)
	h.Send([]offers.Call{ack("a")})
	check(m.nextCall(scheduler.Call_ACKNOWLEDGE).header)

	cfg.Master = "zk://user:very-secret@h:1/mesos"
	for _, form := range []string{"%v", "%+v", "%#v", "%s"} {
		if got := fmt.Sprintf(form, cfg); strings.Contains(got, "very-secret") {
			t.Errorf("format %s exposes the secret: %s", form, got)
		}
	}
	for _, bad := range []string{"zk://user:very-secret@/mesos", "zk://user:very-secret@h:1", "ftp://u:very-secret@h",
		"http://u:very-secret@h:1", "zk://very-secret@h/m"} {
		cfg.Master = bad
		if err := cfg.Validate(); err == nil || strings.Contains(err.Error(), "very-secret") {
			t.Errorf("%s: Validate = %v, want an error that omits the secret", bad, err)
		}
	}
}

// S4: rejected credentials are reported and retried, because an operator may fix them on the master.
func TestS4Unauthorized(t *testing.T) {
	m := newFakeMaster(t)
	refused := 0
	m.reject = func(*scheduler.Call, *http.Request) (int, string) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if refused++; refused < 4 {
			return 401, "401 Unauthorized."
		}
		return 0, ""
	}
	h := start(t, testConfig(m.URL), "")
	m.nextStream().send(subscribedEvent(t, "f1", 15))
	want[offers.Subscribed](h)
}

// F22: with Config.Recover, a framework that the master has removed registers again without an ID instead of exiting.
func TestF22RecoverFramework(t *testing.T) {
	m := newFakeMaster(t)
	cfg := testConfig(m.URL)
	cfg.Recover = true
	h := start(t, cfg, "f1")
	s := m.nextStream()
	if id := s.call.FrameworkID.GetValue(); id != "f1" {
		t.Fatalf("subscribes first as %q", id)
	}
	s.send(errorEvent(t, "Framework has been removed"))
	s.finish()
	s = m.nextStream()
	if id := s.call.FrameworkID.GetValue() + s.call.Subscribe.FrameworkInfo.ID.GetValue(); id != "" {
		t.Fatalf("resubscribed with framework ID %q, want none", id)
	}
	s.send(subscribedEvent(t, "f2", 15))
	if e := want[offers.Subscribed](h); e.FrameworkID != "f2" {
		t.Fatalf("subscribed as %q", e.FrameworkID)
	}
	s.finish()
	want[offers.Disconnected](h)
	if id := m.nextStream().call.FrameworkID.GetValue(); id != "f2" {
		t.Fatalf("subscribes at last as %q", id)
	}
}
