package harness

import (
	"os"
	"os/exec"
	"testing"
)

// Need returns the reason to skip a test whose tool is not installed, or "" if isInstalled reports that it is. In CI a
// missing tool fails the test. Tests never install anything; .ci/setup does.
func Need(t testing.TB, tool string, isInstalled func() bool) string {
	t.Helper()
	if isInstalled() {
		return ""
	}
	why := tool + " is not installed; run .ci/setup"
	if os.Getenv("CI") == "true" {
		t.Error(why)
	}
	return why
}

// Program is like Need for a program in the PATH.
func Program(t testing.TB, name string) string {
	t.Helper()
	return Need(t, name, func() bool { _, err := exec.LookPath(name); return err == nil })
}

// RequireProgram skips the test if a program is not in the PATH. In CI it fails the test instead.
func RequireProgram(t testing.TB, name string) {
	t.Helper()
	if why := Program(t, name); why != "" {
		t.Skip(why)
	}
}
