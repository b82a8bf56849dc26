package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/backups"
	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/backups/s3"
	"stadion/core/ctxtime"
	"stadion/leader/store"
	"stadion/marathonapi/restoration"
)

// requestedObject returns the object that an API client has named. The server's credentials may reach much more than its backups,
// so a client without its own keys is confined to the folders that the operator has configured.
func (t *term) requestedObject(uri string) (l s3.Location, usesServerKeys bool, err error) {
	l, err = s3.ParseObject(uri)
	if err != nil || l.HasCredentials() {
		return l, false, err
	}

	if own, err := s3.ParseObject(t.opts.Store.BackupLocation); err == nil && own.Covers(l) {
		return own.WithKey(l.Key), true, nil
	}
	if own, err := s3.ParseFolder(t.opts.Backups.Upload); err == nil && own.Covers(l) {
		return own.WithKey(l.Key), true, nil
	}
	return l, false, fmt.Errorf("%s is outside the folders of --backup_location and --backup_upload, so the server's credentials "+
		"do not apply; set one of these flags, or add access_key and secret_key to the location and URL-encode it", l)
}

// writeRequestedObject writes a backup to the S3 location that a client has chosen.
func (t *term) writeRequestedObject(ctx context.Context, uri string) error {
	l, usesServerKeys, err := t.requestedObject(uri)
	if err != nil {
		return err
	}
	if backups.IsScheduled(l) {
		return fmt.Errorf("the name of %s is reserved for scheduled backups; choose another name", l)
	}

	// The object in --backup_location is meant to be replaced, whatever it contains.
	own, _ := s3.ParseObject(t.opts.Store.BackupLocation)
	if usesServerKeys && l != own {
		exists, isBackup, err := l.Stat(ctx)
		if err != nil {
			return err
		}
		if exists && !isBackup {
			return fmt.Errorf("%s exists and is not a Stadion backup; choose another name", l)
		}
	}
	return t.backupToObject(ctx, l)
}

func (t *term) backupToObject(ctx context.Context, l s3.Location) error {
	manifest, keys, err := backups.Save(ctx, t.store, l)
	if err != nil {
		return err
	}

	t.log.Info("created a backup", zap.Stringer("location", l), zap.Int("keys", keys), zap.Int64("revision", manifest.Revision))
	return nil
}

// readRestoreObject reads and loads the backup at the S3 location that a client has chosen.
func (t *term) readRestoreObject(ctx context.Context, uri string) (*restoration.VerifiedBackup, error) {
	l, _, err := t.requestedObject(uri)
	if err != nil {
		return nil, err
	}

	archive, err := backups.Download(ctx, l, backupkey.LocalFile(), t.restoreLimit())
	if errors.Is(err, backupkey.ErrWrongKey) {
		return nil, fmt.Errorf(`%w; run "sudo stadion restore" on a server of that cluster`, err)
	}
	if err != nil {
		return nil, err
	}
	return t.loadBackup(ctx, archive)
}

// runUploads copies the newest scheduled backup to S3 until ctx is canceled. It runs beside the schedule, so that an outage of S3
// does not delay the local backups.
func (b *backupScheduler) runUploads(ctx context.Context) {
	if b.schedule.Upload == "" {
		return
	}

	progress := uploadProgress{isDone: true}
	for delay := backupCheckInterval; ; {
		if !ctxtime.Sleep(ctx, delay) {
			return
		}

		if newest, _ := b.status(time.Now()); !newest.Equal(progress.backup) {
			progress = uploadProgress{backup: newest}
		}
		if progress.isDone {
			continue
		}

		err := b.upload(ctx, &progress)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			b.log.Error("cannot upload a scheduled backup", zap.Error(err))
			delay = min(backupRetryDelay, b.schedule.Interval)
		default:
			delay = backupCheckInterval
		}

		b.mu.Lock()
		b.uploadFailure = err
		b.mu.Unlock()
	}
}

// uploadProgress says how far the upload of one backup has come.
type uploadProgress struct {
	backup   time.Time
	manifest *store.Manifest // nil until the backup is in S3
	isDone   bool            // the expired backups have been deleted too
}

// upload performs the remaining steps of an upload. If only the deletions fail, the next call does not send the backup again,
// because a bucket that forbids deletions usually keeps every version of an object.
func (b *backupScheduler) upload(ctx context.Context, p *uploadProgress) error {
	l, err := s3.ParseFolder(b.schedule.Upload)
	if err != nil {
		return err
	}
	folder := backups.Folder{Location: l, Interval: b.schedule.Interval, Retention: b.schedule.Retention}

	if p.manifest == nil {
		if folder.Recipient, err = b.readRecipient(ctx); err != nil {
			return err
		}
		if p.manifest, err = folder.Upload(ctx, b.fileOf(p.backup)); err != nil {
			return err
		}
		b.log.Info("uploaded a scheduled backup", zap.String("file", b.fileOf(p.backup)))
	}

	if err := folder.DeleteExpired(ctx, *p.manifest); err != nil {
		return fmt.Errorf("the backup was uploaded, but expired ones remain: %w", err)
	}
	p.isDone = true
	return nil
}
