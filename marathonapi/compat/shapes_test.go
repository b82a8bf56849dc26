package compat

import (
	"fmt"
	"testing"

	"stadion/core"
)

// The expected values are those of /pod-db-suspended in compat-tests/recorded/takeover.
func TestStoppedPodInstanceWithVolume(t *testing.T) {
	const format = `{"status":%q,"containers":[{"status":%q}],"localVolumes":[{"containerPath":"v"}]}`
	terminal, pending := fmt.Sprintf(format, "TERMINAL", "TASK_KILLED"), fmt.Sprintf(format, "PENDING", "TASK_STAGING")

	for version, want := range map[core.CompatVersion]string{core.Compat1_6: pending, core.Compat1_7: pending, core.Compat1_8: terminal} {
		instance := parseObject(terminal)
		(&Translator{Version: version}).podInstance(&instance)
		if got := instance.String(); got != want {
			t.Errorf("version %s: got %s, want %s", version, got, want)
		}
	}
}
