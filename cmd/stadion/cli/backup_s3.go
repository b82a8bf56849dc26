package cli

import (
	"bytes"
	"io"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/backups/s3"
	"stadion/core/format"
)

// backupToS3 copies a backup from the server to S3, with the user's own credentials.
func (c *invocation) backupToS3(o *backupOptions, uri string) error {
	l, err := s3.ParseObject(uri)
	if err != nil {
		return exitErrorf(exitUsage, "%w", err)
	}

	if !o.force {
		exists, _, err := l.Stat(c.ctx)
		if err != nil {
			return exitErrorf(exitFailed, "Cannot %w", err)
		}
		if exists {
			return exitErrorf(exitUsage, "%s already exists. Overwrite it with --force.", l)
		}
	}

	backup, err := c.downloadBackup(l.Key, backupkey.LocalFile())
	if err != nil {
		return err
	}
	if err := l.Put(c.ctx, bytes.NewReader(backup), int64(len(backup))); err != nil {
		return exitErrorf(exitFailed, "Cannot %w", err)
	}

	c.out.PrintLine("Saved a backup of %s to %s (%s). It may contain secrets.", c.clusterName(), l, format.Count(len(backup), "byte"))
	return nil
}

// fetchBackup reads a backup from a file, stdin or S3. It also returns a name for the backup, which contains no credentials.
func (c *invocation) fetchBackup(location string) (backup []byte, name string, err error) {
	if !s3.IsLocation(location) {
		backup, err = readInterruptibly(c.ctx, func() ([]byte, error) { return readBackup(location, c.in) })
		return backup, location, err
	}

	l, err := s3.ParseObject(location)
	if err != nil {
		return nil, "", exitErrorf(exitUsage, "%w", err)
	}

	err = l.Get(c.ctx, func(r io.Reader) (err error) {
		backup, err = readBackupFrom(r, "the object")
		return err
	})
	if err != nil {
		return nil, "", exitErrorf(exitFailed, "Cannot %w", err)
	}
	return backup, l.String(), nil
}
