package chronos

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"stadion/core"
	"stadion/marathonapi/controllers/notify"
)

func event(kind string, state core.RunState) core.Event {
	return core.Event{Type: kind, Body: &core.JobEvent{Dialect: core.Chronos, JobID: "x", State: string(state),
		Job:      &core.Job{Definition: []byte(`{"name":"x","owner":"a@example.org, b@example.org"}`)},
		Counters: core.JobCounters{Failures: 3}}}
}

// serveMail accepts email until the listener is closed.
func serveMail(l net.Listener, got chan<- string) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		c := textproto.NewConn(conn)
		for answer, line := "220 here", ""; c.PrintfLine("%s", answer) == nil; answer = "250 ok" {
			if line, err = c.ReadLine(); err != nil {
				break
			}
			if line == "DATA" && c.PrintfLine("354 go on") == nil {
				text, _ := c.ReadDotBytes()
				got <- string(text)
			}
		}
		c.Close()
	}
}

func TestOwnersAreNotified(t *testing.T) {
	got := make(chan string, 10)
	var down atomic.Bool
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !down.Swap(true) { // the first try fails
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		user, _, _ := r.BasicAuth()
		body, _ := io.ReadAll(r.Body)
		got <- user + string(body)
	}))
	defer web.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go serveMail(l, got)
	n := notify.New(notify.Config{Cluster: "prod", URL: web.URL, Credentials: "me:pw", SlackURL: web.URL,
		MailServer: l.Addr().String(), MailFrom: "jobs@example.org"}, func(err error) { got <- err.Error() })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go n.Run(ctx)
	NotifyOwners(n, []core.Event{event(core.RunFinished, core.StateSucceeded), event(core.RunFailed, core.StateStopped),
		event(core.JobDeleted, "")})
	all := ""
	for range 5 {
		all += <-got + "\n"
	}
	for part, times := range map[string]int{"[prod] [Chronos] Your job 'x' was deleted!": 5, "To: <a@example.org>": 1,
		"To: <b@example.org>": 1, `"to":"b@example.org"`: 1, `me{`: 2, `"errorCount":"3"`: 2, `{"text"`: 1} {
		if strings.Count(all, part) != times {
			t.Errorf("%s is not %d times in\n%s", part, times, all)
		}
	}
}

func TestFailedChannelDoesNotBlockOthers(t *testing.T) {
	dropped := 0
	n := notify.New(notify.Config{URL: "http://127.0.0.1:1"}, func(error) { dropped++ })
	NotifyOwners(n, slices.Repeat([]core.Event{event(core.RunFailed, core.StateFailed)}, notify.MaxPending+2))
	if dropped != 2 {
		t.Errorf("%d are dropped", dropped)
	}
}

func TestOneTeamDoesNotDelayOtherNotifications(t *testing.T) {
	failureOf := func(job, owners string) core.Event {
		return core.Event{Type: core.RunFailed, Body: &core.JobEvent{Dialect: core.Chronos, JobID: job,
			Job: &core.Job{Definition: []byte(`{"name":"` + job + `","owner":"` + owners + `"}`)}}}
	}
	notified := make(chan string)
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct{ Job string }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			return
		}
		select {
		case notified <- body.Job:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(web.Close)
	n := notify.New(notify.Config{URL: web.URL}, func(error) {})
	NotifyOwners(n, slices.Repeat([]core.Event{failureOf("a.noisy", strings.Repeat("x,", 1000))}, notify.MaxPending))
	NotifyOwners(n, []core.Event{failureOf("b.quiet", "y")})
	go n.Run(t.Context())
	if got := []string{<-notified, <-notified}; got[1] != "b.quiet" {
		t.Errorf("the first notifications are about %v, want b.quiet second", got)
	}
}
