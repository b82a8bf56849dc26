package server

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/leader/store"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/restoration"
)

// The new leader keeps leading if it cannot write the backup that its predecessor requested. It skips the restore that
// was to follow, which would overwrite the only copy of the state.
func TestBackupOnFullDisk(t *testing.T) {
	// The limit on file sizes applies to the whole process, including the log that "go test" keeps for its cache.
	if flag.Lookup("test.testlogfile").Value.String() != "" {
		output, err := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$").CombinedOutput()
		if err != nil {
			t.Errorf("the test failed in its own process: %v\n%s", err, output)
		}
		return
	}
	m, dir := store.NewMemory(), t.TempDir()
	s := m.Open(store.Options{})
	if _, err := s.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	old := filepath.Join(dir, "old.tar.gz")
	if _, _, err := s.BackupFile(t.Context(), old); err != nil {
		t.Fatal(err)
	}
	asked := store.RuntimeConfig{Backup: "file://" + filepath.Join(dir, "new.tar.gz")}
	if err := s.PutRuntimeConfig(t.Context(), asked); err != nil {
		t.Fatal(err)
	}
	log, said := observer.New(zap.ErrorLevel)
	lead := &term{store: s, log: zap.New(log)}
	fillDisk(t)
	if err := lead.runRequestedBackup(t.Context()); err != nil {
		t.Errorf("runRequestedBackup() on the new leader failed: %v", err)
	}
	if all := said.All(); len(all) != 1 || !strings.Contains(all[0].ContextMap()["error"].(string), "new.tar.gz") {
		t.Errorf("log: %v", all)
	}
	err := lead.prepareAbdication(t.Context(), handlers.Abdication{Backup: asked.Backup, Restore: "file://" + old,
		Deploy: func(*restoration.VerifiedBackup) error { return nil }})
	if err == nil {
		t.Error("the restore has started although the backup had failed")
	}
}

// A requested backup replaces only a backup.
func TestRequestedBackupTouchesNoOtherFile(t *testing.T) {
	dir := t.TempDir()
	s := store.NewMemory().Open(store.Options{})
	if _, err := s.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	old := filepath.Join(dir, "old.tar.gz")
	_, _, err := s.BackupFile(t.Context(), old)
	err = errors.Join(err,
		os.WriteFile(dir+"/credentials", []byte("admin:secret"), 0o600),
		os.WriteFile(dir+"/empty-audit-log", nil, 0o600),
		os.Symlink(dir+"/credentials", dir+"/link"),
		os.Symlink(dir+"/missing", dir+"/dangling-link"),
		os.Symlink(old, dir+"/link-to-backup"),
		os.Symlink(dir, dir+"/linked-directory"))
	if err != nil {
		t.Fatal(err)
	}
	lead := &term{store: s, log: zap.NewNop()}
	for name, isAllowed := range map[string]bool{"old.tar.gz": true, "new.tar.gz": true, "credentials": false,
		"empty-audit-log": false, "link": false, "dangling-link": false, "link-to-backup": false,
		"linked-directory/credentials": false} {
		err := lead.writeRequestedBackup(t.Context(), "file://"+dir+"/"+name)
		if (err == nil) != isAllowed {
			t.Errorf("backup to %s = %v; want it written = %v", name, err, isAllowed)
		}
	}
}

// fillDisk lets files be created, but not written, until the test ends.
func fillDisk(t *testing.T) {
	t.Helper()
	var was syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &was); err != nil {
		t.Fatal(err)
	}
	signal.Ignore(syscall.SIGXFSZ)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Max: was.Max}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &was); err != nil {
			t.Error(err)
		}
		signal.Reset(syscall.SIGXFSZ)
	})
}
