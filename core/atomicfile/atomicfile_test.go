package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestFailedReplacementKeepsTheFile(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "file")
	err := Write(name, []byte("old"))
	if err != nil {
		t.Fatal(err)
	}
	err = Replace(name, func(file *os.File) error {
		_, err := file.WriteString("partial")
		return errors.Join(err, io.ErrShortWrite)
	})
	contents, _ := os.ReadFile(name)
	entries, _ := os.ReadDir(dir)
	if !errors.Is(err, io.ErrShortWrite) || string(contents) != "old" || len(entries) != 1 {
		t.Errorf("Replace() returned %v and left %q in %v, want an error and only the old file", err, contents, entries)
	}
}
