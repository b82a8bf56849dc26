package harness

import (
	"os"
	"path/filepath"
	"testing"
)

// errorRecorder records errors instead of failing the test.
type errorRecorder struct {
	testing.TB
	errors int
}

func (r *errorRecorder) Errorf(string, ...any) { r.errors++ }

func TestAbortOfMesosFailsTheTest(t *testing.T) {
	for script, want := range map[string]int{
		"kill -ABRT $$": 1,
		"exit 1":        1,
		"echo '*** Check failure stack trace: ***' >&2; kill -KILL $$": 1,
		"kill -KILL $$": 0,
		"exit 0":        0,
	} {
		recorder := &errorRecorder{}
		t.Run(script, func(t *testing.T) {
			dir := t.TempDir()
			NoError(t, os.Symlink("/bin/sh", filepath.Join(dir, "mesos-agent")))
			t.Setenv(MesosVariable, dir)
			recorder.TB = t
			m := &installedMesos{t: recorder}
			m.startProgram("mesos-agent", []string{"-c", "ulimit -c 0; " + script}).Wait()
		})
		if recorder.errors != want {
			t.Errorf("%s: %d errors, want %d", script, recorder.errors, want)
		}
	}
}
