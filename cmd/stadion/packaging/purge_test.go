//go:build linux

package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestPurgeKeepsTheBackupKey(t *testing.T) {
	script, err := os.ReadFile("scripts/postremove.sh")
	if err != nil {
		t.Fatal(err)
	}

	root := t.TempDir()
	confine := strings.NewReplacer("/etc/", root+"/etc/", "/var/", root+"/var/", "/usr/", root+"/usr/", "/run/", root+"/run/")

	// The machine is purged twice, as a member of two clusters.
	for _, key := range []string{"first", "second"} {
		prepare := "mkdir -p /etc/stadion; echo " + key + " >/etc/stadion/backup.key\n"
		output, err := exec.CommandContext(t.Context(), "sh", "-c", confine.Replace(prepare+string(script)), "postrm", "purge").Output()
		if err != nil || !strings.Contains(string(output), "/var/backups/stadion-backup.key.") {
			t.Fatalf("the purge returned %v and printed %q, want the place of the key", err, output)
		}
	}

	if _, err := os.Stat(root + "/etc/stadion"); !os.IsNotExist(err) {
		t.Errorf("Stat(/etc/stadion) = %v, want it deleted, so that the next cluster gets its own key", err)
	}

	kept := ""
	names, _ := filepath.Glob(root + "/var/backups/*")
	for _, name := range names {
		contents, _ := os.ReadFile(name)
		kept += string(contents)
		if info, err := os.Stat(name); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("Stat(%s) = %v, %v; want a file that only its owner can read", name, info, err)
		}
	}
	if !strings.Contains(kept, "first") || !strings.Contains(kept, "second") {
		t.Errorf("the kept keys are %q, want both", kept)
	}
}
