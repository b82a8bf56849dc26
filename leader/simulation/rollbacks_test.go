package simulation

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

const (
	seenDeadline        = "rollbacks after a deadline"
	seenFailureRollback = "rollbacks after failures"
)

// hasElapsed reports whether a true duration covers a timeout, allowing for a fast clock and for a slow commit.
func hasElapsed(trueMs, timeoutMs int64) bool { return trueMs >= timeoutMs*9/10-2000 }

// engineOf returns the engine on which a spec is meant to run.
func engineOf(spec core.RunSpec) core.Engine {
	if stored := spec.SpecVersionInfo().Engine; stored != "" {
		return core.ParseEngine(stored)
	}
	return core.ParseEngine(spec.SpecLabels()[core.LabelEngine])
}

// releaseKey identifies the release of a spec. The key stays the same if the release continues in another deployment.
func releaseKey(v *state.View, id core.PathID) string {
	d, _ := v.HolderOf(id)
	return cmp.Or(d.Origin, d.ID) + string(id)
}

// watchDeployments adds the true time since the previous batch to each release that safe mode has not held up.
func (j *checker) watchDeployments(l *server) {
	h := l.history
	for id := range h.prev.Releases() {
		if _, isHeld := h.prev.HolderOf(id); !isHeld {
			j.w.fail("R9: the release of %s has no deployment", id)
			return
		}

		if spec, _ := h.prev.Spec(id); !isInSafeMode(&h.prev.View, engineOf(spec)) {
			h.watchedMs[releaseKey(&h.prev.View, id)] += int64(j.w.clock.now - h.prevAt)
		}
	}
}

// checkAutomaticRollback checks that a deadline rolls a deployment back only after this leader has watched the whole
// deadline pass outside safe mode (I15, I17).
func (j *checker) checkAutomaticRollback(l *server, ended *core.EndedDeployment) {
	w := j.w
	if ended.Result != core.ResultRolledBack || ended.EndedBy.Client != core.ClientServer {
		return
	}
	w.client.noticeRollback(ended)

	d, isKnown := l.history.prev.Deployment(ended.ID)
	if !isKnown {
		return
	}

	if isAboutResponses(ended.Reason) {
		j.checkResponseRollback(l, ended)
		return
	}
	if !strings.Contains(ended.Reason, "deadline") {
		w.Seen[seenFailureRollback]++
		return
	}

	w.Seen[seenDeadline]++
	var watchedMs int64
	isDue := false
	for id, r := range l.history.prev.Releases() { // The release that timed out may be a dependency in another deployment.
		waitsForIt := func(c core.SpecChange) bool {
			return dependsOnAny(&l.history.prev.View, c.ID, []core.PathID{id}, map[core.PathID]bool{})
		}
		if _, isAffected := d.ChangeOf(id); isAffected || slices.ContainsFunc(d.Specs, waitsForIt) {
			watchedMs = l.history.watchedMs[releaseKey(&l.history.prev.View, id)]
			hasTimedOut := r.Policy.TimeoutSeconds > 0 && hasElapsed(watchedMs, int64(r.Policy.TimeoutSeconds)*1000)
			isDue = isDue || hasTimedOut
		}
	}

	if !isDue {
		w.fail("I15 deadline: deployment %s is rolled back, but the leader has watched it for only %d ms", d.ID, watchedMs)
	}
}

// noticeRollback makes the client forget what it has read about the specs of a deployment that the server rolled back.
// After the fault period, the client also cleans up again, because the rollback may have removed the target of a bound
// app or replaced other deployments.
func (c *client) noticeRollback(ended *core.EndedDeployment) {
	for _, s := range ended.Specs {
		delete(c.last, s.ID)
		delete(c.known, s.ID)
	}
	if !c.w.faults {
		c.w.clock.after(5000, c.cleanUp)
	}
}

// jumpClock moves the leader's clock forward. The scheduler's clock never goes back within a term.
func (w *World) jumpClock() {
	l := w.leader
	if !l.isServing() {
		return
	}

	ms := 120_000 + w.rnd.Int64N(hourMs)
	w.tracef("the clock of server %d jumps by %d ms", l.number, ms)
	l.skew += core.Timestamp(ms)
	l.after(0, l.runLoop)
}
