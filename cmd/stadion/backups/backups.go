// Package backups moves backups between a store and S3, and manages the folder that receives the scheduled backups.
package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/backups/s3"
	"stadion/leader/store"
)

// Read reads and verifies the backup in a file or at an S3 location. For a folder in S3, it selects the newest scheduled backup.
// The key file is read only if the backup is encrypted. Read also returns a name for the backup, which contains no credentials.
func Read(ctx context.Context, location, keyFile string) (*store.Archive, string, error) {
	archive, name, err := read(ctx, location, keyFile)
	if errors.Is(err, backupkey.ErrWrongKey) {
		err = fmt.Errorf("%w; pass a copy of the right key as --backup_key", err)
	}
	return archive, name, err
}

func read(ctx context.Context, location, keyFile string) (*store.Archive, string, error) {
	if !s3.IsLocation(location) {
		archive, err := readFile(location, keyFile)
		return archive, location, err
	}

	l, err := s3.Parse(location)
	if err == nil && l.IsFolder() {
		l, err = findNewest(ctx, l)
	}
	if err != nil {
		return nil, "", err
	}

	archive, err := Download(ctx, l, keyFile, math.MaxInt)
	return archive, l.String(), err
}

func readFile(file, keyFile string) (*store.Archive, error) {
	in, err := os.Open(file)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	defer in.Close()

	archive, err := decode(in, keyFile, math.MaxInt)
	if err != nil {
		return nil, fmt.Errorf("restore from %s: %w", file, err)
	}
	return archive, nil
}

// Download reads and verifies a backup whose contents have at most limit bytes.
func Download(ctx context.Context, l s3.Location, keyFile string, limit int) (*store.Archive, error) {
	var archive *store.Archive
	var decodeErr error
	err := l.Get(ctx, func(r io.Reader) error {
		archive, decodeErr = decode(r, keyFile, limit)
		return decodeErr
	})

	if errors.Is(decodeErr, backupkey.ErrWrongKey) { // Get keeps only the message of an error.
		return nil, fmt.Errorf("read %s: %w", l, decodeErr)
	}
	return archive, err
}

func decode(backup io.Reader, keyFile string, limit int) (*store.Archive, error) {
	plain, err := backupkey.Open(backup, keyFile)
	if err != nil {
		return nil, err
	}

	archive, err := store.ReadBackupWithin(plain, limit)
	if err == nil && archive.Len() == 0 {
		return nil, errors.New("the backup is empty, and restoring it would delete all apps")
	}
	return archive, err
}

// Save writes a backup of a store to S3, and returns the manifest and the number of keys.
func Save(ctx context.Context, s *store.Store, l s3.Location) (store.Manifest, int, error) {
	var backup bytes.Buffer
	manifest, keys, _, err := s.Backup(ctx, &backup)
	if err != nil {
		return manifest, 0, err
	}
	return manifest, keys, l.Put(ctx, bytes.NewReader(backup.Bytes()), int64(backup.Len()))
}
