package takeover

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/cmd/stadion/takeover/latch"
)

func TestClientCheck(t *testing.T) {
	serve := func(h http.HandlerFunc) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	failWith := func(status int) string {
		return serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
	}
	redirectEventsTo := func(leader string) string {
		return serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v2/events" {
				http.Redirect(w, r, "http://"+leader+r.URL.RequestURI(), http.StatusFound)
			}
		})
	}

	leader := serve(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "secret" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	stopped := httptest.NewServer(nil)
	stopped.Close()
	down := stopped.Listener.Addr().String()

	const withPassword = "http://admin:secret@marathon:8080"
	for name, c := range map[string]struct {
		address, url string
		want         string // a part of the error; empty if clients are served
		isCutOff     bool
	}{
		"healthy":            {redirectEventsTo(leader), withPassword, "", false},
		"unresolved leader":  {failWith(http.StatusInternalServerError), withPassword, "status 500", true},
		"firewall":           {failWith(http.StatusBadGateway), withPassword, "status 502", true},
		"unreachable stream": {redirectEventsTo(down), withPassword, "event stream", true},
		"rejected password":  {failWith(http.StatusUnauthorized), withPassword, "status 401", true},
		"unknown password":   {failWith(http.StatusUnauthorized), "", "requires a password", false},
		"starting":           {failWith(http.StatusServiceUnavailable), withPassword, "starting", false},
		"not running":        {down, withPassword, "not running", false},
	} {
		check := ClientCheck{Source: Source{URL: c.url}, OnWait: func(string) {}, settleTimeout: 1, restartTimeout: 1}
		got := check.checkAll(t.Context(), Members{Scheme: "http", Addresses: []string{c.address}})[0]
		if (got.Err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(got.Err), c.want) || got.IsCutOff != c.isCutOff {
			t.Errorf("%s: got %+v, want the error %q and IsCutOff %v", name, got, c.want, c.isCutOff)
		}
	}

	// The proxy of Marathon 1.6 and earlier sends the headers of a stream with its first event. Early versions also buffer the events.
	for _, buffersEvents := range []bool{false, true} {
		proxy := serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v2/events" {
				return
			}
			if r.URL.Query().Get("event_type") == "event_stream_attached" && !buffersEvents {
				_ = http.NewResponseController(w).Flush()
			}
			<-r.Context().Done()
		})

		check := ClientCheck{settleTimeout: 1}
		if buffersEvents {
			check.attemptTimeout = 500 * time.Millisecond
		}
		got := check.checkAll(t.Context(), Members{"http", []string{proxy}})[0]
		if got.IsCutOff || (got.Err != nil) != buffersEvents {
			t.Errorf("a proxy with buffersEvents = %v: got %+v", buffersEvents, got)
		}
	}

	// The same silence after a redirect proves that clients fail.
	silent := serve(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	impatient := ClientCheck{settleTimeout: 1, attemptTimeout: time.Second}
	if got := impatient.checkAll(t.Context(), Members{"http", []string{redirectEventsTo(silent)}})[0]; !got.IsCutOff {
		t.Errorf("a redirect to a silent leader: got %+v, want IsCutOff", got)
	}

	// A standby needs a moment to notice the fence.
	var requests atomic.Int32
	late := serve(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusBadGateway)
		}
	})
	if got := (ClientCheck{settleTimeout: time.Minute}).checkAll(t.Context(), Members{"http", []string{late}})[0]; got.Err != nil {
		t.Errorf("a standby that fails once: %v", got.Err)
	}
}

func TestMembersIncludeRetiredAndNewMarathons(t *testing.T) {
	fence := fenceRecord{Leader: latch.Participant{Address: "m1:8080"}, Standbys: []string{"m2:8080"}}
	got := fence.members(latch.Participant{Address: "m3:8080"}, latch.Participant{Address: "m1:8080"}).Addresses
	if want := []string{"m1:8080", "m2:8080", "m3:8080"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
