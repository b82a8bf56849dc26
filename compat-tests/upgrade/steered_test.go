package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// awaitStallReason waits until a deployment reports the given reason for being stalled.
func (w *world) awaitStallReason(id, what string) {
	w.Helper()
	harness.Await(w, deployLimit, "the deployment waits for "+what, func() (bool, string) {
		var list []struct {
			ID    string
			Stall *struct{ WaitingFor string }
		}
		w.Get("/v2/deployments?embed=stall", &list)
		for _, d := range list {
			if d.ID == id && d.Stall != nil {
				return d.Stall.WaitingFor == what, fmt.Sprintf("%+v", *d.Stall)
			}
		}
		return false, fmt.Sprintf("%+v; %s", list, w.counts())
	})
}

// responses returns the sorted words with which the service's healthy tasks respond.
func (w *world) responses() (out []string) {
	w.Helper()
	for _, t := range w.app().App.Tasks {
		res, err := harness.NewAPI(w, fmt.Sprintf("http://%s:%d", t.Host, t.Ports[0])).Try("GET", "/", nil)
		if err == nil && len(t.HealthCheckResults) == 1 && t.HealthCheckResults[0].Alive {
			word, _, _ := strings.Cut(string(res.Body), " ")
			out = append(out, word)
		}
	}
	slices.Sort(out)
	return out
}

// TestCanary checks that a single canary waits for an operator, even across a SIGKILL of the server. The deployment
// continues when it is promoted. No request may fail.
func TestCanary(t *testing.T) {
	t.Parallel()
	const n = 2
	w := newWorld(t)
	w.put(w.web("first", n, wide), "")
	w.awaitIdle()
	w.awaitHealthy(n)
	load := w.load(false)
	id := w.put(w.web("second", n, object{"labels": object{"STADION_CANARY": "1"},
		"upgradeStrategy": wide["upgradeStrategy"]}), "")
	w.awaitStallReason(id, "promotion")
	awaitCanary := func() {
		want := []string{"first", "first", "second"}
		harness.Await(t, deployLimit, fmt.Sprint("the healthy tasks to respond with ", want), func() (bool, string) {
			got := w.responses()
			return slices.Equal(got, want) && len(w.app().App.Tasks) == len(want), fmt.Sprint(got)
		})
	}
	awaitCanary()
	load.Verify(t, "first", "second")
	w.crash()
	w.awaitStallReason(id, "promotion")
	awaitCanary()
	load = w.load(false)
	w.Must("POST", "/v2/deployments/"+id+"/promote", nil, 200)
	w.awaitIdle()
	w.awaitHealthy(n)
	w.expectResponses("second")
	load.Verify(t, "second")
}

// TestAutomaticRollback tests the automatic rollbacks that labels request, with real failures and a real clock. The old version
// keeps serving clients and has all its instances again at the end.
func TestAutomaticRollback(t *testing.T) {
	const n = 2
	for name, c := range map[string]struct{ policy, cmd string }{
		// This version has no check, so it briefly looks fine while it is running. No old instance may be stopped
		// because of that (R7).
		"failures, without any check": {"failures=6", "sleep 0.05; exit 7"},
		"deadline":                    {"failures=0 timeout=3s", "sleep 1000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.put(w.web("first", n, wide), "")
			w.awaitIdle()
			before := w.awaitHealthy(n)
			load := w.load(false)
			bad := w.web("bad", n, object{"labels": object{"STADION_ROLLBACK": c.policy},
				"upgradeStrategy": object{"minimumHealthCapacity": 1, "maximumOverCapacity": 1}})
			bad["cmd"] = c.cmd
			if name != "deadline" {
				bad["healthChecks"] = []any{}
			}
			id := w.put(bad, "")
			w.removeFailedRelease(id)
			w.awaitIdle()
			after := w.awaitHealthy(n)
			for _, old := range before {
				if !slices.Contains(after, old) {
					t.Errorf("old task %s was killed for a version that never became healthy", old)
				}
			}
			w.expectResponses("first")
			load.Verify(t, "first")
		})
	}
}

// removeFailedRelease waits until a deployment is listed as failed, and cancels it as a polling client would.
func (w *world) removeFailedRelease(id string) {
	w.Helper()
	type entry struct{ ID, Failure string }
	harness.Await(w, deployLimit, "the release is listed as failed", func() (bool, string) {
		var list []entry
		w.Get("/v2/deployments?embed=stall", &list)
		return slices.ContainsFunc(list, func(d entry) bool { return d.ID == id && d.Failure != "" }), fmt.Sprint(list)
	})
	w.Must("DELETE", "/v2/deployments/"+id, nil, 200)
}
