package server

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"stadion/cmd/stadion/backups/s3"
	"stadion/core"
	"stadion/core/redact"
	"stadion/leader/store"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/restoration"
)

// pathFromFileURI returns the absolute path in a file:// URI.
func pathFromFileURI(uri string) (string, error) {
	u, err := url.Parse(uri)
	if err != nil || !isLocalFileURL(u) {
		return "", fmt.Errorf("invalid file URI %q: expected file:///absolute/path", redact.String(uri))
	}
	return u.Path, nil
}

// isLocalFileURL reports whether u names a file on this machine by its absolute path.
func isLocalFileURL(u *url.URL) bool {
	isLocal := u.Host == "" || u.Host == "localhost"
	return u.Scheme == "file" && isLocal && filepath.IsAbs(u.Path)
}

// prepareAbdication handles the parameters of DELETE /v2/leader. A backup alone is left to the next leader, so that it has
// the last change of this term. A restore starts now, after the backup has been written.
//
// A backup to S3 is always written now, so that the client learns of a failure and its keys are never stored.
func (t *term) prepareAbdication(ctx context.Context, a handlers.Abdication) error {
	if a.Restore == "" && !s3.IsLocation(a.Backup) {
		if err := checkBackupTarget(a.Backup); err != nil {
			return core.NewValidationError("/", err.Error())
		}

		ctx, cancel := context.WithTimeout(ctx, abdicationTimeout)
		defer cancel()
		return t.store.PutRuntimeConfig(ctx, store.RuntimeConfig{Backup: a.Backup})
	}

	if err := t.writeRequestedBackup(ctx, a.Backup); err != nil {
		return core.NewValidationError("/", err.Error())
	}
	if a.Restore == "" {
		return nil
	}

	backup, err := t.readRestoreFile(ctx, a.Restore)
	if err != nil {
		return core.NewValidationError("/", err.Error())
	}
	return a.Deploy(backup)
}

// checkBackupTarget returns an error if a client must not make this server write a backup to a URI.
func checkBackupTarget(uri string) error {
	file, err := pathFromFileURI(uri)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	return cmp.Or(store.CheckBackupFile(file), store.CheckReplacesOnlyBackup(file))
}

// writeRequestedBackup writes a backup to the URI that a client has chosen. It does nothing if the URI is empty.
func (t *term) writeRequestedBackup(ctx context.Context, uri string) error {
	if uri == "" {
		return nil
	}
	if s3.IsLocation(uri) {
		return t.writeRequestedObject(ctx, uri)
	}

	if err := checkBackupTarget(uri); err != nil {
		return err
	}
	return t.backup(ctx, uri)
}

// readRestoreFile reads and loads the backup at a URI on this server or in S3.
func (t *term) readRestoreFile(ctx context.Context, uri string) (*restoration.VerifiedBackup, error) {
	if s3.IsLocation(uri) {
		return t.readRestoreObject(ctx, uri)
	}

	file, err := pathFromFileURI(uri)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}

	info, err := os.Stat(file)
	if err == nil && !info.Mode().IsRegular() { // A pipe may block forever.
		return nil, fmt.Errorf("restore from %s: expected a regular file, not a directory, pipe or device", file)
	}

	archive, err := store.ReadBackupFile(file)
	if err != nil {
		return nil, err
	}
	return t.loadBackup(ctx, archive)
}

// runRequestedBackup writes the backup that was requested when the previous leader
// resigned. The request is deleted before it is attempted. A failure, such as a full disk or a path that exists only on
// the previous leader, is logged and does not prevent this server from leading.
//
// If the stored data needs a migration, runRequestedBackup also writes a backup to --backup_location. A
// failure of that backup is returned.
func (t *term) runRequestedBackup(ctx context.Context) error {
	request, err := t.store.TakeRuntimeConfig(ctx)
	if err != nil {
		return Errorf(ExitStoreLost, "%w", err)
	}

	err = t.writeRequestedBackup(ctx, request.Backup)
	backedUp := err == nil && request.Backup != ""
	if err != nil {
		t.log.Error("the backup requested with DELETE /v2/leader failed", zap.Error(err))
	}

	needsMigration, err := t.store.NeedsMigration(ctx)
	if err != nil {
		return Errorf(ExitStoreLost, "%w", err)
	}
	if location := t.opts.Store.BackupLocation; needsMigration && location != "" && !backedUp {
		if err := t.backup(ctx, location); err != nil {
			return Errorf(ExitPrepareFailed, "%w", err)
		}
	}
	return nil
}

func (t *term) backup(ctx context.Context, uri string) error {
	if s3.IsLocation(uri) {
		l, err := s3.ParseObject(uri)
		if err != nil {
			return err
		}
		return t.backupToObject(ctx, l)
	}

	file, err := pathFromFileURI(uri)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}

	manifest, keys, err := t.store.BackupFile(ctx, file)
	if err != nil {
		return err
	}
	t.log.Info("created a backup", zap.String("file", file), zap.Int("keys", keys), zap.Int64("revision", manifest.Revision))
	return nil
}
