package store

import (
	"testing"

	"stadion/core"
)

// The key of an alert about the whole cluster ends with a slash.
func TestBackupWhileClusterAlertFires(t *testing.T) {
	s := NewMemory().Open(Options{})
	st := load(t, s)
	alert := &core.Alert{Name: core.AlertGatewayStale, Path: core.Root}
	st.PutAlert(alert)
	commit(t, s, 1, st)
	saved := archive(t, backup(t, s))
	_, isSaved := saved.pairs["alerts/"+alert.Key()]
	if !isSaved {
		t.Errorf("the backup has %q, want the alert %s", saved.pairs, alert.Key())
	}
}
