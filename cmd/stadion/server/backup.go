package server

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"stadion/core/store"
)

// localFile is the path of a file:// URI.
func localFile(uri string) (string, error) {
	u, err := url.Parse(uri)
	if err != nil || u.Scheme != "file" || u.Host != "" && u.Host != "localhost" || !filepath.IsAbs(u.Path) {
		return "", fmt.Errorf("%q is no URI of a file: expected file:///absolute/path", uri)
	}
	return u.Path, nil
}

// checkBackupRequest tells why a leader could not write a backup or restore one. What is restored may be the backup
// made right before.
func checkBackupRequest(backup, restore string) error {
	if backup != "" {
		file, err := localFile(backup)
		if err != nil {
			return fmt.Errorf("backup: %w", err)
		}
		if err := store.CheckBackupFile(file); err != nil {
			return err
		}
	}
	if restore == "" || restore == backup {
		return nil
	}
	file, err := localFile(restore)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if there, err := os.Stat(file); err == nil && !there.Mode().IsRegular() { // a pipe may never end, and is read once
		return fmt.Errorf("restore from %s: it is a directory, a pipe or a device, not a file", file)
	}
	_, err = store.ReadBackupFile(file)
	return err
}

// runRequests does what the last leader left to this one: a backup, then a restore (behaviour.md 1.11). The request is
// gone before it is tried. What fails, as on another machine than that of the last leader or on a full disk, is logged,
// and this server leads.
func (t *term) runRequests(ctx context.Context) error {
	asked, err := t.store.TakeRuntime(ctx)
	if err != nil {
		return Errorf(ExitStoreLost, "%w", err)
	}
	saved, err := t.backupAndRestore(ctx, asked)
	if err != nil {
		t.log.Error("what was asked for with DELETE /v2/leader cannot be done here; the state stays as it is",
			zap.Error(err))
	}
	migrates, err := t.store.Migrates(ctx)
	if err != nil {
		return Errorf(ExitStoreLost, "%w", err)
	}
	if to := t.o.Store.BackupLocation; migrates && to != "" && !saved {
		if err := t.backup(ctx, to); err != nil {
			return Errorf(ExitPrepareFailed, "%w", err)
		}
	}
	return nil
}

// backupAndRestore restores nothing when the backup before it fails: that was to be the only copy of what goes.
func (t *term) backupAndRestore(ctx context.Context, asked store.Runtime) (saved bool, err error) {
	if err := checkBackupRequest(asked.Backup, asked.Restore); err != nil {
		return false, err
	}
	if asked.Backup != "" {
		if err := t.backup(ctx, asked.Backup); err != nil {
			return false, err
		}
	}
	if asked.Restore != "" {
		err = t.restore(ctx, asked.Restore)
	}
	return asked.Backup != "", err
}

func (t *term) restore(ctx context.Context, uri string) error {
	file, err := localFile(uri)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	a, err := store.ReadBackupFile(file)
	if err != nil {
		return err
	}
	kept, err := t.store.Restore(ctx, a)
	if err != nil {
		return err
	}
	t.log.Info("restored a backup on request", zap.String("file", file), zap.Int("keys", a.Len()),
		zap.Time("made", a.Created), zap.Int("volumesKept", kept))
	return nil
}

func (t *term) backup(ctx context.Context, uri string) error {
	file, err := localFile(uri)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	m, keys, err := t.store.BackupFile(ctx, file)
	if err != nil {
		return err
	}
	t.log.Info("made a backup", zap.String("file", file), zap.Int("keys", keys), zap.Int64("revision", m.Revision))
	return nil
}
