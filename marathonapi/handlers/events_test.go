package handlers

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// listener is an open event stream.
type listener struct {
	t   *testing.T
	res *http.Response
	in  *bufio.Reader
}

func (r *rig) listen(query string, header ...string) *listener {
	return listen(r.T, r.web, query, header...)
}

func listen(t *testing.T, web *httptest.Server, query string, header ...string) *listener {
	t.Helper()
	req, err := http.NewRequest("GET", web.URL+"/v2/events"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	for i := 0; i+1 < len(header); i += 2 {
		req.Header.Add(header[i], header[i+1])
	}
	res, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { res.Body.Close() })
	return &listener{t, res, bufio.NewReader(res.Body)}
}

// frame reads lines up to the next empty line. It returns nil at the end of the stream.
func (c *listener) frame() []string {
	var lines []string
	for {
		line, err := c.in.ReadString('\n')
		if err != nil {
			return lines
		}
		if !strings.HasSuffix(line, "\r\n") {
			c.t.Fatalf("line %q does not end in CRLF", line)
		}
		if line = strings.TrimSuffix(line, "\r\n"); line == "" {
			return lines
		}
		lines = append(lines, line)
	}
}

// until reads frames up to the first event of the given type, and returns the types seen and the last ID.
func (c *listener) until(kind string) (kinds []string, id string) {
	c.t.Helper()
	for {
		f := c.frame()
		if f == nil {
			c.t.Fatalf("the stream closed after %v", kinds)
		}
		if len(f) != 3 || !strings.HasPrefix(f[1], "event: ") || !strings.HasPrefix(f[2], "data: {") {
			c.t.Fatalf("frame %q", f)
		}
		id = strings.TrimPrefix(f[0], "id: ")
		kinds = append(kinds, strings.TrimPrefix(f[1], "event: "))
		if kinds[len(kinds)-1] == kind {
			return kinds, id
		}
	}
}

// TestEventStream checks the events that a POST causes, their exact framing, and the type filter.
func TestEventStream(t *testing.T) {
	r := newRig(t, Config{}, nil)
	all, some := r.listen(""), r.listen("?event_type=api_post_event&event_type=deployment_info")
	if h := all.res.Header.Get("Content-Type"); h != "text/event-stream;charset=utf-8" ||
		all.res.Header.Get("Content-Encoding") != "" {
		t.Errorf("headers %v", all.res.Header)
	}
	r.must(201, "POST", "/v2/apps", `{"id":"/a","cmd":"sleep 1"}`)
	kinds, _ := all.until("api_post_event")
	if kinds[0] != "event_stream_attached" || !slices.Contains(kinds, "group_change_success") ||
		!slices.Contains(kinds, "deployment_info") {
		t.Errorf("events %v", kinds)
	}
	if kinds, _ := some.until("api_post_event"); !slices.Equal(kinds, []string{"deployment_info", "api_post_event"}) {
		t.Errorf("filtered events %v", kinds)
	}
}

// The event stream requires an exact Accept header.
func TestEventsNeedExactAccept(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	for _, a := range []string{"", "*/*", "text/event-stream, */*", "text/event-stream;q=1", "application/json"} {
		if w := get(s, "GET", "/v2/events", "Accept", a); w.Code != 405 ||
			w.Body.String() != `{"message":"Method Not Allowed"}` {
			t.Errorf("Accept %q: %d %s", a, w.Code, w.Body)
		}
	}
}

// A duplicate Accept header is allowed. When a standby redirects to the leader, Go's event source library adds headers
// that Go's HTTP client has already copied.
func TestEventsAcceptTwice(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	web := streamServer(t, s)
	for _, again := range []string{"text/event-stream", "*/*"} {
		if res := listen(t, web, "", "Accept", again).res; res.StatusCode != http.StatusOK {
			t.Errorf("a second line %q: %d", again, res.StatusCode)
		}
	}
}

// streamServer serves s. Its cleanup closes the streams first, because closing the HTTP server waits for them.
func streamServer(t *testing.T, s *Server) *httptest.Server {
	web := httptest.NewServer(s.Handler())
	t.Cleanup(func() { s.Close(); web.Close() })
	return web
}

func testEvents(n int) []core.Event {
	out := make([]core.Event, n)
	for i := range out {
		out[i] = core.Event{Type: "app_terminated_event", At: start,
			Body: core.AppTerminated{AppID: core.PathID(fmt.Sprintf("/a%d", i))}}
	}
	return out
}

// A Last-Event-ID from the current term, or the ETag of a read, replays the missed events (D-33).
func TestReplay(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	web := streamServer(t, s)
	s.Publish(3, 18, testEvents(2))
	s.Publish(3, 19, testEvents(1))
	for _, c := range []struct {
		last string
		want []string // IDs before the stream's own attach event
	}{
		{"", nil},
		{"3-17", []string{"3-18.1", "3-18.2", "3-19.1"}},
		{"3-18", []string{"3-19.1"}},
		{"3-18.1", []string{"3-18.2", "3-19.1"}},
	} {
		l := listen(t, web, "?event_type=app_terminated_event", "Last-Event-ID", c.last)
		for _, id := range c.want {
			if f := l.frame(); len(f) != 3 || f[0] != "id: "+id {
				t.Errorf("after %q: %q, want id %s", c.last, f, id)
			}
		}
	}
}

// A client with an unknown event ID, or one from another term, receives a Marathon event that prompts it to reload,
// followed by all events of the current term (D-33).
func TestReplayOfANewTerm(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	web := streamServer(t, s)
	s.Publish(3, 18, testEvents(2))
	for _, last := range []string{"2-17", "4-1", "nonsense", "3-"} {
		l := listen(t, web, "", "Last-Event-ID", last)
		if f := l.frame(); len(f) != 3 || f[0] != "id: 3-17" || f[1] != "event: scheduler_reregistered_event" ||
			!strings.Contains(f[2], `{"master":"`) {
			t.Errorf("id %q: %q", last, f)
		}
		if f := l.frame(); len(f) != 3 || f[0] != "id: 3-18.1" {
			t.Errorf("id %q: second event %q", last, f)
		}
	}
	named := listen(t, web, "?event_type=app_terminated_event", "Last-Event-ID", "2-17")
	if f := named.frame(); len(f) != 3 || f[0] != "id: 3-18.1" {
		t.Errorf("a stream that names its events: %q", f)
	}
}

// A new leader announces the inherited kills before it serves the API. A gateway that missed them would never catch up.
func TestEventsBeforeTheAPIOpensAreReplayed(t *testing.T) {
	st := populatedState(1, 0)
	s, l := staticServer(st)
	web := streamServer(t, s)

	s.Publish(4, 1, testEvents(1))
	l.snap = st.Snapshot(1, 4, start)
	s.Publish(4, 2, testEvents(1))

	stream := listen(t, web, "?event_type=app_terminated_event", "Last-Event-ID", "3-17")
	if f := stream.frame(); len(f) != 3 || f[0] != "id: 4-1.1" {
		t.Errorf("the stream starts with %q, want the first event of the new term", f)
	}
}

// Event types that Marathon does not have are sent only to streams that request them by name.
func TestEventsThatMarathonLacks(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	web := streamServer(t, s)
	all, named := listen(t, web, ""), listen(t, web, "?event_type=new_event")
	s.Publish(3, 18, []core.Event{{Type: "new_event", At: start}, testEvents(1)[0]})
	if kinds, _ := all.until("app_terminated_event"); slices.Contains(kinds, "new_event") {
		t.Errorf("a stream without event_type got %v", kinds)
	}
	named.until("new_event")
}

// When the server closes a stream, it gives the reason in a final comment (D-33) and frees the stream's slot.
func TestStreamCloseReason(t *testing.T) {
	s, _ := staticServer(populatedState(1, 0))
	web := streamServer(t, s)
	l := listen(t, web, "")
	l.until("event_stream_attached")
	s.EndTerm()
	if f := l.frame(); len(f) != 1 || f[0] != ": leadership ended" {
		t.Errorf("last frame %q", f)
	}
	if f := l.frame(); f != nil {
		t.Errorf("after the reason: %q", f)
	}
	again := listen(t, web, "?event_type=event_stream_detached")
	other := listen(t, web, "")
	other.until("event_stream_attached")
	other.res.Body.Close()
	again.until("event_stream_detached")
	s.Close()
	if f := again.frame(); len(f) != 1 || !strings.HasPrefix(f[0], ": server") {
		t.Errorf("last frame %q", f)
	}
	if w := get(s, "GET", "/v2/events", "Accept", "text/event-stream"); w.Code != 503 {
		t.Errorf("closed server: %d", w.Code)
	}
}

// TestStreamLimit checks that streams over the limit are rejected and existing streams continue.
func TestStreamLimit(t *testing.T) {
	l := &staticLoop{snap: populatedState(1, 0).Snapshot(1, 1, start)}
	s := New(Config{MaxStreams: 2}, Deps{Loop: l, Leadership: alwaysLeader{}})
	web := streamServer(t, s)
	a := listen(t, web, "?event_type=app_terminated_event")
	b := listen(t, web, "")
	b.until("event_stream_attached")
	if c := listen(t, web, ""); c.res.StatusCode != 503 {
		t.Errorf("third stream: %d", c.res.StatusCode)
	}
	s.Publish(1, 2, testEvents(1))
	a.until("app_terminated_event")
}

// http.event-streams.active is the current number of streams, not the number before the latest change (D-66). A
// rejected stream is never counted. A closed stream is subtracted before other subscribers are notified.
func TestEventStreamGauge(t *testing.T) {
	l := &staticLoop{snap: populatedState(1, 0).Snapshot(1, 1, start)}
	s := New(Config{MaxStreams: 2}, Deps{Loop: l, Leadership: alwaysLeader{}})
	web := streamServer(t, s)
	counts := func(want float64, when string) {
		t.Helper()
		w := get(s, "GET", "/metrics")
		var m struct {
			Gauges map[string]struct{ Value float64 } `json:"gauges"`
		}
		if err := json.Unmarshal(w.Body.Bytes(), &m); err != nil {
			t.Fatal(err)
		}
		if g, ok := m.Gauges["marathon.http.event-streams.active.gauge"]; !ok || g.Value != want {
			t.Errorf("%s: gauge %+v (there: %v), want %v", when, g, ok, want)
		}
	}
	counts(0, "before any stream")
	a := listen(t, web, "")
	counts(1, "when the first has its headers")
	a.until("event_stream_attached")
	b := listen(t, web, "")
	counts(2, "when the second has its headers")
	if c := listen(t, web, ""); c.res.StatusCode != http.StatusServiceUnavailable {
		t.Fatalf("third stream: %d", c.res.StatusCode)
	}
	counts(2, "after one was refused")
	b.res.Body.Close()
	a.until("event_stream_detached")
	counts(1, "when the end of the second is told")
	listen(t, web, "")
	counts(2, "when the place is taken again")
}

// Open streams do not count toward --http_max_concurrent_requests.
func TestStreamsDoNotCountAsConcurrentRequests(t *testing.T) {
	r := newRig(t, Config{MaxConcurrent: 1}, nil)
	r.listen("").until("event_stream_attached")
	r.must(200, "GET", "/ping", "")
}

// Whole numbers in SSE payloads are written without a fractional part.
func TestPlainNumbersInEvents(t *testing.T) {
	r := newRig(t, Config{}, nil)
	l := r.listen("?event_type=api_post_event")
	r.must(201, "POST", "/v2/apps", `{"id":"/a","cmd":"sleep 1","mem":64}`)
	f := l.frame()
	if len(f) != 3 || !strings.Contains(f[2], `"mem":64,`) || !strings.Contains(f[2], `"uri":"/v2/apps"`) {
		t.Errorf("frame %q", f)
	}
}

// Events contain the client's address without the port and the request URI without the query. Markup is not escaped.
func TestEventsContainClientAndURI(t *testing.T) {
	r := newRig(t, Config{}, nil)
	l := r.listen("?event_type=api_post_event&event_type=event_stream_attached")
	if f := l.frame(); len(f) != 3 || !strings.Contains(f[2], `{"remoteAddress":"127.0.0.1","eventType"`) {
		t.Errorf("frame %q", f)
	}
	r.must(201, "PUT", "/v2/apps//a?force=true", `{"cmd":"a < b && c"}`)
	f := l.frame()
	if len(f) != 3 || !strings.Contains(f[2],
		`{"clientIp":"127.0.0.1","uri":"/v2/apps//a","appDefinition":{"id":"/a",`) ||
		!strings.Contains(f[2], `"cmd":"a < b && c"`) {
		t.Errorf("frame %q", f)
	}
}

// "stadion set" and the editor change a pod through /v2/changes, which subscribers must not miss.
func TestChangeOfOnePodPublishesItsEvent(t *testing.T) {
	r := uiRig(t)
	events := r.listen("")
	events.until("event_stream_attached")
	r.must(200, "POST", "/v2/changes", `{"verb":"deploy","definitions":[`+editedObjects["pod"].body+`]}`)
	r.must(200, "POST", "/v2/changes?force=true",
		`{"verb":"deploy","definitions":[`+withFields(t, editedObjects["pod"].body, `{"labels":{"a":"b"}}`)+`]}`)
	r.must(202, "DELETE", "/v2/pods/a?force=true", "")

	kinds, _ := events.until("pod_deleted_event")
	if !slices.Contains(kinds, "pod_created_event") || !slices.Contains(kinds, "pod_updated_event") {
		t.Errorf("events = %v, want pod_created_event and pod_updated_event", kinds)
	}
}
