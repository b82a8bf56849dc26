package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
)

func (r *rig) wantNote(id core.PathID, phrase string) {
	r.t.Helper()
	if notes := r.explain(id).Notes; !strings.Contains(strings.Join(notes, " "), phrase) {
		r.t.Errorf("notes of %s = %q, want %q", id, notes, phrase)
	}
}

func TestNotesNameHoldsAndKills(t *testing.T) {
	for phrase, prepare := range map[string]func(*rig){
		"--task_launch_timeout": func(r *rig) {
			r.put(`{"id":"/web"}`)
			r.offer("a")
			r.wait(6 * time.Minute)
			r.status(r.ids("/web")[0], "TASK_KILLED")
			r.launchAndRun("/web", "a")
		},
		"maxConsecutiveFailures": func(r *rig) { r.probeRounds(2, r.healthyApp("/web", 1, 1), ProbeFailed) },
		"unreachableStrategy":    func(r *rig) { r.status(r.deployRunning(`{"id":"/web"}`)[0], "TASK_UNREACHABLE") },
		"--safe_mode_timeout":    func(r *rig) { r.probeRounds(2, r.healthyApp("/web", 8, 1), ProbeUnanswered) },
		"held because safe mode": func(r *rig) { r.probeRounds(2, r.healthyApps(1), ProbeUnanswered) },
	} {
		r := newRig(t)
		prepare(r)
		r.wantNote("/web", phrase)
	}
}

func TestRollbackIsNotedUntilTheNextRelease(t *testing.T) {
	const note = "Stadion rolled back a deployment"
	r, _ := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"slow","labels":{"STADION_ROLLBACK":"timeout=30s"}}`)
	r.wait(time.Minute)
	r.converge("a", "/web")
	r.scale("/web", 2, core.Author{})
	r.converge("a", "/web")
	r.wantNote("/web", note)
	r.wantNote("/web", "The current version, v3, restores v1.")

	r.put(`{"id":"/web","cmd":"fix"}`)
	r.converge("a", "/web")
	if notes := r.explain("/web").Notes; strings.Contains(strings.Join(notes, " "), note) {
		t.Errorf("notes after a successful release = %q, want none about the rollback", notes)
	}
}

func TestOrphanIsReportedAndWipedOnlyByName(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.change(core.Change{Remove: []core.PathID{"/db"}})
	r.status(id, "TASK_KILLED")
	larger := testApp(t, db)
	larger.Disk = 100
	r.change(core.Change{Put: []core.RunSpec{larger}})
	r.wantNote("/db", state.WipeRequest(r.get(id)))

	wipe := KillInstances{IDs: []core.InstanceID{id}, Wipe: true}
	if _, _, err := r.request(wipe); err == nil || !r.get(id).IsOrphaned() {
		t.Errorf("wipe of an unexpected orphan = %v, want an error and no change", err)
	}
	wipe.Orphans = wipe.IDs
	r.mustRequest(wipe)
	if !r.get(id).IsDestructionDue() {
		t.Error("IsDestructionDue() = false after a wipe that names the orphan, want true")
	}
}
