package cli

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

	"stadion/core"
	"stadion/marathonapi/types"
)

// fakeSchedulers serves a Chronos 3 with the idle job "a", and a Stadion without jobs.
type fakeSchedulers struct {
	mu       sync.Mutex
	writes   []string // the requests that change either scheduler, in order
	disabled bool     // in Chronos
	stored   *types.JobDetail
}

func (f *fakeSchedulers) definition() string {
	return fmt.Sprintf(`{"name":"a","command":"true","schedule":"R/2100-01-01T00:00:00Z/P1D","disabled":%t}`, f.disabled)
}

func (f *fakeSchedulers) serveChronos(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()

	switch strings.TrimPrefix(r.URL.Path, "/v1/scheduler") {
	case "/jobs":
		fmt.Fprintf(w, "[%s]", f.definition())
	case "/job/a":
		fmt.Fprint(w, f.definition())
	case "/graph/csv":
		fmt.Fprintln(w, "node,a,fresh,idle")
	case "/iso8601":
		var job struct{ Disabled bool }
		_ = json.NewDecoder(r.Body).Decode(&job)
		f.disabled = job.Disabled
		f.writes = append(f.writes, fmt.Sprint("chronos disabled=", f.disabled))
	default:
		http.NotFound(w, r)
	}
}

func (f *fakeSchedulers) serveStadion(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()

	action := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
	switch {
	case r.Method == http.MethodGet && f.stored == nil:
		http.NotFound(w, r)
		return
	case r.URL.Path == "/v2/jobs":
		fmt.Fprint(w, `{"total":1,"jobs":[{"id":"/a","name":"a","dialect":"chronos"}]}`)
		return
	case r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, "/v2/"):
		_ = json.NewEncoder(w).Encode(f.stored)
		return
	case r.Method == http.MethodGet:
		fmt.Fprint(w, f.definition())
		return
	case r.FormValue("dryRun") == "true":
		action = "dry run"
	case action == "progress":
		f.stored.Progress = types.JobProgress{}
		_ = json.NewDecoder(r.Body).Decode(&f.stored.Progress)
		action = "stage " + string(f.stored.Progress.Stage)
	case action == "resume":
		f.stored.Progress.Stage = ""
	case action == "iso8601" && f.stored == nil:
		f.stored = &types.JobDetail{}
	}
	f.writes = append(f.writes, action)
	fmt.Fprint(w, "{}")
}

// A job is suspended in one scheduler before the other one enables it, and its stage is stored before each step.
func TestJobMovesToStadionAndBack(t *testing.T) {
	f := &fakeSchedulers{}
	chronos := httptest.NewServer(http.HandlerFunc(f.serveChronos))
	t.Cleanup(chronos.Close)
	startFakeServer(t, fmt.Sprintf(`{"name":"prod","now":%q}`, core.NewTimestamp(time.Now())), f.serveStadion)

	copied, heldOld, heldNew := "stage "+string(core.StageCopied), "stage "+string(core.StageHeldOld), "stage "+string(core.StageHeldNew)
	for _, step := range []struct {
		command, output string
		writes          []string
	}{
		{"import --dry-run --from", "prod: 1 job would be imported in a paused state, 0 skipped.", []string{"dry run"}},
		{"import --from", "prod: 1 job imported in a paused state, 0 skipped.", []string{"iso8601", "history", copied}},
		{"import --from", "prod: 0 jobs imported in a paused state, 1 skipped.", nil},
		{"handover --from", "prod: took over 1 job.",
			[]string{"iso8601", "history", copied, heldOld, "chronos disabled=true", "iso8601", "history", heldNew, "resume"}},
		{"handover --to", "prod: returned 1 job to the old scheduler.",
			[]string{"chronos disabled=true", heldNew, "pause", "chronos disabled=true", heldOld, "chronos disabled=false", copied}},
	} {
		expectOutput(t, "", "job "+step.command+" "+chronos.URL, 0, step.output)

		f.mu.Lock()
		if !slices.Equal(f.writes, step.writes) {
			t.Errorf("job %s sent %q, want %q", step.command, f.writes, step.writes)
		}
		f.writes = nil
		f.mu.Unlock()
	}
}
