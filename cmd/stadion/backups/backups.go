// Package backups moves backups between a store and S3, and manages the folder that receives the scheduled backups.
package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"

	"stadion/cmd/stadion/s3"
	"stadion/leader/store"
)

// Read reads and verifies the backup in a file or at an S3 location. For a folder in S3, it selects the newest scheduled backup.
// It also returns a name for the backup, which contains no credentials.
func Read(ctx context.Context, location string) (*store.Archive, string, error) {
	if !s3.IsLocation(location) {
		archive, err := store.ReadBackupFile(location)
		return archive, location, err
	}

	l, err := s3.Parse(location)
	if err == nil && l.IsFolder() {
		l, err = findNewest(ctx, l)
	}
	if err != nil {
		return nil, "", err
	}

	archive, err := Download(ctx, l, math.MaxInt)
	return archive, l.String(), err
}

// Download reads and verifies a backup whose contents have at most limit bytes.
func Download(ctx context.Context, l s3.Location, limit int) (*store.Archive, error) {
	var archive *store.Archive
	err := l.Get(ctx, func(r io.Reader) (err error) {
		archive, err = store.ReadBackupWithin(r, limit)
		if err == nil && archive.Len() == 0 {
			return errors.New("the backup is empty, and restoring it would delete all apps")
		}
		return err
	})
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
