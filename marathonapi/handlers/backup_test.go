package handlers

import (
	"context"
	"errors"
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
