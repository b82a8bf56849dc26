package handlers

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/leader/machine"
)

const subscriptionPath = "/v2/eventSubscriptions?callbackUrl="

func newCallbackRig(t *testing.T, endpoints ...string) oldRig {
	return oldRig{newRig(t, Config{EventSubscriber: httpCallback, EventEndpoints: endpoints},
		func(c *machine.Config) { c.InitialCompatVersion = core.Compat1_4 })}
}

// startReceiver returns the URL of a callback, and a function that waits for an event. The callback responds only while
// that function runs.
func startReceiver(t *testing.T) (address string, await func(eventType string) gjson.Result) {
	received := make(chan gjson.Result)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		select {
		case received <- gjson.ParseBytes(body):
		case <-req.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, func(eventType string) gjson.Result {
		t.Helper()
		for timeout := time.After(8 * time.Second); ; { // shorter than the timeout of a request
			select {
			case event := <-received:
				if event.Get("eventType").Str == eventType {
					return event
				}
			case <-timeout:
				t.Fatalf("the callback received no %s", eventType)
			}
		}
	}
}

func TestCallbackIsNotDelayedByOtherReceivers(t *testing.T) {
	hanging, _ := startReceiver(t)
	working, await := startReceiver(t)
	r := newCallbackRig(t, hanging, "http://127.0.0.1:1/dead")
	firstTerm, endTerm := context.WithCancel(t.Context())
	r.StartEventCallbacks(firstTerm)
	response := r.send("", "POST", subscriptionPath+working, "")
	if event := await("subscribe_event"); event.Raw != response.Raw || event.Get("callbackUrl").Str != working {
		t.Errorf("event = %s, response = %s", event, response)
	}

	endTerm()
	r.send("", "POST", "/v2/apps", `{"id":"/a","cmd":"true"}`)
	r.StartEventCallbacks(t.Context())
	if event := await("deployment_info"); event.Get("plan.target.apps.0.id").Str != "/a" {
		t.Errorf("the event lacks the plan of Marathon 1.4: %s", event)
	}

	r.send("", "DELETE", subscriptionPath+hanging, "")
	await("unsubscribe_event")
	if list := r.send("", "GET", "/v2/eventSubscriptions", ""); list.Get("callbackUrls.#").Int() != 2 || len(r.callbacks.stops) != 2 {
		t.Errorf("%d senders for the callbacks %s, want 2", len(r.callbacks.stops), list)
	}
	if result := r.send("", "PUT", "/v2/compatibility", `{"version":"1.5"}`); !strings.Contains(result.Raw, "callbacks") {
		t.Errorf("raising the version does not warn about the callbacks: %s", result)
	}
}

func TestCallbacksAreValidatedAndLimited(t *testing.T) {
	r := newCallbackRig(t)
	for n := range machine.MaxEventCallbacks {
		r.send("", "POST", fmt.Sprint(subscriptionPath, "http://host/", n), "")
	}
	for address, want := range map[string]int{"http://host/0": 200, "http://host/more": 403, "host:80": 422, "file:///etc": 422} {
		if got, body := r.try("", "POST", subscriptionPath+address, ""); got != want {
			t.Errorf("%s: response = %d %s, want %d", address, got, body, want)
		}
	}
}

func TestEventsOmitCredentialsOfCallbacks(t *testing.T) {
	receiver, await := startReceiver(t)
	r := newCallbackRig(t, receiver)
	r.StartEventCallbacks(t.Context())

	for _, c := range []struct{ method, eventType, address, want string }{
		{"POST", "subscribe_event", "http://hook:hunter2@127.0.0.1:1/a?key=hunter2", "http://127.0.0.1:1/a"},
		{"DELETE", "unsubscribe_event", "http://hook:hunter2@127.0.0.1:1/a?key=hunter2", "http://127.0.0.1:1/a"},
		{"DELETE", "unsubscribe_event", "hook:hunter2@127.0.0.1:1", ""},
		{"DELETE", "unsubscribe_event", "http://hook:hunter/2@127.0.0.1:1", ""},
		{"DELETE", "unsubscribe_event", "http://hook:2/hunter@127.0.0.1:1", ""},
	} {
		r.send("", c.method, subscriptionPath+c.address, "")
		if got := await(c.eventType).Get("callbackUrl").Str; got != c.want {
			t.Errorf("callbackUrl after %s %s = %q, want %q", c.method, c.address, got, c.want)
		}
	}
}
