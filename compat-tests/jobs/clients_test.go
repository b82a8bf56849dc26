package jobs

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// In these tests, a real client manages jobs through a standby. The leader is killed while a run is active.

// jobClient runs a program of ".ci/setup slow" beside a cluster of two servers.
type jobClient struct {
	t               *testing.T
	dir             string
	command, env    []string
	leader, standby *harness.Node
}

func newJobClient(t *testing.T, program string) *jobClient {
	t.Parallel()
	cache, _ := os.UserCacheDir()
	program = filepath.Join(cache, "stadion/job-clients/bin", program)
	harness.RequireProgram(t, program)

	c := &jobClient{t: t, dir: t.TempDir(), command: []string{program}}
	cluster := harness.StartCluster(t, harness.ClusterOptions{Servers: 2})
	harness.Await(t, patience, "a leader is elected", func() (bool, string) {
		c.leader = cluster.FindLeader()
		return c.leader != nil, "no leader"
	})

	for _, node := range cluster.Nodes {
		if node != c.leader {
			c.standby = node
		}
	}
	return c
}

func (c *jobClient) try(pattern string, args ...string) (isMatch bool, output string, err error) {
	cmd := exec.CommandContext(c.t.Context(), c.command[0], append(c.command[1:], args...)...)
	cmd.Env = append([]string{"HOME=" + c.dir, "PYTHONWARNINGS=ignore"}, c.env...)
	out, err := cmd.CombinedOutput()
	return regexp.MustCompile(pattern).Match(out), string(out), err
}

// expect checks that the client succeeds, and that its output matches a pattern.
func (c *jobClient) expect(pattern string, args ...string) {
	c.t.Helper()
	if isMatch, output, err := c.try(pattern, args...); !isMatch || err != nil {
		c.t.Fatalf("%q = %v, want success and a match for %q:\n%s", args, err, pattern, output)
	}
}

func (c *jobClient) expectError(pattern string, args ...string) {
	c.t.Helper()
	if isMatch, output, err := c.try(pattern, args...); !isMatch || err == nil {
		c.t.Fatalf("%q = %v, want a failure and a match for %q:\n%s", args, err, pattern, output)
	}
}

func (c *jobClient) await(pattern string, args ...string) {
	c.t.Helper()
	harness.Await(c.t, patience, strings.Join(args, " ")+" matches "+pattern, func() (bool, string) {
		isMatch, output, err := c.try(pattern, args...)
		return isMatch && err == nil, output
	})
}

// writeJSON returns the path of a new file with a value.
func (c *jobClient) writeJSON(value object) string {
	path := filepath.Join(c.t.TempDir(), "file.json")
	data, _ := json.Marshal(value) // The tests pass only literals.
	if err := os.WriteFile(path, data, 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

// heldCommand returns a command that runs until failOver is called. It fails if it runs twice.
func (c *jobClient) heldCommand() string {
	return "cd " + c.dir + " && mkdir started && until [ -e released ]; do sleep 0.2; done"
}

// failOver kills the leader, and lets the held command finish before there is another.
func (c *jobClient) failOver() {
	c.leader.Process().Kill()
	harness.Run(c.t, c.dir, "touch", "released")
}

func TestDCOSCommandLine_Slow(t *testing.T) {
	c := newJobClient(t, "dcos")
	c.command = append(c.command, "job")
	c.env = []string{"DCOS_URL=" + c.standby.URL, "DCOS_JOB_URL=" + c.standby.URL, "DCOS_METRONOME_URL=" + c.standby.URL}
	const id = "shop.report"
	c.await(`\[\]`, "list", "--json")

	schedule := object{"id": "leap", "cron": "0 3 29 2 *", "enabled": false}
	c.expect("", "add", c.writeJSON(object{"id": id, "run": run(c.heldCommand()), "schedules": []object{schedule}}))
	c.expectError("Changes blocked", "add", c.writeJSON(object{"id": id, "run": run("true")})) // its message for any 409
	schedule["cron"] = "30 4 29 2 *"
	c.expect("", "schedule", "update", id, c.writeJSON(schedule))

	c.expect("Run ID", "run", id)
	c.await("TASK_RUNNING", "show", "runs", id, "--json")
	c.expect(id+" +Running", "list")
	c.failOver()
	c.await(`Successful runs: 1\b`, "history", id)
	c.expect(`leap +30 4 29 2`, "schedule", "show", id)

	c.expect("", "update", c.writeJSON(object{"id": id, "run": run("sleep 1000")}))
	c.expect("sleep 1000", "show", id)
	c.expect("Run ID", "run", id)
	c.expect("killed", "kill", id, "--all")
	c.await(`Failure runs: 1\b`, "history", id, "--failures")

	c.expect("", "schedule", "remove", id, "leap")
	c.expect("Run ID", "run", id)
	c.expect("", "remove", id, "--stop-current-job-runs")
	c.expectError("Job not found", "show", id)
}

// callChronos calls a method of chronos-python. Its arguments are a server, the API's version, the method, and a name or a JSON file.
const callChronos = `
import chronos, json, sys
server, version, method, *args = sys.argv[1:]
client = chronos.connect(server, scheduler_api_version=version or None)
print(json.dumps(getattr(client, method)(*[json.load(open(a)) if a.endswith(".json") else a for a in args])))
`

func TestChronosPython_Slow(t *testing.T) {
	t.Parallel()
	t.Run("chronos2", func(t *testing.T) { testChronosPython(t, "") })
	t.Run("chronos3", func(t *testing.T) { testChronosPython(t, "v1") })
}

func testChronosPython(t *testing.T, version string) {
	c := newJobClient(t, "python")
	c.command = append(c.command, "-c", callChronos, strings.TrimPrefix(c.standby.URL, "http://"), version)
	define := func(name, command, field string, value any) string {
		return c.writeJSON(object{"name": name, "command": command, "owner": "", "disabled": false, "async": false, field: value})
	}
	const later = "R/2099-01-01T00:00:00Z/P1D"
	c.await(`\[\]`, "list")

	c.expect("", "add", define("daily_export", c.heldCommand(), "schedule", later))
	c.expect("", "add", define("report", "true", "parents", []string{"daily_export"}))
	c.expectError("ChronosAPIError", "add", define("bad", "true", "schedule", "soon"))

	c.expect("", "run", "daily_export")
	c.await(`daily_export,fresh,(1 )?running`, "scheduler_graph")
	c.failOver()
	c.await(`"successCount": 1\b`, "search", "report")
	c.expect(`"count": 1\b`, "job_stat", "daily_export")
	c.expect(`"daily_export"`, "scheduler_stat_99th")
	c.expect(`"gauges"`, "metrics")

	c.expect("", "update", define("daily_export", "sleep 1000", "schedule", later))
	c.expect("", "run", "daily_export")
	c.await(`daily_export,\w+,(1 )?running`, "scheduler_graph")
	c.expect("", "delete_tasks", "daily_export")
	c.await(`daily_export,\w+,idle`, "scheduler_graph")

	c.expect("", "delete", "report")
	c.expect("", "delete", "daily_export")
	c.expect(`^\[\]`, "list")
}
