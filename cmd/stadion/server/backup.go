package server

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/leader/store"
	"stadion/marathonapi/handlers"
)

// pathFromFileURI returns the absolute path in a file:// URI.
func pathFromFileURI(uri string) (string, error) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme != "file" || u.Host != "" && u.Host != "localhost" || !filepath.IsAbs(u.Path) {
		return "", fmt.Errorf("invalid file URI %q: expected file:///absolute/path", uri)
	}
	return u.Path, nil
}

// approveAbdication checks the backup and the restore that DELETE /v2/leader asks for, and returns the request for the
// next leader. The backup to restore gets the same checks as an uploaded one.
func (t *term) approveAbdication(ctx context.Context, a handlers.Abdication) (store.RuntimeConfig, error) {
	request := store.RuntimeConfig{Backup: a.Backup, Restore: a.Restore}
	archive, err := checkBackupRequest(request)
	if err != nil {
		return request, core.NewValidationError("/", err.Error())
	}
	if archive == nil {
		return request, nil
	}
	backup, err := t.loadBackup(ctx, archive)
	if err != nil {
		return request, core.NewValidationError("/", fmt.Sprintf("restore from %s: %v", a.Restore, err))
	}
	request.RestoreChecksum = archive.Checksum
	return request, a.CheckRestore(backup)
}

// checkBackupRequest returns an error if this server must not write the backup file or cannot read the restore file.
// It returns the contents of the restore file. The result is nil if no restore is requested, or if both URIs are equal
// and the backup has yet to create the file.
func checkBackupRequest(request store.RuntimeConfig) (*store.Archive, error) {
	if request.Backup != "" {
		file, err := pathFromFileURI(request.Backup)
		if err != nil {
			return nil, fmt.Errorf("backup: %w", err)
		}
		if err := store.CheckBackupFile(file); err != nil {
			return nil, err
		}
		if err := store.CheckReplacesOnlyBackup(file); err != nil {
			return nil, err
		}
	}
	if request.Restore == "" || request.Restore == request.Backup {
		return nil, nil
	}
	return readRestoreFile(request)
}

// readRestoreFile reads the backup that a request wants to restore. The file on this server must have the contents that
// the previous leader checked.
func readRestoreFile(request store.RuntimeConfig) (*store.Archive, error) {
	file, err := pathFromFileURI(request.Restore)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	// Reject pipes, because they may block forever and can be read only once.
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("restore from %s: expected a regular file, not a directory, pipe or device", file)
	}
	archive, err := store.ReadBackupFile(file)
	if err != nil {
		return nil, err
	}
	if request.RestoreChecksum != "" && request.RestoreChecksum != archive.Checksum {
		return nil, fmt.Errorf("restore from %s: the file differs from the backup that the previous leader checked; "+
			"copy the same backup to every server", file)
	}
	return archive, nil
}

// runRequestedBackupAndRestore performs the backup and then the restore that were requested when the previous leader
// resigned. The request is deleted before it is attempted. A failure, such as a full disk or a path that exists only on
// the previous leader, is logged and does not prevent this server from leading.
//
// If the stored data needs a migration, runRequestedBackupAndRestore also writes a backup to --backup_location. A
// failure of that backup is returned.
func (t *term) runRequestedBackupAndRestore(ctx context.Context) error {
	request, err := t.store.TakeRuntimeConfig(ctx)
	if err != nil {
		return Errorf(ExitStoreLost, "%w", err)
	}
	backedUp, err := t.backupAndRestore(ctx, request)
	if err != nil {
		t.log.Error("the backup or restore requested with DELETE /v2/leader failed; the state is unchanged",
			zap.Error(err))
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

// backupAndRestore performs a requested backup and restore, and reports whether a backup was written. It skips the
// restore if the backup fails, because the restore would then overwrite a state of which no copy exists.
func (t *term) backupAndRestore(ctx context.Context, request store.RuntimeConfig) (backedUp bool, err error) {
	if _, err := checkBackupRequest(request); err != nil {
		return false, err
	}
	if request.Backup != "" {
		if err := t.backup(ctx, request.Backup); err != nil {
			return false, err
		}
	}
	if request.Restore != "" {
		err = t.restore(ctx, request)
	}
	return request.Backup != "", err
}

func (t *term) restore(ctx context.Context, request store.RuntimeConfig) error {
	archive, err := readRestoreFile(request)
	if err != nil {
		return err
	}
	kept, err := t.store.Restore(ctx, archive)
	if err != nil {
		return err
	}
	t.log.Info("restored a backup on request", zap.String("file", request.Restore), zap.Int("keys", archive.Len()),
		zap.Time("created", archive.Created), zap.Int("volumesKept", kept))
	return nil
}

func (t *term) backup(ctx context.Context, uri string) error {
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
