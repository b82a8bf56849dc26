package capacity

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/marathonapi/types"
)

// receiver is a webhook that records the signals that it accepts.
type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	status   int
	accepted []string
}

func newReceiver(t *testing.T) *receiver {
	w := &receiver{status: http.StatusNoContent}
	w.Server = httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, req *http.Request) {
		var s types.CapacitySignal
		if err := json.NewDecoder(req.Body).Decode(&s); err != nil || s.Agents == nil {
			t.Errorf("Decode = %+v, %v, want a signal with a list of agents", s, err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.status == http.StatusNoContent {
			w.accepted = append(w.accepted, fmt.Sprint(s.Value, " ", s.Action, " ", s.Count))
		}
		out.Header().Set("Location", req.URL.Path)
		out.WriteHeader(w.status)
	}))
	t.Cleanup(w.Close)
	return w
}

func (w *receiver) setStatus(status int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status = status
}

// check compares the signals that were accepted since its last call.
func (w *receiver) check(t *testing.T, want ...string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.accepted, want) {
		t.Errorf("the webhook accepted %q, want %q", w.accepted, want)
	}
	w.accepted = nil
}

// The webhook is called after a change and after each cooldown. A failed call is repeated with the current signal.
func TestWebhookCalls(t *testing.T) {
	r, w := newRig(t, "m: {minSize: 3, coolDownSeconds: 60}"), newReceiver(t)
	r.webhookURL = w.URL
	r.runFor(time.Minute)
	w.check(t, "m up 3")
	r.runFor(minInterval)
	w.check(t, "m up 3")

	w.setStatus(http.StatusServiceUnavailable)
	r.addAgent("m", 4)
	r.runFor(minInterval)
	r.addAgent("m", 4)
	w.setStatus(http.StatusNoContent)
	r.runFor(2 * minInterval)
	w.check(t, "m up 1")
	if got := r.controller.Report().Problems; len(got) > 0 || len(r.events) != 3 {
		t.Errorf("Problems = %q with %d events, want none and 3", got, len(r.events))
	}
}

// No failure reveals any part of the webhook's URL.
func TestWebhookURLDoesNotLeak(t *testing.T) {
	const secret = "k3y5ecret"
	redirecting, closed, untrusted := newReceiver(t), newReceiver(t), httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	redirecting.setStatus(http.StatusFound)
	closed.Close()
	for address, want := range map[string]string{redirecting.URL: "status 302", closed.URL: "cannot deliver",
		untrusted.URL: "certificate"} {
		r := newRig(t, "m: {}")
		r.webhookURL = strings.Replace(address, "://", "://user:"+secret+"@", 1) + "/" + secret + "?token=" + secret
		r.runFor(minInterval)
		got := fmt.Sprint(r.controller.Report(), r.logs.All(), r.events)
		if !strings.Contains(strings.ToLower(got), want) || strings.Contains(got, secret) || strings.Contains(got, "127.0.0.1") {
			t.Errorf("report and log = %s, want %q and no part of the URL", got, want)
		}
	}
	for _, invalid := range []string{"webhookUrl: " + secret, "webhookUrl: ftp://host/" + secret,
		"webhookUrl: http://host:" + secret, "webhookUrl: https:///" + secret, "https://host/" + secret + ": webhookUrl"} {
		_, err := parseRules([]byte("attribute: type\nrules: {small: {}}\n" + invalid))
		if err == nil || !strings.Contains(err.Error(), "webhookUrl") || strings.Contains(err.Error(), secret) {
			t.Errorf("parseRules(%q) = %v, want an error about webhookUrl without the URL", invalid, err)
		}
	}
}
