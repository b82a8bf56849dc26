package secrets

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestFiles(t *testing.T) {
	parent := t.TempDir()
	dir, modified := filepath.Join(parent, "secrets"), time.UnixMilli(1_700_000_000_123)
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.MkdirAll(in("shop"), 0o700), os.WriteFile(in("shop/db"), []byte("value\n"), 0o600),
		os.Chtimes(in("shop/db"), modified, modified), os.WriteFile(in("../outside"), []byte("x"), 0o600),
		os.Symlink("shop/db", in("link")), os.Symlink("../outside", in("relative")), os.Symlink(parent, in("absolute")),
		syscall.Mkfifo(in("pipe"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"shop/db", "link"} {
		got, err := Files(dir).Read(t.Context(), name, "")
		if err != nil || string(got.Data) != "value\n" || got.Version != modified.UnixMilli() {
			t.Errorf("Read(%s) = %q, %d, %v, want the file's content and time", name, got.Data, got.Version, err)
		}
	}
	for _, name := range []string{"missing", "shop", "shop/db/key", "relative", "absolute/outside", "../outside", "pipe"} {
		if _, err := Files(dir).Read(t.Context(), name, ""); !isWithdrawn(err) || strings.Contains(err.Error(), parent) {
			t.Errorf("Read(%s) = %v, want a withdrawal that does not name the server's directory", name, err)
		}
	}
	if _, err := Files(in("unmounted")).Read(t.Context(), "db", ""); err == nil || isWithdrawn(err) {
		t.Errorf("Read() in a missing directory = %v, want an outage", err)
	}
}
