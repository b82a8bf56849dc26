package jobs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/marathonapi/types"
)

func TestMain(m *testing.M) { harness.Main(m) }

const patience = 3 * time.Minute

type object = map[string]any

func run(cmd string) object { return object{"cpus": 0.01, "mem": 32, "disk": 0, "cmd": cmd} }

// awaitJob polls a job until wanted returns true.
func awaitJob(t *testing.T, api *harness.API, key string, wanted func(*types.JobDetail) bool) (d types.JobDetail) {
	t.Helper()
	harness.Await(t, patience, key+" is as wanted", func() (bool, string) {
		d = types.JobDetail{}
		res, err := api.Try("GET", "/v2/jobs/"+key+"?limit=1000", nil)
		return err == nil && res.Status == http.StatusOK && json.Unmarshal(res.Body, &d) == nil && wanted(&d),
			fmt.Sprintf("%v %.2000s", err, res.Body)
	})
	return d
}

func hasFinished(d *types.JobDetail) bool { return d.LastResult != "" }

// TestOwnPorts checks the Metronome and Chronos APIs on their own ports, including events, the log of a finished run,
// metrics and the audit log.
func TestOwnPorts(t *testing.T) {
	t.Parallel()
	ports, audit := harness.NewPorts(t), filepath.Join(t.TempDir(), "audit")
	first, second := strconv.Itoa(ports.Next(t)), strconv.Itoa(ports.Next(t))
	s := harness.Dev(t, "--metronome_port", first, "--chronos_port", second, "--audit_log_file", audit)
	metronome, chronos := harness.NewAPI(t, "http://127.0.0.1:"+first), harness.NewAPI(t, "http://127.0.0.1:"+second)
	events := s.OpenEvents("?event_type=job_run_failed", nil)
	metronome.Must("POST", "/v1/jobs", object{"id": "a", "run": run("echo said by $STADION_JOB_ID; exit 3")})
	metronome.Must("POST", "/v1/jobs/a/runs", nil)
	res := chronos.Must("POST", "/scheduler/iso8601", `{"name":"B_1","command":"test $DB_PASSWORD",
		"environmentVariables":[{"name":"DB_PASSWORD","value":"hunter2"}]}`)
	const cors = "Access-Control-Allow-Origin"
	if res.Header.Get(cors) != "*" || s.Must("GET", "/scheduler/leader", nil).Header.Get(cors) != "" {
		t.Error("want the CORS header on the Chronos port only")
	}
	failed, _ := events.Next(patience, "the run fails", func(e harness.Event) bool { return e.Data["jobId"] == "a" })
	awaitJob(t, s.API, "chronos/B_1", func(d *types.JobDetail) bool { return d.Successes == 1 })
	for path, part := range map[string]string{
		fmt.Sprint("/v2/tasks/", failed.Data["taskId"], "/logs"): "said by a",
		"/v1/metrics": `"metronome.jobs.failed.counter":{"count":1}`} {
		harness.Await(t, patience, path+" has "+part, func() (bool, string) {
			body := string(s.Must("GET", path, nil).Body)
			return strings.Contains(body, part), body
		})
	}
	s.Stop()
	text, err := os.ReadFile(audit)
	if err != nil || !strings.Contains(string(text), `"/b-1"`) || strings.Contains(string(text), "hunter2") {
		t.Errorf("audit log: %v %s", err, text)
	}
}

// TestOutputsNeedNoPassword checks that a task can submit outputs with only its token, and that the next step receives
// them.
func TestOutputsNeedNoPassword(t *testing.T) {
	t.Parallel()
	harness.RequireProgram(t, "curl")
	s := harness.Dev(t, "--http_credentials", "me:pw")
	api := harness.NewAPI(t, strings.Replace(s.URL, "//", "//me:pw@", 1))
	api.Must("POST", "/v1/workflows", object{"id": "w", "steps": []object{
		{"id": "a", "run": run(`curl -fsS --noproxy '*' -X PUT -d '{"n":7}' "$STADION_OUTPUT_URL"`)},
		{"id": "b", "after": []string{"a"}, "run": run(`test "$OUTPUT_a_n" = 7`)}}})
	s.Must("POST", "/v1/workflows/w/runs", nil, http.StatusUnauthorized)
	api.Must("POST", "/v1/workflows/w/runs", nil)
	if d := awaitJob(t, api, "workflow/w", hasFinished); d.LastResult != core.StateSucceeded {
		t.Errorf("workflow finished with %v, want success", d.LastMessage)
	}
}

func TestFailedWorkflowReportsReason(t *testing.T) {
	t.Parallel()
	s := harness.Dev(t)
	s.Must("POST", "/v1/workflows", object{"id": "w", "steps": []object{{"id": "a", "run": run("exit 3")}}})
	s.Must("POST", "/v1/workflows/w/runs", nil)
	if d := awaitJob(t, s.API, "workflow/w", hasFinished); !strings.Contains(d.LastMessage, "exited with status 3") {
		t.Errorf("last message = %v, want \"exited with status 3\"", d.LastMessage)
	}
}
