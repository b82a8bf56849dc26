package harness

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const (
	usageTimeout   = 4 * time.Minute
	usageTolerance = 0.2
	busyTaskMiB    = 200
)

// AwaitUsage waits until the usage of an app or pod satisfies a condition. It returns the usage.
func (a *API) AwaitUsage(t testing.TB, id core.PathID, description string, done func(types.SpecUsage) bool) (u types.SpecUsage) {
	t.Helper()
	Await(t, usageTimeout, fmt.Sprintf("the usage of %s %s", id, description), func() (bool, string) {
		var err error
		u, err = a.client.Usage(t.Context(), id, client.UsageQuery{})
		return err == nil && done(u), fmt.Sprintf("%+v, used %+v, error %v", u, u.All.Used, err)
	})
	return u
}

// AwaitUnknownUsage waits until the usage of an app or pod is unknown for a reason that contains the given string.
func (a *API) AwaitUnknownUsage(t testing.TB, id core.PathID, reason string) {
	t.Helper()
	a.AwaitUsage(t, id, "is unknown with the reason "+reason, func(u types.SpecUsage) bool {
		return u.All.Used == nil && strings.Contains(u.All.Reason, reason)
	})
}

// Command runs a command of the command line against the server and returns its output.
func (s *Server) Command(t testing.TB, args ...string) string {
	t.Helper()
	cmd := exec.Command(Binary(t), args...)
	cmd.Env = append(os.Environ(), "STADION_URL="+s.URL, "HOME="+s.Dir, "XDG_CONFIG_HOME="+s.Dir)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("stadion %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// CheckUsage deploys an app that uses one core and 200 MiB, and checks that the API, the command line and the web UI
// report this within 20%. A loaded machine gives the task less than a core, so the expected CPU usage is the rate that
// the kernel reports for the process during the last window. container may be nil.
func CheckUsage(t *testing.T, s *Server, container any, window time.Duration) {
	t.Helper()
	marker := strconv.Itoa(1_000_000_000 + os.Getpid()) // distinguishes the process from those of other test runs
	s.Must("POST", "/v2/apps", map[string]any{"id": "/busy", "cpus": 1, "mem": 300, "container": container,
		"cmd": fmt.Sprintf("exec /bin/dd if=/dev/zero of=/dev/null bs=%dM count=%s", busyTaskMiB, marker)})
	task := s.RunningTasks(t, "/busy", 1)[0]
	kernel := cpuMeter{pid: awaitBusyProcess(t, marker), window: window}
	getPage := func(path string) string { return string(s.Must("GET", path, nil).Body) }
	const cells = `([\d.]+) of 1 +(\d+) MiB of 300 MiB`
	const charts = `(?s)>([\d.]+)</strong> of 1<.*?<svg.*?>(\d+)\x{a0}MiB</strong> of 300\x{a0}MiB<` // pages use no-break spaces
	views := []struct {
		name, pattern string // the pattern captures cores and MiB
		read          func() string
	}{
		{"the API", `"used":\{"cpus":([\d.]+),"mem":([\d.]+)`, func() string { return getPage("/v2/usage/busy") }},
		{"stadion list --watch", cells, func() string { return s.Command(t, "list", "--watch", "busy") }},
		{"stadion show", cells, func() string { return s.Command(t, "show", "/busy") }},
		{"the app page", charts, func() string { return getPage("/ui/apps/busy") }},
		{"the instance page", charts, func() string { return getPage("/ui/instances/" + task.ID) }},
	}
	for _, view := range views {
		Await(t, usageTimeout, view.name+" reports the usage within 20%", func() (bool, string) {
			wantCPUs, output := kernel.rate(t), view.read()
			match := regexp.MustCompile(view.pattern).FindStringSubmatch(output)
			if match == nil {
				return false, output
			}
			seen := fmt.Sprintf("%s cores and %s MiB, want %.2f and %d", match[1], match[2], wantCPUs, busyTaskMiB)
			ok := isWithinTolerance(match[1], wantCPUs) && isWithinTolerance(match[2], busyTaskMiB)
			if ok {
				t.Logf("%s reports %s", view.name, seen)
			}
			return ok, seen
		})
	}
	s.Must("DELETE", "/v2/apps/busy?force=true", nil)
}

func isWithinTolerance(reported string, want float64) bool {
	got, err := strconv.ParseFloat(reported, 64)
	return err == nil && want > 0 && math.Abs(got-want) <= usageTolerance*want
}

// awaitBusyProcess returns the PID of the dd process whose arguments contain marker.
func awaitBusyProcess(t *testing.T, marker string) (pid string) {
	t.Helper()
	Await(t, usageTimeout, "a process has the argument "+marker, func() (bool, string) {
		files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
		for _, file := range files {
			args, _ := os.ReadFile(file)
			if strings.HasPrefix(string(args), "/bin/dd\x00") && strings.Contains(string(args), marker) {
				pid = filepath.Base(filepath.Dir(file))
			}
		}
		return pid != "", "no such process"
	})
	return pid
}

// cpuMeter computes the CPU usage of a single-threaded process from the kernel's accounting.
type cpuMeter struct {
	pid     string
	window  time.Duration
	samples []cpuSample // the first one is the newest that is older than the window
}

type cpuSample struct {
	at      time.Time
	seconds float64
}

// rate takes a sample and returns the cores used during the last window. It returns 0 until a window has passed.
func (m *cpuMeter) rate(t *testing.T) float64 {
	t.Helper()
	stat, err := os.ReadFile("/proc/" + m.pid + "/stat")
	if err != nil {
		t.Fatalf("the task's process has exited: %v", err)
	}
	fields := strings.Fields(string(stat)) // the name of the process contains no spaces
	user, _ := strconv.ParseFloat(fields[13], 64)
	system, _ := strconv.ParseFloat(fields[14], 64)
	last := cpuSample{time.Now(), (user + system) / 100}
	m.samples = append(m.samples, last)
	for len(m.samples) > 1 && last.at.Sub(m.samples[1].at) >= m.window {
		m.samples = m.samples[1:]
	}
	if elapsed := last.at.Sub(m.samples[0].at); elapsed >= m.window {
		return (last.seconds - m.samples[0].seconds) / elapsed.Seconds()
	}
	return 0
}
