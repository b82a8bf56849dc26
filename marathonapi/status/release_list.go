package status

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// A release is a change that gets a version number: a new configuration, a restart, a move or a rollback. The list of an app's
// releases comes from its stored versions, so it covers every API and outlives the records of deployments. Those records only add
// why a release has ended.

// releaseLog holds the stored facts about the releases of one app or pod. Building it reads nothing about other apps.
type releaseLog struct {
	*Reader
	id       core.PathID
	versions []core.RunSpec  // oldest first
	releases []listedRelease // oldest first
	// changed holds the IDs of the running and finished deployments that have changed the app or pod.
	changed map[string]bool
}

// listedRelease is a release with the records that concern it.
type listedRelease struct {
	at    core.Timestamp // LastConfigChangeAt of its versions
	first int            // index of its oldest stored version

	deployment string                // ID of the deployment that began it; empty if unknown
	by         core.Author           // of that deployment
	failure    *core.EndedDeployment // in which the server has halted or withdrawn it; may be nil
	wasStopped bool                  // the last deployment that upgraded to it was stopped
}

// Releases returns a page of the releases of an app or pod, which may have been deleted, newest first. It returns a NotFound error
// for any other ID.
func (r *Reader) Releases(id core.PathID) (*types.ReleaseList, error) {
	versions := r.View.SpecVersions(id)
	if len(versions) == 0 || !r.CanView(id) {
		return nil, notFound("There is no app or pod " + string(id) + ".")
	}

	log := r.newReleaseLog(id, versions)
	newestFirst := slices.Clone(log.releases)
	slices.Reverse(newestFirst)

	rows, page := paginate(r, newestFirst)
	list := &types.ReleaseList{Page: page, Rows: []types.HistoryEvent{}}
	for _, release := range rows {
		e := log.versionEvent(release.first)

		// The oldest stored version is a later scaling, whose author did not make the release.
		if e.Stamp != release.at {
			e.ChangeInfo, e.Text, e.Fields, e.Before = types.NewChangeInfo(release.at, release.by), "deployed it", nil, 0
		}
		list.Rows = append(list.Rows, e)
	}
	return list, nil
}

func (r *Reader) newReleaseLog(id core.PathID, versions []core.RunSpec) *releaseLog {
	log := &releaseLog{Reader: r, id: id, versions: versions, changed: map[string]bool{}}
	for n, v := range versions {
		at := v.SpecVersionInfo().LastConfigChangeAt
		if n == 0 || at != versions[n-1].SpecVersionInfo().LastConfigChangeAt {
			log.releases = append(log.releases, listedRelease{at: at, first: n})
		}
	}

	// A deployment also lists the apps whose work it only takes over. They get no version from it.
	isChange := func(c core.SpecChange, version core.Timestamp) bool { return c.To == version || c.HasRemoved() }
	if d, isRunning := r.View.DeploymentOf(id); isRunning {
		c, isListed := d.ChangeOf(id)
		log.changed[d.ID] = isListed && isChange(c, d.Version)
	}

	ended := slices.Collect(r.View.EndedDeploymentsOf(id))
	for _, d := range ended {
		c, _ := d.ChangeOf(id)
		log.changed[d.ID] = isChange(c, d.Version)
	}
	for _, d := range slices.Backward(ended) {
		log.addDeployment(d)
	}
	return log
}

// releaseAt returns the release that was current at a time, or nil if it is no longer stored.
func (l *releaseLog) releaseAt(at core.Timestamp) *listedRelease {
	n, isExact := slices.BinarySearchFunc(l.releases, at, func(r listedRelease, at core.Timestamp) int { return cmp.Compare(r.at, at) })
	if isExact {
		return &l.releases[n]
	}

	// A release that is still in use outlasts later ones.
	if n == 0 || (n < len(l.releases) && l.numberOf(l.releases[n]) > l.numberOf(l.releases[n-1])+1) {
		return nil
	}
	return &l.releases[n-1]
}

func (l *releaseLog) numberOf(r listedRelease) int {
	return l.versions[r.first].SpecVersionInfo().Number
}

// addDeployment records what a finished deployment says about the releases. Later deployments must be added later.
func (l *releaseLog) addDeployment(d *core.EndedDeployment) {
	c, _ := d.ChangeOf(l.id)
	if release := l.releaseAt(c.To); release != nil && release.at == c.To && release.deployment == "" {
		release.deployment, release.by = d.ID, d.By
		release.wasStopped = d.Result == core.ResultStopped
	}

	// A release can outlive the deployment that began it, so the failure is attributed by its time.
	if f := d.Failure; f != nil && (f.Spec == l.id || l.wasUndone(d)) && !c.IsDeferred {
		failedAt := cmp.Or(f.RestoredAt, d.EndedAt+1) - 1
		if f.Spec == l.id {
			failedAt = cmp.Or(f.Candidate, failedAt)
		}
		if release := l.releaseAt(failedAt); release != nil {
			release.failure = d
		}
	}
}

// wasUndone reports whether the rollback that ended a deployment has changed the app or pod, or has canceled its deletion. The other
// apps of the deployment keep their new versions.
func (l *releaseLog) wasUndone(d *core.EndedDeployment) bool {
	if c, _ := d.ChangeOf(l.id); c.IsDeferred {
		return true
	}

	// An automatic rollback names the version that it has created. That of a user is known only by its deployment.
	if f := d.Failure; f != nil && f.Spec != l.id {
		if _, isRestored := l.View.SpecAt(l.id, f.RestoredAt); isRestored {
			return true
		}
	}
	return l.changed[d.Successor]
}

// listsFailure reports whether the event of a release since the given time has the cause of a deployment's failure.
func (l *releaseLog) listsFailure(d *core.EndedDeployment, since core.Timestamp) bool {
	k := slices.IndexFunc(l.releases, func(r listedRelease) bool { return r.failure == d })
	if k < 0 || l.releases[k].at < since {
		return false
	}

	var e types.HistoryEvent
	l.addOutcome(&e, k)
	return e.FailedAt == d.EndedAt
}

// versionEvent returns the history event for the version with the given index. It has a result if that version begins a release.
func (l *releaseLog) versionEvent(n int) types.HistoryEvent {
	v := l.versions[n]
	e := types.HistoryEvent{
		ChangeInfo: types.NewChangeInfo(v.SpecVersion(), v.SpecVersionInfo().By),
		Text:       describeOldestVersion(v).Verb + " it",
		Version:    format.Version(v),
		Stamp:      v.SpecVersion(),
	}
	if n > 0 {
		e = l.changeEvent(l.versions[n-1], v)
	}

	k, isRelease := slices.BinarySearchFunc(l.releases, n, func(r listedRelease, n int) int { return cmp.Compare(r.first, n) })
	if !isRelease {
		return e
	}

	e.Deployment = l.releases[k].deployment
	l.addOutcome(&e, k)
	if l.endsFailedRestart(k) {
		e.Text = "ended the failed restart, which left nothing to restore"
	} else if restored := v.SpecVersionInfo().RestoredFrom; restored != 0 {
		e.Restores = format.VersionNumber(restored)
		e.Undoes = findUndoneChanges(l.versions, v)
	}
	return e
}

// endsFailedRestart reports whether the server has created release k to withdraw a restart.
func (l *releaseLog) endsFailedRestart(k int) bool {
	if k == 0 || l.releases[k-1].failure == nil {
		return false
	}

	f := l.releases[k-1].failure.Failure
	return f.IsRestart && f.Spec == l.id && f.RestoredAt == l.releases[k].at
}

// addOutcome adds the outcome of release k to its event, with the evidence for a failure and the progress of an unfinished release.
func (l *releaseLog) addOutcome(e *types.HistoryEvent, k int) {
	release := l.releases[k]
	current, exists := l.View.Spec(l.id)
	if exists && k == len(l.releases)-1 {
		l.addCurrentOutcome(e, release, current)
	} else {
		e.Outcome = l.pastOutcome(k)
	}

	// A halted release that is deployed again gets no new number, and may then succeed.
	hasFailed := slices.Contains([]types.Outcome{types.OutcomeFailed, types.OutcomeHalted, types.OutcomeRolledBack}, e.Outcome)
	if !hasFailed {
		return
	}

	d := release.failure
	if halt := l.View.HaltOf(l.id); halt != nil && halt.Candidate == release.at && halt.Reason != "" {
		// The record of a halt outlasts that of its deployment.
		d = &core.EndedDeployment{EndedAt: halt.At, Reason: halt.Reason, Failure: &halt.ReleaseFailure,
			Specs: []core.SpecChange{{ID: l.id}}}
	}
	if d == nil {
		return
	}

	failure := l.failureOf(d)
	e.Cause, e.FailedAt = failure.Cause, d.EndedAt
	if failure.Spec == l.id {
		e.FailedTask = failure.Task
	}
}

// pastOutcome returns the outcome of a release that is not the current definition.
func (l *releaseLog) pastOutcome(k int) types.Outcome {
	release := l.releases[k]
	if l.isLive(release) {
		return types.OutcomeLive
	}

	if d := release.failure; d != nil {
		switch {
		case d.Failure.Spec != l.id:
			return types.OutcomeRolledBack
		case d.Result != core.ResultHalted:
			return types.OutcomeFailed
		case !l.hasSucceededSince(release):
			return types.OutcomeHalted
		}
	}

	if k == len(l.releases)-1 {
		return types.OutcomeDeleted
	}

	next := l.versions[l.releases[k+1].first]
	isAdjacent := l.numberOf(l.releases[k+1]) == l.numberOf(release)+1
	restored := next.SpecVersionInfo().RestoredFrom
	switch {
	case isAdjacent && next.SpecVersionInfo().RecreatedAt == next.SpecVersion():
		return types.OutcomeDeleted
	case isAdjacent && restored != 0 && restored != l.numberOf(release):
		return types.OutcomeRolledBack
	}
	return types.OutcomeReplaced
}

// hasSucceededSince reports whether a halted release has been deployed again, and has become one of the last two stable versions.
func (l *releaseLog) hasSucceededSince(release listedRelease) bool {
	stable := l.View.Stable(l.id)
	return l.includes(release, stable.Stable) || l.includes(release, stable.Previous)
}

// includes reports whether a stored version belongs to a release.
func (l *releaseLog) includes(release listedRelease, version core.Timestamp) bool {
	v, isStored := l.View.SpecAt(l.id, version)
	return isStored && v.SpecVersionInfo().LastConfigChangeAt == release.at
}

// isLive reports whether an earlier release is the last one that has worked, and still has instances beside those of a later one.
func (l *releaseLog) isLive(release listedRelease) bool {
	stable, hasStable := l.View.StableSpec(l.id)
	if !hasStable || stable.SpecVersionInfo().LastConfigChangeAt != release.at {
		return false
	}

	for i := range l.View.InstancesOf(l.id) {
		isOwn := l.includes(release, i.Version) || slices.Contains(stable.SpecVersionInfo().SameConfigAs, i.Version)
		if isOwn && i.Goal == core.GoalRunning {
			return true
		}
	}
	return false
}

// addCurrentOutcome adds the outcome of the release that is the current definition, and its steps if it is unfinished.
func (l *releaseLog) addCurrentOutcome(e *types.HistoryEvent, release listedRelease, current core.RunSpec) {
	running, halt := l.View.Release(l.id), l.View.HaltOf(l.id)
	d, isDeploying := l.deploymentOfRelease(release)
	isOutdated := deployments.CountOutdated(current, l.View.InstancesOf(l.id)) > 0

	switch {
	case halt != nil && halt.Reason != "":
		e.Outcome = types.OutcomeHalted
	case halt != nil:
		e.Outcome = types.OutcomeStopped
	case running.Is(core.ReleaseWaiting), isDeploying && running == nil && !hasReached(d, l.id):
		e.Outcome = types.OutcomeWaiting
	case running.Is(core.ReleaseCanary):
		e.Outcome = types.OutcomeCanary
	case running != nil, isDeploying:
		e.Outcome = types.OutcomeDeploying
	case release.wasStopped && isOutdated:
		e.Outcome = types.OutcomeStopped
	case l.View.Stable(l.id).Covers(current):
		e.Outcome = types.OutcomeLive
		return
	default:
		e.Outcome = types.OutcomeUnproven
		return
	}

	if isDeploying {
		e.Deployment = d.ID
	}

	// The steps are counted from the current instances, which no longer show how far a stopped release got once it has been scaled.
	hasOtherCount := func(v core.RunSpec) bool { return v.InstanceCount() != current.InstanceCount() }
	if e.Outcome != types.OutcomeStopped || !slices.ContainsFunc(l.versions[release.first:], hasOtherCount) {
		e.Steps = l.countSteps(release, current, d)
	}
}

// deploymentOfRelease returns the running deployment that carries out the newest release. A later scaling is not such a deployment.
func (l *releaseLog) deploymentOfRelease(release listedRelease) (*core.Deployment, bool) {
	d, isHeld := l.View.HolderOf(l.id)
	if !isHeld {
		return nil, false
	}

	c, _ := d.ChangeOf(l.id)
	isUpgrade := slices.ContainsFunc(d.Steps, func(step core.Step) bool {
		a, hasAction := step.ActionOn(l.id)
		return hasAction && a.Kind == core.ActionRestart
	})
	if c.To != release.at && !isUpgrade && l.View.Release(l.id) == nil {
		return nil, false
	}
	return d, true
}

// hasReached reports whether a deployment has begun its last action on a spec.
func hasReached(d *core.Deployment, id core.PathID) bool {
	return !slices.ContainsFunc(d.Steps[min(d.CurrentStep, len(d.Steps)):], func(step core.Step) bool {
		_, hasAction := step.ActionOn(id)
		return hasAction
	})
}

// countSteps returns the progress of the newest release. The deployment is nil if none carries it out.
func (l *releaseLog) countSteps(release listedRelease, current core.RunSpec, d *core.Deployment) []types.ReleaseStep {
	view := observed.ActionView(l.View, l.Now, core.Action{Kind: core.ActionRestart, Spec: l.id, Version: current.SpecVersion()}, d)
	classifier := explain.NewClassifier(l.View, &l.Offers, l.id, l.Now)

	var started, old int
	var available []*core.Instance
	for _, i := range view.Instances {
		switch {
		case !current.SpecVersionInfo().IsUpToDate(i.Version):
			if i.IsLaunched() {
				old++
			}
		case i.Condition == core.Running && !i.IsTerminating():
			started++
			if classifier.Status(i).IsServing() {
				available = append(available, i)
			}
		}
	}

	total := current.InstanceCount()
	if view.Release.NeedsPromotion() {
		total = deployments.PlannedCanaries(current, view.Release)
	}

	steps := []types.ReleaseStep{
		{Name: types.StepStart, Done: min(started, total), Total: total},
		{Name: types.StepPassChecks, Done: min(len(available), total), Total: total},
	}
	if view.HealthyTimeMs > 0 {
		steady := view.CountStayedHealthy(available)
		steps = append(steps, types.ReleaseStep{Name: types.StepStayHealthy, Done: min(steady, total), Total: total})
	}
	if view.Release.NeedsPromotion() {
		steps = append(steps, types.ReleaseStep{Name: types.StepPromote, Total: 1})
	}

	before := old
	if isUpdate := release.first > 0 && current.SpecVersionInfo().RecreatedAt != release.at; isUpdate {
		before = max(old, l.versions[release.first-1].InstanceCount())
	}
	if before > 0 {
		steps = append(steps, types.ReleaseStep{Name: types.StepStopOld, Done: before - old, Total: before})
	}
	return steps
}
