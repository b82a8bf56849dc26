package store

import (
	"archive/tar"
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"stadion/core/atomicfile"
)

// BackupFile writes a backup to a file, replacing any existing file, and returns the manifest and the number of keys.
// It writes to a temporary file and renames it, so the named file is always complete. Only the owner may read the file,
// because environment variables in a backup can contain secrets.
func (s *Store) BackupFile(ctx context.Context, file string) (m Manifest, keys int, err error) {
	err = atomicfile.Replace(file, func(out *os.File) error {
		w := bufio.NewWriter(out)
		m, keys, _, err = s.Backup(ctx, w)
		return cmp.Or(err, w.Flush())
	})
	if err != nil {
		return m, 0, fmt.Errorf("backup to %s: %w", file, err)
	}
	return m, keys, nil
}

// RemoveIncompleteBackups deletes the temporary files in dir that were last written before the given time. A process that
// is killed during a backup leaves such a file behind. Errors are ignored, because the files only take up space.
func RemoveIncompleteBackups(dir string, before time.Time) {
	files, _ := filepath.Glob(filepath.Join(dir, atomicfile.TempPattern))
	for _, file := range files {
		info, err := os.Stat(file)
		if err == nil && info.ModTime().Before(before) {
			_ = os.Remove(file)
		}
	}
}

// CheckBackupFile returns an error if a backup cannot be written to the file.
func CheckBackupFile(file string) error {
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("backup to %s: not a regular file", file)
	}

	probe, err := os.CreateTemp(filepath.Dir(file), atomicfile.TempPattern)
	if err != nil {
		return fmt.Errorf("backup to %s: %w", file, err)
	}
	if err := errors.Join(probe.Close(), os.Remove(probe.Name())); err != nil {
		return fmt.Errorf("backup to %s: %w", file, err)
	}
	return nil
}

// CheckReplacesOnlyBackup returns an error unless the file is missing or is a backup. It rejects symbolic links, because
// writing a backup would replace the link itself.
func CheckReplacesOnlyBackup(file string) error {
	_, err := os.Lstat(file)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("backup to %s: %w", file, err)
	case ReadManifest(file) == nil:
		return fmt.Errorf("backup to %s: the file exists and is not a Stadion backup; choose another name", file)
	}
	return nil
}

// ReadManifest returns the manifest of a backup without verifying the rest. It returns nil unless the file is a readable,
// regular file that begins like a backup. It does not follow a symbolic link.
func ReadManifest(file string) *Manifest {
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}

	in, err := os.Open(file)
	if err != nil {
		return nil
	}
	defer in.Close()

	unzipped, err := gzip.NewReader(in)
	if err != nil {
		return nil
	}
	entries := tar.NewReader(io.LimitReader(unzipped, maxBackupBytes))
	first, err := entries.Next()
	if err != nil || first.Name != backupManifest {
		return nil
	}

	var m Manifest
	if err := json.NewDecoder(entries).Decode(&m); err != nil {
		return nil
	}
	return &m
}

// ReadBackupFile reads and verifies a backup file. An empty backup is an error, because restoring it would delete
// everything.
func ReadBackupFile(file string) (*Archive, error) {
	in, err := os.Open(file)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	defer in.Close()

	a, err := ReadBackup(in)
	if err != nil {
		return nil, fmt.Errorf("restore from %s: %w", file, err)
	}
	if a.Len() == 0 {
		return nil, fmt.Errorf("restore from %s: the backup is empty, and restoring it would delete all apps", file)
	}
	return a, nil
}
