package harness

import (
	"os"
	"path/filepath"
	"testing"
)

// NoError stops the test if err is not nil.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WriteFile writes a file that only the test's user can read.
func WriteFile(t testing.TB, path, contents string) {
	t.Helper()
	NoError(t, os.WriteFile(path, []byte(contents), 0o600))
}

// TempFile writes a file into a new temporary directory of the test, and returns its path.
func TempFile(t testing.TB, contents string) string {
	t.Helper()
	return NamedTempFile(t, "file", contents)
}

// NamedTempFile is like TempFile for a file whose base name matters.
func NamedTempFile(t testing.TB, name, contents string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	WriteFile(t, path, contents)
	return path
}
