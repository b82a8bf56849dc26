package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestCommandsOnManyJobsSendFewRequests(t *testing.T) {
	const jobCount, maxRequests = 200, 25

	var all []types.JobContent
	for n := range jobCount {
		name := fmt.Sprint("shop.job", n)
		all = append(all, types.JobContent{
			JobSummary: types.JobSummary{ID: fmt.Sprint("/shop/job", n), Dialect: core.Metronome, Name: name, Active: 1},
			Definition: fmt.Appendf(nil, `{"id":%q,"run":{"cmd":"report"}}`, name),
			ActiveRuns: []types.Run{{RunSummary: types.RunSummary{ID: "run", State: core.StateWaiting}}},
		})
	}

	var requests atomic.Int64
	startFakeServer(t, `{}`, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)

		var response any
		switch r.URL.Path {
		case "/v2/status/apps/shop":
			response = map[string]any{"id": "/shop", "kind": types.KindGroup}
		case "/v2/jobs", types.JobContentsPath:
			response = types.JobContents{Total: jobCount, Jobs: all}
		case types.PauseJobsPath, types.ResumeJobsPath:
			var selection types.JobSelection
			if err := json.NewDecoder(r.Body).Decode(&selection); err != nil || len(selection.Jobs) > types.MaxSelectedJobs {
				t.Errorf("the request has %d jobs and the error %v", len(selection.Jobs), err)
			}

			var paused types.PausedJobs
			for _, key := range selection.Jobs {
				paused.Jobs = append(paused.Jobs, types.PausedJob{JobSummary: types.JobSummary{ID: string(key.ID())}})
			}
			response = paused
		default:
			http.NotFound(w, r)
			return
		}
		_ = json.NewEncoder(w).Encode(response) // The command reports a broken response.
	})

	for line, want := range map[string]string{
		"job pause /shop":         "/shop/job199 is paused",
		"job resume /shop":        "/shop/job199 is resumed",
		"job queue":               "/shop/job199",
		"show /shop --definition": "/shop/job199",
	} {
		requests.Store(0)
		expectOutput(t, "", line, 0, want)
		if n := requests.Load(); n > maxRequests {
			t.Errorf("stadion %s sent %d requests, want at most %d", line, n, maxRequests)
		}
	}
}
