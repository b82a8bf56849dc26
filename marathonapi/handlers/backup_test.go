package handlers

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"
)

type unusedBackups struct{ Backups }

func TestOneBackupOrRestoreRunsAtATime(t *testing.T) {
	s := New(Config{}, Deps{Backups: unusedBackups{}})
	release, err := s.acquireBackupSlot(t.Context())
	if err != nil {
		t.Fatalf("first acquireBackupSlot() = %v, want nil", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := s.acquireBackupSlot(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("second acquireBackupSlot() = %v, want it to wait until its deadline", err)
	}
	release()
	if _, err := s.acquireBackupSlot(t.Context()); err != nil {
		t.Errorf("acquireBackupSlot() after the release = %v, want nil", err)
	}
}

// Generated clients send every binary body as application/octet-stream. This server has no backups, so an accepted request gets 501.
func TestRestoreAcceptsBinaryContentTypes(t *testing.T) {
	r := newRig(t, Config{}, nil)
	r.must(http.StatusNotImplemented, "POST", "/v2/restore", "backup", "Content-Type", "application/gzip")
	r.must(http.StatusNotImplemented, "POST", "/v2/restore", "backup", "Content-Type", "application/octet-stream")
	r.must(http.StatusUnsupportedMediaType, "POST", "/v2/restore", "backup", "Content-Type", "text/plain")
}
