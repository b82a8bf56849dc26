package harness

import (
	"os/exec"
	"testing"
)

// A process is always attributed to its task, even during an exec.
func TestProcessesSeesExec(t *testing.T) {
	dir := t.TempDir()
	restless := exec.Command("/bin/sh", "-c", `exec /bin/sh -c "$AGAIN"`)
	restless.Dir = t.TempDir()
	restless.Env = []string{`AGAIN=exec /bin/sh -c "$AGAIN"`, "MESOS_TASK_ID=restless",
		"MESOS_SANDBOX=" + dir + "/sandbox"}
	if err := restless.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = restless.Process.Kill()
		_ = restless.Wait()
	}()
	for range 100 {
		if pids := TaskPids(t, dir)["restless"]; len(pids) != 1 || pids[0] != restless.Process.Pid {
			t.Fatalf("processes %v, want %d", pids, restless.Process.Pid)
		}
	}
}
