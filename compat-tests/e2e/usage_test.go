package e2e

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/marathonapi/types"
)

// In stadion dev, a task that uses one core and 200 MiB is reported within 20%.
func TestUsageOfProcess(t *testing.T) {
	harness.CheckUsage(t, harness.Dev(t, "--usage_interval", "2s"), nil, 2*time.Second)
}

func checkOutput(t *testing.T, name, output, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(output) {
		t.Errorf("%s = %s, want a match of %s", name, output, pattern)
	}
}

// uses returns a condition that holds if the given number of instances is measured and has the given total.
func uses(measured int, cpus, mem float64) func(types.SpecUsage) bool {
	return func(u types.SpecUsage) bool {
		return u.All.Measured == measured && math.Abs(u.All.Used.CPUs-cpus) < 1e-6 && u.All.Used.Mem == mem
	}
}

// Totals of apps and pods, partly unknown usage, the order of stadion list --watch, and an agent that fails.
func TestUsageOfSimulatedAgents(t *testing.T) {
	t.Parallel()
	ports := harness.NewPorts(t)
	faultsPort := strconv.Itoa(ports.Next(t))
	faults := harness.NewAPI(t, "http://127.0.0.1:"+faultsPort)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated", "--agents", "2", "--faults_port", faultsPort)
	p := harness.Start(t, "server", "--master", master, "--etcd_endpoints", harness.StartEtcd(t, ports).Endpoint,
		"--http_address", "127.0.0.1", "--http_port", strconv.Itoa(ports.Next(t)), "--hostname", "127.0.0.1", "--usage_interval", "100ms")
	s := &harness.Server{Process: p, API: harness.NewAPI(t, p.Ready()), Dir: t.TempDir()}
	s.Must("POST", "/v2/apps", `{"id": "/shop/web", "cmd": "web", "cpus": 0.5, "mem": 128, "instances": 2,
		"constraints": [["hostname", "UNIQUE"]]}`)
	const container = `{"name": %q, "exec": {"command": {"shell": "run"}}, "resources": {"cpus": 0.1, "mem": 16}}`
	s.Must("POST", "/v2/pods", fmt.Sprintf(`{"id": "/shop/pod", "containers": [`+container+","+container+"]}", "a", "b"))
	tasks := s.RunningTasks(t, "/shop/web", 2)
	s.AwaitUnknownUsage(t, "/shop/web", "No measurement")
	checkOutput(t, "stadion list --watch", s.Command(t, "list", "--watch", "web"),
		`(?s)unknown for 2 of 2 instances\. No measurement.*\? of 1 +\? of 256 MiB`)

	faults.Must("POST", "/set_usage?cpus=0.25&mem=100&prefix="+tasks[0].ID, nil)
	u := s.AwaitUsage(t, "/shop/web", "covers one instance", uses(1, 0.25, 100))
	if want := (types.Amount{CPUs: 0.5, Mem: 128}); u.All.Requested != want || u.All.Running != 2 || u.All.Reason == "" {
		t.Errorf("total of a partly measured app = %+v, want 2 running instances, a reason and %+v requested", u.All, want)
	}
	faults.Must("POST", "/set_usage?cpus=0.4&mem=10&prefix=shop_", nil)
	s.AwaitUsage(t, "/shop/pod", "is the total of its containers", uses(1, 0.8, 20))
	u = s.AwaitUsage(t, "/shop/web", "covers both instances", uses(2, 0.65, 110))
	if u.All.Reason != "" || u.Ready.Measured != 2 || len(u.Instances) != 2 {
		t.Fatalf("usage = %+v, want no reason and two ready instances", u)
	}
	for _, query := range []string{"id=/shop/web", "id=/shop/pod", "id=/shop", "instance=" + string(u.Instances[1].ID)} {
		harness.Await(t, time.Minute, "the charts of "+query+" have a value", func() (bool, string) {
			body := s.Must("GET", "/v2/status/charts?"+query, nil).Body
			return regexp.MustCompile(`"quantity":"memory","values":\[(null,)*\d`).Match(body), string(body)
		})
	}
	checkOutput(t, "stadion list --watch --sort cpus",
		s.Command(t, "list", "--watch", "--sort", "cpus"), `(?s)pod.*0\.8 of 0\.3.*web.*0\.65 of 1 `)
	checkOutput(t, "stadion list --watch --sort mem",
		s.Command(t, "list", "--watch", "--sort", "mem"), `(?s)web.*110 MiB of 256 MiB.*pod`)
	checkOutput(t, "the row of the group", string(s.Must("GET", "/v2/status/apps?embed=usage", nil).Body),
		`"id":"/shop",.*?"usage":\{"running":3,"measured":3,"used":\{"cpus":1.45,"mem":130\}`)
	for _, path := range []string{"/v2/status/apps", "/v2/status/instances", "/v2/apps?embed=usage&embed=apps.tasks"} {
		if body := string(s.Must("GET", path, nil).Body); strings.Contains(body, `"usage"`) {
			t.Errorf("GET %s = %s, want no usage", path, body)
		}
	}
	s.Must("GET", "/v2/usage/shop", nil, 404)

	faults.Must("POST", "/stop_agent?host="+u.Instances[0].Host, nil)
	awaitResponse(t, s, "/metrics", `usage.failures.counter":\{"count":([3-9]|\d\d)`)
	if n := strings.Count(s.Stderr(), "cannot measure resource usage"); n != 1 {
		t.Errorf("the log has %d messages about failed queries, want 1", n)
	}
}

// Collection can be disabled, and an interval that is too short is rejected.
func TestUsageInterval(t *testing.T) {
	t.Parallel()
	s := harness.Dev(t, "--usage_interval", "0")
	s.Must("POST", "/v2/apps", `{"id": "/web", "cmd": "sleep 1000", "cpus": 0.1, "mem": 16}`)
	s.AwaitUnknownUsage(t, "/web", "--usage_interval 0")

	p := harness.Start(t, "server", "--master", "127.0.0.1:1", "--etcd_endpoints", "127.0.0.1:1", "--usage_interval", "15ms")
	if code := p.AwaitExit(time.Minute); code == 0 || !strings.Contains(p.Stderr(), "100ms to 1m") {
		t.Errorf("--usage_interval 15ms: exit code %d with %s, want an error that names the range", code, p.Stderr())
	}
}
