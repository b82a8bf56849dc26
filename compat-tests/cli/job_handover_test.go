package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
)

// fakeChronos stores jobs as Chronos 3 does, but runs none.
type fakeChronos struct {
	url    string
	mu     sync.Mutex
	jobs   map[string]map[string]any
	broken string   // the job whose next update is applied, but answered with an error
	marked []string // the jobs that were marked as successful
}

func startChronos(t *testing.T, broken string, definitions ...string) *fakeChronos {
	c := &fakeChronos{jobs: map[string]map[string]any{}, broken: broken}
	for _, d := range definitions {
		job := map[string]any{"command": "true", "cpus": 0.01, "mem": 16, "disk": 1}
		err := json.Unmarshal([]byte(d), &job)
		if err != nil {
			t.Fatal(err)
		}
		c.jobs[fmt.Sprint(job["name"])] = job
	}
	server := httptest.NewServer(http.StripPrefix("/v1/scheduler", c))
	t.Cleanup(server.Close)
	c.url = server.URL
	return c
}

func (c *fakeChronos) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case r.Method == http.MethodPut:
		c.marked = append(c.marked, path.Base(r.URL.Path))
	case r.Method == http.MethodPost:
		var job map[string]any
		_ = json.NewDecoder(r.Body).Decode(&job)
		c.jobs[fmt.Sprint(job["name"])] = job
		if job["name"] == c.broken {
			c.broken = ""
			w.WriteHeader(http.StatusInternalServerError)
		}
	case r.URL.Path == "/jobs":
		_ = json.NewEncoder(w).Encode(slices.Collect(maps.Values(c.jobs)))
	case r.URL.Path == "/graph/csv":
		for name := range c.jobs {
			fmt.Fprintf(w, "node,%s,fresh,idle\n", name)
		}
	default:
		_ = json.NewEncoder(w).Encode(c.jobs[path.Base(r.URL.Path)])
	}
}

func (c *fakeChronos) expect(t *testing.T, field, want string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	values := map[string]any{}
	for name, job := range c.jobs {
		if value := job[field]; value != nil && value != false {
			values[name] = value
		}
	}
	if got := fmt.Sprint(values, c.marked); got != want {
		t.Errorf("Chronos has %s and the marked jobs %s, want %s", field, got, want)
	}
}

func TestHandOverChronosJobs(t *testing.T) {
	s, _ := startServerAndShell(t)
	const later = `"schedule":"R3/2099-01-01T00:00:00Z/P1D"`
	old := startChronos(t, "evening",
		`{"name":"morning",`+later+`,"successCount":8,"lastSuccess":"2024-01-02T08:00:00.000Z"}`,
		`{"name":"evening",`+later+`,"successCount":7,"lastSuccess":"2024-01-01T20:00:00.000Z"}`,
		`{"name":"child","parents":["morning","evening"],"successCount":7,"lastSuccess":"2024-01-01T20:01:00.000Z"}`,
		`{"name":"lost","schedule":"R0/2024-01-02T00:00:00.000Z/P1D"}`,
		`{"name":"off",`+later+`,"disabled":true}`)
	s.run("stadion job import --dry-run --from "+old.url, 0, `child: next run after /evening\.`, `morning: next run at 2099`,
		`lost: no next run`)
	s.run("stadion job handover --from "+old.url, 1, `2 jobs could not`, `lost: .* no result for the run for 2024-01-01T00`)
	s.run("stadion why evening", 0, `stadion job handover`)
	s.run("stadion job handover --from "+old.url+" && stadion job list | grep -c paused", 0, `took over 2 jobs`, `^1$`)
	old.expect(t, "disabled", "map[child:true evening:true lost:true morning:true off:true] []")
	s.run("stadion run evening --wait", 0)
	s.until("stadion show child -o yaml", `successCount: 8`)
	s.run("stadion run morning --wait && stadion job schedule lost R2/2020-01-01T00:00:00Z/P100Y", 0)
	for range 2 {
		s.run("stadion job handover --to "+old.url+" && stadion job list | grep -c paused", 0, `^5$`)
		old.expect(t, "disabled", "map[off:true] [morning]")
		old.expect(t, "successCount", "map[child:8 evening:8 lost:0 morning:9] [morning]")
	}
	s.run("stadion job handover --from "+old.url+" && stadion why child && stadion show lost --definition", 0, `took over 4 jobs`,
		`run of /evening\.`, `R2/2120-01-01`)
	s.run("stadion delete lost --yes --force && stadion job handover --from "+old.url, 0, `lost was skipped`, `took over 0 jobs`)
	s.run("stadion job list", 0, `!lost`)
}

func TestRejectedJobPreventsTheHandover(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	old := startChronos(t, "", `{"name":"good","schedule":"R0//P1D"}`, `{"name":"bad","schedule":"soon"}`, `{"name":"child","parents":["bad"]}`)
	for _, command := range []string{"import --dry-run", "handover"} {
		s.run("stadion job "+command+" --from "+old.url, 1, `/bad: .*soon`, `/child: .*does not exist`)
	}
	old.expect(t, "disabled", "map[] []")
}

func TestHandOverJobWhoseParentExistsOnlyInStadion(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	s.write("parent.json", `{"name":"parent","command":"true","schedule":"R/2099-01-01T00:00:00Z/P1D"}`)
	old := startChronos(t, "", `{"name":"child","parents":["parent"]}`)
	s.run("stadion deploy parent.json && stadion job handover --from "+old.url, 0, `took over 1 job`)
}

// A second Stadion server takes the role of Metronome.
func TestHandOverMetronomeJobs(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	url := harness.Dev(t, "--simulated").URL
	old := newShell(t, url)
	const run = `run: {cpus: 0.01, mem: 32, cmd: "true"}`
	old.write("jobs.yaml", "id: parent\n"+run+"\nschedules: [{id: leap, cron: 0 8/4 29 2 * 2096}]\n"+
		"---\nid: child\ndependencies: [{id: parent}]\n"+run)
	old.run("stadion deploy jobs.yaml", 0)
	s.run("stadion job handover --from "+url+" && stadion job list", 0, `took over 2 jobs`, `warning: /parent: .*8/4`, `!paused`)
	old.run("stadion job list", 0, `parent .*paused`)
	s.run("stadion job handover --to "+url+" && stadion job list | grep -c paused", 0, `^2$`)
	old.run("stadion job list", 0, `!paused`)
}

// A live Metronome 0.6 with 13 dependent jobs started 13 extra runs of the job whose schedule a handover had changed last.
func TestMetronomeWithDependenciesIsNotChanged(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/jobs", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `[{"id":"parent","run":{"cmd":"true"}},{"id":"child","run":{"cmd":"true"},"dependencies":[{"id":"parent"}]}]`)
	})
	old := httptest.NewServer(mux)
	defer old.Close()

	for _, direction := range []string{"--from ", "--to "} {
		s.run("stadion job handover "+direction+old.URL, 1, `/child has dependencies`, `stadion job import`)
	}
}

func TestHandoverNeedsChronos25(t *testing.T) {
	s, _ := startServerAndShell(t, "--simulated")
	serve := func(fields string) string {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /scheduler/jobs", func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `[{"name":"report","command":"true","epsilon":"PT60S","schedule":"soon"%s}]`, fields)
		})
		mux.HandleFunc("GET /scheduler/graph/csv", func(http.ResponseWriter, *http.Request) {})
		old := httptest.NewServer(mux)
		t.Cleanup(old.Close)
		return old.URL
	}

	s.run("stadion job handover --from "+serve(""), 1, `older than 2\.5`, `stadion job import`)

	// The job of a newer Chronos gets as far as its validation.
	s.run("stadion job handover --from "+serve(`,"taskInfoData":""`), 1, `/report: .*soon`)
}
