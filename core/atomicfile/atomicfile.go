// Package atomicfile replaces files so that a power failure leaves either the old or the new contents.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// TempPattern matches the names of the temporary files. A process that is killed while it writes leaves one behind.
const TempPattern = ".stadion-incomplete-*"

// Write is like Replace for contents that are in memory.
func Write(name string, contents []byte) error {
	return Replace(name, func(file *os.File) error {
		_, err := file.Write(contents)
		return err
	})
}

// Replace creates or replaces a file with the contents that fill writes, and returns when the change is durable. Only the
// owner can read the file, unless fill changes its mode. If fill returns an error, the existing file is unchanged.
func Replace(name string, fill func(*os.File) error) error {
	temporary, err := os.CreateTemp(filepath.Dir(name), TempPattern)
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name()) // This fails harmlessly after the rename.

	if err := fill(temporary); err != nil {
		_ = temporary.Close()
		return err
	}
	if err := syncAndClose(temporary); err != nil {
		return err
	}

	if err := os.Rename(temporary.Name(), name); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(name))
}

// syncAndClose makes a file durable. It closes the file even if that fails.
func syncAndClose(file *os.File) error {
	if err := file.Sync(); err != nil {
		_ = file.Close()
		return err
	}
	return file.Close()
}

// SyncDir makes the entries of a directory durable. It does nothing where that is impossible: on Windows, on some network
// file systems, and in a directory that the user cannot read.
func SyncDir(name string) error {
	if runtime.GOOS == "windows" {
		return nil
	}

	dir, err := os.Open(name)
	if err != nil {
		return ignoreImpossibleSync(err)
	}
	return ignoreImpossibleSync(syncAndClose(dir))
}

// ignoreImpossibleSync returns nil for the errors which mean that a directory cannot be synced at all, and err otherwise.
func ignoreImpossibleSync(err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}
