package handlers

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

var backupRoutes = []Route{
	{
		Method: "POST", Pattern: types.BackupPath, IsExtension: true,
		Summary: "download a backup of the state (extension)", Needs: needAdministrator, handle: (*Server).createBackup,
	},
	{
		Method: "POST", Pattern: types.RestorePath, Query: []string{"force", paramDryRun, paramWithTokens},
		Consumes: types.BackupContentType, Produces: jsonOnly, IsExtension: true,
		Summary:  "replace the state with an uploaded backup (extension)",
		Response: ref("RestoreResult"), Needs: needAdministrator, handle: (*Server).restoreBackup,
	},
}

// Backups creates and restores backups of the stored state.
type Backups interface {
	// WriteBackup writes a consistent backup to w.
	WriteBackup(ctx context.Context, w io.Writer) error
	// VerifyBackup reads a backup and checks that this server could load it and then act as the leader. It does not
	// change the stored state.
	VerifyBackup(ctx context.Context, r io.Reader) (*VerifiedBackup, error)
}

// VerifiedBackup is a backup that is ready to be restored.
type VerifiedBackup struct {
	Created        core.Timestamp
	State          *state.View // the state in the backup
	UnreadableRows int         // number of rows that cannot be decoded; they are restored but are missing from State
	Warnings       []string    // sentences about differences between the backup and the server's settings
	// CheckVacant returns a Conflict error unless the engines confirm that no other cluster controls the backup's tasks.
	CheckVacant func(ctx context.Context) error
	// Restore replaces the stored state and returns when the server is serving the restored state. After the restore
	// has begun, canceling ctx has no effect. The tokens and sessions in the backup are restored only if withTokens is
	// set.
	Restore func(ctx context.Context, withTokens bool) (warnings []string, err error)
}

// acquireBackupSlot waits until no other backup or restore is in progress. Only one may run at a time, because each
// holds a copy of the state in memory. The caller must call release.
func (s *Server) acquireBackupSlot(ctx context.Context) (release func(), err error) {
	if s.backups == nil {
		return nil, echo.NewHTTPError(http.StatusNotImplemented)
	}
	select {
	case s.backupSlot <- struct{}{}:
		return func() { <-s.backupSlot }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// createBackup handles POST /v2/backup. The method is POST so that the request is audited and protected against
// cross-site request forgery.
//
// The backup is buffered in memory for two reasons. First, a failure can still be reported with an error status.
// Second, a slow client cannot prolong the read from etcd, which would fail once etcd compacts the revision that is
// being read.
func (s *Server) createBackup(r *request) error {
	ctx := r.Request().Context()
	release, err := s.acquireBackupSlot(ctx)
	if err != nil {
		return err
	}
	defer release()
	var backup bytes.Buffer
	if err := s.backups.WriteBackup(ctx, &backup); err != nil {
		return err
	}
	r.Response().Header().Set(echo.HeaderContentLength, strconv.Itoa(backup.Len()))
	return r.Blob(http.StatusOK, types.BackupContentType, backup.Bytes())
}

// restoreBackup handles POST /v2/restore.
func (s *Server) restoreBackup(r *request) error {
	ctx := r.Request().Context()
	withTokens := r.boolParam(paramWithTokens)
	if withTokens && r.actor != nil && r.actor.Identity.Method != "" && !r.actor.MayCreateTokens() {
		return core.Errorf(core.Forbidden, "A token cannot restore other tokens. Log in with a password or with single sign-on.")
	}
	upload, err := io.ReadAll(r.Request().Body)
	if _, isRejected := errors.AsType[*core.Error](err); isRejected || errors.As(err, new(*http.MaxBytesError)) {
		return err
	} else if err != nil {
		return errBodyTimeout
	}
	release, err := s.acquireBackupSlot(ctx)
	if err != nil {
		return err
	}
	defer release()
	backup, err := s.backups.VerifyBackup(ctx, bytes.NewReader(upload))
	if err != nil {
		return err
	}
	current := &s.loop.Snapshot().View // Use the latest snapshot, because the state may have changed during the upload.
	result, err := PlanRestore(current, backup, withTokens, core.NewTimestamp(s.now()))
	if err != nil {
		return err
	}
	result.Warnings = append(result.Warnings, s.handoverWarnings(backup.State)...)
	clusterWarnings, err := s.checkCluster(r, backup)
	if err != nil {
		return err
	}
	result.Warnings = append(result.Warnings, clusterWarnings...)
	if !r.dryRun {
		recordRestore(auth.AuditRecordFrom(ctx), result, withTokens)
		warnings, err := backup.Restore(ctx, withTokens)
		if err != nil {
			return err
		}
		result.Restored, result.Warnings = true, append(result.Warnings, warnings...)
	}
	return r.respond(http.StatusOK, result)
}

// checkCluster returns a Conflict error if a backup is from another cluster. If the request is forced, it returns a
// warning instead, unless that cluster may still be running.
func (s *Server) checkCluster(r *request, backup *VerifiedBackup) (warnings []string, err error) {
	conflict := s.frameworkConflict(&s.loop.Snapshot().View, backup.State)
	switch {
	case conflict == "":
		return nil, nil
	case r.boolParam("force") && r.dryRun:
		return []string{conflict}, nil
	case r.boolParam("force"):
		return []string{conflict}, backup.CheckVacant(r.Request().Context())
	}
	return nil, core.Errorf(core.Conflict, "%s Nothing was changed. Use force to restore it anyway.", conflict)
}

// recordRestore adds a restore and the definitions that it changes to an audit record.
func recordRestore(record *auth.AuditRecord, result types.RestoreResult, withTokens bool) {
	record.Add(auth.Entry{ID: core.Root, Change: "restore",
		Diff: map[string]auth.FieldChange{"backupCreated": {To: jsonOrNil(result.Created)},
			paramWithTokens: {To: jsonOrNil(withTokens)}}})
	// Add the removals first, because a record holds a limited number of entries and must not omit a removal.
	for _, isRemoval := range []bool{true, false} {
		for _, c := range result.Changes {
			if (c.Action == actionRemove) == isRemoval {
				record.Add(auth.Entry{ID: core.PathID(c.ID), Change: c.Action})
			}
		}
	}
}
