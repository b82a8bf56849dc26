package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/leader/store"
)

const (
	// backupNameLayout is the time layout of the name of a scheduled backup. No file with another name is ever deleted.
	backupNameLayout    = "stadion-20060102T150405Z.tar.gz"
	backupCheckInterval = time.Second
	backupRetryDelay    = time.Minute
	backupTimeout       = 15 * time.Minute
)

// errStateLost is the reason why a server whose store seems to have been lost saves no backup.
var errStateLost = errors.New("the cluster has no definitions, but the newest backup has those of an earlier state")

// BackupSchedule holds the settings of scheduled backups.
type BackupSchedule struct {
	Dir       string // empty disables scheduled backups
	Upload    string // folder in S3 that receives a copy of each backup, or empty; can contain credentials
	Interval  time.Duration
	Retention int // number of backups to keep; at least 1
}

// backupScheduler saves backups of the state on this server's machine. Standbys save backups too, so that every
// machine that survives has one. The schedule follows from the names of the files, so a restart does not disturb it.
type backupScheduler struct {
	schedule BackupSchedule
	store    *store.Store
	log      *zap.Logger
	// readRecipient returns the public key with which uploads are encrypted, or "" if the cluster has none.
	readRecipient func(context.Context) (string, error)
	// isForeign holds the names of the backups of other installations, which are neither counted nor deleted.
	isForeign map[string]bool

	mu            sync.Mutex
	newest        time.Time // time of the newest backup; zero if there is none
	failure       error     // error of the last attempt
	uploadFailure error     // error of the last upload
}

// run saves backups until ctx is canceled.
func (b *backupScheduler) run(ctx context.Context) {
	if b.schedule.Dir == "" {
		return
	}

	pin, err := installation.Layout{}.Pin()
	if err == nil { // Only a machine from "stadion setup" has a CA.
		b.isForeign = findForeignBackups(b.schedule.Dir, pin)
	}

	for {
		delay := backupCheckInterval
		err := b.saveIfDue(ctx, time.Now())
		if err != nil && ctx.Err() == nil {
			b.log.Error("cannot save a scheduled backup", zap.Error(err))
			delay = min(backupRetryDelay, b.schedule.Interval)
		}

		b.mu.Lock()
		b.failure = err
		b.mu.Unlock()

		if !ctxtime.Sleep(ctx, delay) {
			return
		}
	}
}

// findForeignBackups returns the names of the backups whose CA does not have the given digest. A machine that is set up
// again still has the backups of its previous cluster.
func findForeignBackups(dir, pin string) map[string]bool {
	isForeign := map[string]bool{}
	entries, _ := os.ReadDir(dir) // saveIfDue reports an unreadable directory.
	for _, entry := range entries {
		m := store.ReadManifest(filepath.Join(dir, entry.Name()))
		isForeign[entry.Name()] = m != nil && m.Installation != nil && m.Installation.CA != pin
	}
	return isForeign
}

// saveIfDue saves a backup if the newest one is older than the interval and the store is worth saving. It deletes the backups
// that exceed the retention only after that has succeeded.
func (b *backupScheduler) saveIfDue(ctx context.Context, now time.Time) error {
	existing, err := b.listBefore(now)
	if err != nil {
		return err
	}
	if len(existing) > 0 {
		newest := existing[len(existing)-1]
		b.setNewest(newest)
		if now.Sub(newest) < b.schedule.Interval {
			return nil
		}
	}

	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	shouldSave, err := b.isWorthSaving(ctx, existing)
	if err != nil || !shouldSave {
		return err
	}

	store.RemoveIncompleteBackups(b.schedule.Dir, now.Add(-backupTimeout))
	saved, keys, err := b.store.BackupFile(ctx, b.fileOf(now))
	if err != nil {
		return err
	}
	b.setNewest(now.Truncate(time.Second))
	b.log.Info("saved a scheduled backup", zap.String("file", b.fileOf(now)), zap.Int("keys", keys))

	superseded := slices.DeleteFunc(existing, func(created time.Time) bool { return !saved.Supersedes(b.summaryOf(created)) })
	for _, expired := range superseded[:max(len(superseded)+1-b.schedule.Retention, 0)] {
		err := os.Remove(b.fileOf(expired))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("delete an expired backup: %w", err)
		}
	}
	return nil
}

// isWorthSaving reports whether a backup of the store may become the newest one, which is the one that a recovery uses.
func (b *backupScheduler) isWorthSaving(ctx context.Context, existing []time.Time) (bool, error) {
	isEmpty, err := b.store.IsEmpty(ctx)
	if err != nil || isEmpty {
		return false, err
	}

	record, err := b.store.Generation(ctx)
	isWaiting := record.Winner != nil
	if err != nil || isWaiting {
		return false, err
	}

	if len(existing) == 0 {
		return true, nil
	}
	current, err := b.store.Summary(ctx)
	if err != nil {
		return false, err
	}

	// On Mesos, a server that has lost its store does not wait. It registers a new framework.
	newest := b.summaryOf(existing[len(existing)-1])
	if current.IsBlank && !newest.IsBlank && !current.Continues(newest) {
		return false, errStateLost
	}
	return true, nil
}

// summaryOf returns the summary in a scheduled backup, which is zero if the file is unreadable.
func (b *backupScheduler) summaryOf(created time.Time) store.Summary {
	m := store.ReadManifest(b.fileOf(created))
	if m == nil {
		return store.Summary{}
	}
	return m.Summary
}

// listBefore returns the times of the scheduled backups, oldest first. It omits the backups that are dated after now,
// so that a clock that was once wrong does not suspend the schedule.
func (b *backupScheduler) listBefore(now time.Time) ([]time.Time, error) {
	if err := os.MkdirAll(b.schedule.Dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(b.schedule.Dir)
	if err != nil {
		return nil, err
	}

	var times []time.Time
	for _, entry := range entries {
		created, err := time.Parse(backupNameLayout, entry.Name())
		if err == nil && !created.After(now) && !b.isForeign[entry.Name()] {
			times = append(times, created)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times, nil
}

func (b *backupScheduler) fileOf(created time.Time) string {
	return filepath.Join(b.schedule.Dir, created.UTC().Format(backupNameLayout))
}

func (b *backupScheduler) setNewest(created time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.newest = created
}

// status returns the time of the newest backup, or zero if there is none. If the last attempt has failed or the backup
// is overdue, it also returns a description of the problem and its remedy.
func (b *backupScheduler) status(now time.Time) (newest time.Time, problem string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	age := "There is no backup yet."
	if !b.newest.IsZero() {
		age = "The newest backup is from " + b.newest.UTC().Format(time.RFC3339) + "."
	}

	switch {
	case errors.Is(b.failure, errStateLost):
		problem = fmt.Sprintf(`No backup is saved, because %v. If etcd has lost its data, run "stadion recover %s". `+
			"Otherwise, the backups resume when you define an app.", errStateLost, b.fileOf(b.newest))
	case b.failure != nil:
		// Omit the name of the temporary file, which differs in each attempt.
		cause := b.failure
		pathErr, isPathErr := errors.AsType[*os.PathError](cause)
		if isPathErr {
			cause = installation.ExplainSandbox(pathErr.Err, installation.BackupDir)
		}
		problem = fmt.Sprintf("The scheduled backup failed: %v. %s Check that %s is writable and has free space, and that "+
			"etcd is healthy.", cause, age, b.schedule.Dir)
	case !b.newest.IsZero() && now.Sub(b.newest) > 2*b.schedule.Interval+backupRetryDelay:
		problem = fmt.Sprintf("%s A backup is due every %s. Check that etcd is healthy, and read the server's log.", age,
			format.Duration(b.schedule.Interval))
	case b.schedule.Upload != "" && b.schedule.Dir == "":
		problem = "No backup is uploaded, because --backup_upload requires --backup_dir. Set that flag too."
	case b.uploadFailure != nil:
		problem = fmt.Sprintf("The upload of backups to S3 has a problem: %v. Check --backup_upload and the server's AWS_* variables.",
			b.uploadFailure)
	}
	return b.newest, problem
}
