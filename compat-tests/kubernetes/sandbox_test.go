package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/marathonapi/client"
)

// U-20, U-21 and U-25 on Kubernetes, which is the default engine of stadion dev when it has a cluster.
func TestSandbox(t *testing.T) {
	s := dev(t)
	s.Must("POST", "/v2/apps", object{"id": "/a", "cpus": 0.25, "mem": 64, "cmd": harness.SandboxScript})
	task := s.RunningTasks(t, "/a", 1)[0]
	list, err := s.Client().Agents(t.Context(), client.AgentQuery{Search: "engine:kubernetes kubernetes.io/os:linux"})
	if a := list.Agents; err != nil || len(a) != 1 || a[0].Instances != 1 || a[0].Total.CPUs != 16 ||
		a[0].Used.CPUs < 0.25 {
		t.Errorf("agents = %+v, %v; want one with 1 instance and 16 CPUs, at least 0.25 of them used", list, err)
	}
	logSince := func(offset time.Duration) string {
		since := core.NewTimestamp(time.Now().Add(offset))
		return harness.ReadAll(s.Client().Logs(t.Context(), task, client.LogOptions{Since: since}))
	}
	harness.Await(t, quietLimit, "the lines of the last hour", func() (bool, string) {
		return strings.Contains(logSince(-time.Hour), "this is line 1\n"), ""
	})
	if log := logSince(time.Hour); log != "" {
		t.Errorf("the log since a future time is %.200q, want it empty", log)
	}
	harness.CheckSandbox(t, s.Client(), task)
	harness.CheckPodSandbox(t, s.API)

	kubectl(t, "cordon", "node1")
	defer kubectl(t, "uncordon", "node1")
	harness.Await(t, quietLimit, "a drain by others is shown", func() (bool, string) {
		a, err := s.Client().Agent(t.Context(), "node1")
		return a.Drain != nil && a.Drain.External, fmt.Sprint(a, err)
	})
	if _, err := s.Client().EndDrain(t.Context(), "node1", false); !strings.Contains(fmt.Sprint(err), "stopped there") {
		t.Errorf("ending it: %v", err)
	}
}

// pausingWriter counts bytes. It pauses before each mebibyte for longer than the interval of Kubernetes's pings.
type pausingWriter struct{ bytes, pauses int }

func (w *pausingWriter) Write(data []byte) (int, error) {
	if w.bytes>>20 >= w.pauses {
		w.pauses++
		time.Sleep(6 * time.Second)
	}
	w.bytes += len(data)
	return len(data), nil
}

// The command exits long before the reader has received its output, as with a database dump over a slow link.
func TestExecDeliversOutputToPausingReader_Slow(t *testing.T) {
	s := dev(t)
	s.Must("POST", "/v2/apps", object{"id": "/db", "cpus": 0.25, "mem": 64, "cmd": "exec sleep 1000"})
	task := s.RunningTasks(t, "/db", 1)[0]

	const size = 16 << 20
	var output pausingWriter
	code, err := s.Client().Exec(t.Context(), task, core.Process{
		Command: []string{"head", "-c", fmt.Sprint(size), "/dev/zero"},
		Stdout:  &output,
	})
	if code != 0 || err != nil || output.bytes != size {
		t.Errorf("Exec() = %d, %v with %d of %d bytes", code, err, output.bytes, size)
	}
}
