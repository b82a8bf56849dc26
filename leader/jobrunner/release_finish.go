package jobrunner

// This file finishes releases. Its cost is linear in their size: a change of an app judges only that app and the first one that is not
// stable yet, and a record is written only when its state changes or a member is skipped.

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/leader/observed"
)

// openRelease is the working copy of a record that has not ended. A new leader rebuilds it from the record.
type openRelease struct {
	core.ReleaseRecord
	deletes   map[string]bool // the names of the deletions
	isChanged bool            // the stored record is out of date

	stable  int // the number of Awaits at the start that were found to be stable
	saved   int // the number of Jobs at the start that need no more work
	deleted int // the same for Deletions
}

// releaseIndex finds the unfinished releases.
type releaseIndex struct {
	byVersion map[string]*openRelease
	byAwaited map[core.PathID][]*openRelease
	byMember  map[string][]*openRelease // by the key of a job, or the name of a deletion

	dirty      ordered.Set[string]        // the versions that Settle has to visit, oldest first
	dirtySpecs ordered.Queue[core.PathID] // the awaited specs that Settle has to judge
	changed    []*openRelease             // the releases that Settle has to store
}

func newReleaseIndex() releaseIndex {
	return releaseIndex{
		byVersion: map[string]*openRelease{},
		byAwaited: map[core.PathID][]*openRelease{},
		byMember:  map[string][]*openRelease{},
	}
}

// MarkSpecDirty makes the next Settle judge the releases that wait for an app or pod.
func (jr *Runner) MarkSpecDirty(id core.PathID) {
	if len(jr.releases.byAwaited[id]) > 0 {
		jr.releases.dirtySpecs.Add(id)
	}
}

// MarkReleaseDirty makes the next Settle visit the release whose version has the given string form.
func (jr *Runner) MarkReleaseDirty(version string) { jr.releases.dirty.Insert(version) }

// IsBusyWith reports whether the next batch has work to do for a release.
func (jr *Runner) IsBusyWith(version core.Timestamp) bool {
	return jr.releases.dirty.Contains(version.String())
}

// CancelDeletion keeps every unfinished release from deleting the app, pod or job with the given ID or key. A user who deploys an
// object wants it to exist, even if its definition is unchanged.
func (jr *Runner) CancelDeletion(name string) {
	jr.cancelDeletion(name, "it was deployed again in the meantime")
}

func (jr *Runner) cancelDeletion(name, reason string) {
	for _, w := range jr.releases.byMember[name] {
		if w.deletes[name] {
			jr.skip(w, name, reason)
		}
	}
}

// openRelease starts to follow a stored record.
func (jr *Runner) openRelease(r *core.ReleaseRecord) {
	w := &openRelease{ReleaseRecord: *r, deletes: map[string]bool{}}
	w.Skipped = maps.Clone(r.Skipped)

	x := &jr.releases
	x.byVersion[r.Version.String()] = w
	x.dirty.Insert(r.Version.String())
	for _, a := range r.Awaits {
		x.byAwaited[a.ID] = append(x.byAwaited[a.ID], w)
		x.dirtySpecs.Add(a.ID)
	}
	for _, key := range r.Jobs {
		x.byMember[string(key)] = append(x.byMember[string(key)], w)
	}
	for _, d := range r.Deletions {
		w.deletes[d.Name()] = true
		x.byMember[d.Name()] = append(x.byMember[d.Name()], w)
	}
}

// closeRelease stops following a release.
func (jr *Runner) closeRelease(w *openRelease) {
	x := &jr.releases
	delete(x.byVersion, w.Version.String())
	for _, a := range w.Awaits {
		removeFromIndex(x.byAwaited, a.ID, w)
	}
	for _, key := range w.Jobs {
		removeFromIndex(x.byMember, string(key), w)
	}
	for name := range w.deletes {
		removeFromIndex(x.byMember, name, w)
	}
}

func removeFromIndex[K comparable](index map[K][]*openRelease, key K, w *openRelease) {
	index[key] = slices.DeleteFunc(index[key], func(other *openRelease) bool { return other == w })
	if len(index[key]) == 0 {
		delete(index, key)
	}
}

// markChanged makes Settle store a release at the end of the batch.
func (jr *Runner) markChanged(w *openRelease) {
	if !w.isChanged {
		w.isChanged = true
		jr.releases.changed = append(jr.releases.changed, w)
	}
}

// skip records why a job or deletion is not applied, unless it has a reason already.
func (jr *Runner) skip(w *openRelease, name, reason string) {
	if w.Skipped[name] == "" {
		w.Skipped = withReason(w.Skipped, name, reason)
		jr.markChanged(w)
	}
}

// settleReleases judges the changed apps and pods, and advances the affected releases until the batch is full.
func (jr *Runner) settleReleases() {
	x := &jr.releases
	for {
		jr.judgeDirtySpecs()

		version, isDirty := x.dirty.Min()
		if !isDirty {
			return
		}

		// A later release may need the jobs of this one, so it has to wait for the next batch too.
		if w := x.byVersion[version]; w != nil && !jr.advanceRelease(w) {
			jr.batchLimit.RequestNextBatch()
			return
		}
		x.dirty.Delete(version)
	}
}

func (jr *Runner) judgeDirtySpecs() {
	x := &jr.releases
	for x.dirtySpecs.Len() > 0 {
		id := x.dirtySpecs.Pop()
		for _, w := range slices.Clone(x.byAwaited[id]) {
			if w.Phase != core.PhaseOpen {
				continue
			}

			a, _ := w.Awaited(id)
			if rejection := observed.JudgeAwaited(&jr.state.View, &w.ReleaseRecord, a, jr.now()).Rejection; rejection != "" {
				jr.failRelease(w, id, rejection)
			} else {
				x.dirty.Insert(w.Version.String())
			}
		}
	}
}

// storeReleases writes the changed records.
func (jr *Runner) storeReleases() {
	for _, w := range jr.releases.changed {
		w.isChanged = false
		r := w.ReleaseRecord
		r.Skipped = maps.Clone(w.Skipped)
		jr.state.PutReleaseRecord(&r)
	}
	jr.releases.changed = nil
}

// expireReleases drops the records that exceed the limits.
func (jr *Runner) expireReleases() {
	for version, isExpired := jr.state.ExpiredReleaseRecord(); isExpired; version, isExpired = jr.state.ExpiredReleaseRecord() {
		if w := jr.releases.byVersion[version.String()]; w != nil {
			jr.closeRelease(w)
		}
		jr.state.RemoveReleaseRecord(version)
	}
}

// advanceRelease does the work that is due for a release. It returns false if the work has to continue in the next batch.
func (jr *Runner) advanceRelease(w *openRelease) bool {
	if w.Phase == core.PhaseOpen {
		if !jr.areAppsStable(w) {
			return true
		}
		w.Phase = core.PhaseFinishing
		jr.markChanged(w)
	}

	for ; w.saved < len(w.Jobs); w.saved++ {
		staged := jr.state.StagedFor(&w.ReleaseRecord, w.Jobs[w.saved])
		if staged == nil || w.Action != core.ReleaseDeploy {
			continue
		}
		if !jr.hasBatchSpaceForJobs() {
			return false
		}
		jr.saveStaged(staged)
		jr.batchLimit.Spend(jobEffort)
	}

	// An unchanged app does not hold up the jobs, but it may be the successor of an app that the release deletes.
	if id := jr.findBrokenSpec(w); id != "" {
		jr.failRelease(w, id, string(id)+" is not running a stable version")
		return true
	}

	for ; w.deleted < len(w.Deletions) && w.Deletions[w.deleted].Job != ""; w.deleted++ {
		if !jr.hasBatchSpaceForJobs() || !jr.deleteJobOfRelease(w, w.Deletions[w.deleted]) {
			return false
		}
		jr.batchLimit.Spend(jobEffort)
	}
	jr.deleteSpecsOfRelease(w)

	jr.endRelease(w, core.PhaseDone)
	return true
}

// areAppsStable reports whether a release need not wait for any app or pod.
func (jr *Runner) areAppsStable(w *openRelease) bool {
	// An app that was stable earlier may have changed again, so the last one is followed by a check of all.
	for range 2 {
		for ; w.stable < len(w.Awaits); w.stable++ {
			verdict := observed.JudgeAwaited(&jr.state.View, &w.ReleaseRecord, w.Awaits[w.stable], jr.now())
			if verdict.RecheckAt != 0 {
				jr.scheduler.SettleReleaseBy(w.Version.String(), verdict.RecheckAt)
			}
			if verdict.Rejection != "" {
				jr.failRelease(w, w.Awaits[w.stable].ID, verdict.Rejection)
			}
			if verdict != (observed.AwaitVerdict{}) {
				return false
			}
		}
		w.stable = 0
	}
	return true
}

// findBrokenSpec returns an app or pod of a release that does not work, if the release is about to begin with its deletions.
func (jr *Runner) findBrokenSpec(w *openRelease) core.PathID {
	if w.Action != core.ReleaseDeploy || w.deleted > 0 || !slices.ContainsFunc(w.Deletions, jr.isDueIn(w)) {
		return ""
	}

	for _, id := range w.Specs {
		_, wasAwaited := w.Awaited(id)
		if spec, exists := jr.state.Spec(id); exists && !wasAwaited && !observed.IsWorking(&jr.state.View, spec) {
			return id
		}
	}
	return ""
}

// isDueIn returns a function that reports whether a release still has to carry out a deletion.
func (jr *Runner) isDueIn(w *openRelease) func(core.ReleaseDeletion) bool {
	return func(d core.ReleaseDeletion) bool {
		if d.Job != "" {
			return w.Skipped[d.Name()] == "" && versionOf(&jr.state.View, d.Job) != 0
		}
		_, exists := jr.state.Spec(d.ID)
		return w.Skipped[d.Name()] == "" && exists && !jr.state.AwaitsRemoval(d.ID)
	}
}

// deleteJobOfRelease deletes a job, or records why not. It returns false if the deletion has to continue in the next batch.
func (jr *Runner) deleteJobOfRelease(w *openRelease, d core.ReleaseDeletion) bool {
	e, _ := jr.state.Job(d.Job)
	switch {
	case !jr.isDueIn(w)(d):
	case e.Version != d.Version || jr.state.JobRelease(d.Job).Staged != nil:
		jr.skip(w, d.Name(), reasonChanged)
	case w.Action == core.ReleaseDeploy && len(e.Active()) > 0:
		jr.skip(w, d.Name(), "it has an active run")
	case len(Dependents(&jr.state.View, d.Job)) > 0:
		jr.skip(w, d.Name(), reasonNeeded)
	case e.Workflow != nil && !jr.stopWorkflowRuns(e):
		return false
	case d.With != "":
		jr.deleteJob(d.Job, w.By, core.DeletedGroup{ID: d.With, Version: w.Version})
	default:
		jr.deleteJob(d.Job, w.By, core.DeletedGroup{})
	}
	return true
}

// deleteSpecsOfRelease deletes the apps and pods of a release in one deployment, and records why it keeps the others.
func (jr *Runner) deleteSpecsOfRelease(w *openRelease) {
	var ids []core.PathID
	for _, d := range w.Deletions[w.deleted:] {
		spec, _ := jr.state.Spec(d.ID)
		switch {
		case !jr.isDueIn(w)(d):
		case spec.SpecVersionInfo().LastConfigChangeAt != d.Version:
			jr.skip(w, d.Name(), reasonChanged)
		case spec.IsResident():
			jr.skip(w, d.Name(), "it has persistent volumes")
		case !w.Force && jr.hasLaterDeployment(w, d.ID):
			jr.skip(w, d.Name(), "a later deployment is changing it")
		default:
			ids = append(ids, d.ID)
		}
	}

	// An app that stays for one reason can keep others for the other reason.
	for before := 0; len(ids) != before; {
		before = len(ids)
		neededBy := observed.NeededSpecs(&jr.state.View, nil, ids)
		isShared := jr.findSharedDeployments(ids)
		ids = slices.DeleteFunc(ids, func(id core.PathID) bool {
			if neededBy[id] != "" {
				jr.skip(w, string(id), "another app, pod or group depends on it")
			} else if isShared[id] && !w.Force {
				jr.skip(w, string(id), "its running deployment also changes other apps, and only a forced release cancels that")
			}
			return w.Skipped[string(id)] != ""
		})
	}
	if len(ids) == 0 {
		return
	}

	var err error
	if w.Removal, err = jr.scheduler.RemoveSpecs(ids, w.By); err != nil {
		for _, id := range ids {
			jr.skip(w, string(id), "the deletion was rejected: "+err.Error())
		}
	}
}

// hasLaterDeployment reports whether a deletion would cancel a deployment that has started after the release. The permission to
// cancel was checked only for the deployments that were running when the release was accepted.
func (jr *Runner) hasLaterDeployment(w *openRelease, id core.PathID) bool {
	d := jr.findBlockingDeployment(id, w.By)
	return d != nil && d.Version > w.Version
}

// findSharedDeployments returns the obsolete specs whose running deployments also change a spec that stays.
func (jr *Runner) findSharedDeployments(obsolete []core.PathID) map[core.PathID]bool {
	members := map[*core.Deployment][]core.PathID{}
	for _, id := range obsolete {
		if d, isLocked := jr.state.DeploymentOf(id); isLocked {
			members[d] = append(members[d], id)
		}
	}

	isShared := map[core.PathID]bool{}
	for d, ids := range members {
		for _, id := range ids {
			isShared[id] = len(d.Specs) > len(ids)
		}
	}
	return isShared
}

// failRelease drops the remaining jobs and deletions of a release. The argument cause is the app or pod that the reason names, if any.
func (jr *Runner) failRelease(w *openRelease, cause core.PathID, reason string) {
	const dropped = "the release has failed"

	for _, key := range w.Jobs {
		holders := jr.holdersOf(key)
		if !slices.Contains(holders, w) {
			continue
		}

		jr.skip(w, string(key), dropped)
		if len(holders) == 1 {
			jr.discardStaged(key, reason)
		}
	}

	for _, d := range w.Deletions[w.deleted:] {
		if _, exists := jr.state.Spec(d.ID); exists || jr.isDueIn(w)(d) {
			jr.skip(w, d.Name(), dropped)
		}
	}

	w.Reason, w.FailedSpec = reason, cause
	jr.endRelease(w, core.PhaseFailed)
}

func (jr *Runner) endRelease(w *openRelease, phase core.ReleasePhase) {
	w.Phase, w.EndedAt = phase, jr.now()
	jr.markChanged(w)
	jr.closeRelease(w)
}
