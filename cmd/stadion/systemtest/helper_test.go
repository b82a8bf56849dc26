package systemtest

import (
	"os"
	"path/filepath"
	"testing"
)

// writeTempFile writes text to a temporary file and returns its path.
func writeTempFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
