package handlers

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/restoration"
	"stadion/offers"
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

// fixedBackup finds the same state in every upload.
type fixedBackup struct {
	Backups
	view *state.View
}

func (b fixedBackup) VerifyBackup(context.Context, io.Reader) (*restoration.VerifiedBackup, error) {
	return &restoration.VerifiedBackup{Created: start, State: b.view}, nil
}

// checkedSecrets can read only the secrets of a state.
type checkedSecrets struct{ plainSecrets }

func (checkedSecrets) CheckStored(_ context.Context, v *state.View, source offers.SecretSource) error {
	if _, exists := v.Secret(source.Path); !exists {
		return errors.New("it does not exist")
	}
	return nil
}

func TestPlanOfARestoreWarnsOnlyOfSecretsThatDoNotReturn(t *testing.T) {
	newCluster := func() *rig {
		r := newRig(t, Config{}, func(c *machine.Config) {
			c.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderStadion}, Default: offers.ProviderStadion}
		})
		r.secrets = checkedSecrets{}
		return r
	}

	before := newCluster()
	before.must(http.StatusOK, "PUT", "/v2/secrets/returning", "value", "Content-Type", "application/octet-stream")
	web := testApp("/web", 0)
	web.Secrets = map[string]core.Secret{"a": {Source: "returning"}, "b": {Source: "missing"}}
	before.store(web)

	r := newCluster()
	r.backups = fixedBackup{view: &before.loop.Snapshot().View}
	got := r.must(http.StatusOK, "POST", "/v2/restore?dryRun=true", "backup", "Content-Type", "application/gzip")
	got.expectText(t, "missing is unavailable")
	if strings.Contains(got.body, "returning is unavailable") {
		t.Errorf("the plan warns of a secret that the restore brings back: %s", got.body)
	}
}
