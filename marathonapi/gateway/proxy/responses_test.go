package proxy

import (
	"net/http"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

var webOnly = map[core.PathID]bool{"/web": true}

func instanceTarget(t *testing.T, name string, handler http.HandlerFunc) routing.Target {
	target := httpTarget(t, name, handler)
	target.Instance = core.InstanceID(name)
	return target
}

// T-52.
func TestRequestsThatReachTheAppAreCounted(t *testing.T) {
	target := instanceTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/abort":
			panic(http.ErrAbortHandler)
		case "/hang":
			<-r.Context().Done()
		case "/error":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/missing":
			w.WriteHeader(http.StatusNotFound)
		}
	})
	f := start(t, tableOf(backendOf("web", target)), func(c *Config, _ *limits) { c.ResponseTimeout = time.Second })

	for path, status := range map[string]int{"/": 200, "/missing": 404, "/error": 503, "/abort": 502, "/hang": 504} {
		expect(t, "status of "+path, f.get("web", path).StatusCode, status)
	}

	taken := f.TakeResponses(webOnly, 1)["/web"][0]
	expect(t, "responses", taken.Cold.Plus(taken.Warm), core.Responses{Succeeded: 2, Failed: 3})
	expect(t, "apps in the next call", len(f.TakeResponses(webOnly, 1)), 0)
}

// T-52.
func TestFailedConnectionIsNotCounted(t *testing.T) {
	target := targetAt("a", unusedAddress().String())
	target.Instance = "a"
	f := start(t, tableOf(backendOf("web", target)))

	expect(t, "the request has failed", f.get("web", "/").StatusCode >= http.StatusInternalServerError, true)
	expect(t, "apps with responses", len(f.TakeResponses(webOnly, 1)), 0)
}

func TestTakenResponsesAreLimited(t *testing.T) {
	f := start(t, tableOf(backendOf("web", instanceTarget(t, "a", echo("a")), instanceTarget(t, "b", echo("b")))))

	f.tally(2, "web")
	expect(t, "apps that were not requested", len(f.TakeResponses(nil, 2)), 0)
	expect(t, "apps with discarded responses", len(f.TakeResponses(webOnly, 2)), 0)

	f.tally(2, "web")
	expect(t, "instances", len(f.TakeResponses(webOnly, 1)["/web"]), 1)
}

func TestWarmUpBeginsWhenAnInstanceComesUp(t *testing.T) {
	update := func(previous *member, instance core.InstanceID, state routing.TargetState) *member {
		m := &member{spec: &routing.Target{Instance: instance, State: state}, target: &target{}}
		m.inheritWarmUp(previous)
		return m
	}

	down := update(nil, "a", routing.Down)
	expect(t, "a target that is down is warming up", !down.warmAt.IsZero(), false)

	up := update(down, "a", routing.Up)
	up.countResponse(up.warmAt.Add(-warmUpTime), http.StatusInternalServerError)
	up.countResponse(up.warmAt, http.StatusOK)
	expect(t, "cold responses", up.cold.take(), core.Responses{Failed: 1})
	expect(t, "warm responses", up.warm.take(), core.Responses{Succeeded: 1})

	up.warmAt = up.warmAt.Add(-time.Hour)
	expect(t, "end of the warm-up after an update", update(up, "a", routing.Up).warmAt, up.warmAt)
	expect(t, "another instance at the address warms up", update(up, "b", routing.Up).warmAt.After(up.warmAt), true)
}
