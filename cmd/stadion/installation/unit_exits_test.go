package installation

import (
	"os"
	"path/filepath"
	"testing"
)

// A unit may exit while systemctl is running. Its own record explains more than the result in systemd.
func TestExitReasonPrefersRecord(t *testing.T) {
	layout := Layout{Root: t.TempDir()}
	if err := os.MkdirAll(layout.Path(ExitsDir), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", layout.Root)
	t.Setenv("RECORD", layout.Path(ExitsDir+"/"+ServerUnit))

	for systemctl, want := range map[string]string{
		`echo success`:  "",
		`echo oom-kill`: "its result in systemd is oom-kill",
		`echo permission denied >"$RECORD"; echo exit-code`: "permission denied",
		`echo permission denied >"$RECORD"; exit 1`:         "permission denied",
	} {
		_ = os.Remove(os.Getenv("RECORD")) // Only some cases leave a record.
		if err := os.WriteFile(filepath.Join(layout.Root, "systemctl"), []byte("#!/bin/sh\n"+systemctl), 0o755); err != nil {
			t.Fatal(err)
		}

		if got := layout.ExitReason(t.Context(), ServerUnit); got != want {
			t.Errorf("ExitReason() if systemctl runs %q = %q, want %q", systemctl, got, want)
		}
	}
}
