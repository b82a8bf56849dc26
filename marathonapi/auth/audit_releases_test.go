package auth

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
)

func TestAuditOfReleaseContinuesOnFurtherLines(t *testing.T) { // S8
	g, seen := newTestGuard(t, func(_ http.ResponseWriter, r *http.Request) {
		record := AuditRecordFrom(r.Context())
		record.MarkRelease()
		for range maxReleaseEntries + 1 {
			record.Add(Entry{ID: "/a"})
		}
	})
	sendRequest(g, "POST", "/v2/releases", "u", "geheim")

	lines := seen.TakeAll()
	last := lines[len(lines)-1].ContextMap()
	if len(lines) != maxReleaseEntries/maxEntries || last["user"] != "u" || last["moreChanges"] != int64(1) || last["continued"] == nil {
		t.Errorf("the log has %d lines, and the last one is %.200v", len(lines), fmt.Sprint(last))
	}
}

func TestNewLeaderAuditsLastReleases(t *testing.T) { // S8
	g, seen := newTestGuard(t, func(http.ResponseWriter, *http.Request) {})
	s, now := state.New(), core.NewTimestamp(time.Now())
	for _, version := range []core.Timestamp{now.Add(-time.Hour), now} {
		s.PutReleaseRecord(&core.ReleaseRecord{Version: version, Action: core.ReleaseDeploy, By: core.Author{User: "u"},
			Jobs: []core.JobKey{"metronome/shop.report"}, Deletions: []core.ReleaseDeletion{{ID: "/shop/old"}}})
	}
	s.SetRoot(&core.RootVersion{Version: now, Specs: []core.SpecChange{{ID: "/shop/web", To: now}}})

	AuditLastReleases(g.Audit, &s.View)
	lines := seen.TakeAll()
	if len(lines) != 1 {
		t.Fatalf("the log has %d lines, want one for the newer release", len(lines))
	}

	var got string
	for _, e := range lines[0].ContextMap()["changes"].([]Entry) {
		got += e.Change + " " + string(e.ID) + ", "
	}
	if want := "deploy /shop/web, deploy /shop/report, remove /shop/old, "; got != want {
		t.Errorf("changes = %q, want %q", got, want)
	}
}

// The version of the tree does not list a removal that waits for the other steps of its deployment.
func TestNewLeaderAuditsDeferredRemovalOfRollback(t *testing.T) { // S8
	for _, hasEnded := range []bool{false, true} {
		g, seen := newTestGuard(t, func(http.ResponseWriter, *http.Request) {})
		s, now := state.New(), core.NewTimestamp(time.Now())
		restored, removed := core.SpecChange{ID: "/shop/web", To: now}, core.SpecChange{ID: "/shop/new", From: 1, IsDeferred: !hasEnded}
		s.PutReleaseRecord(&core.ReleaseRecord{Version: now, Action: core.ReleaseRollback})
		s.SetRoot(&core.RootVersion{Version: now, Specs: []core.SpecChange{restored}})
		if specs := []core.SpecChange{removed, restored}; hasEnded {
			s.AddEndedDeployment(&core.EndedDeployment{ID: "d", Version: now, Specs: specs})
		} else {
			s.PutDeployment(&core.Deployment{ID: "d", Version: now, Specs: specs})
		}

		AuditLastReleases(g.Audit, &s.View)
		if got := seen.TakeAll()[0].ContextMap()["changes"].([]Entry); len(got) != 2 || got[1].ID != removed.ID {
			t.Errorf("deployment has ended: %t: changes = %v, want the restored and the removed app", hasEnded, got)
		}
	}
}
