package machine

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
)

// This file accepts the apps, jobs and deletions of a request together. Package jobrunner finishes the release.

// ReleaseJobs is like UpdateTree for a release that does not change the tree. The result is an UpdateResult without a deployment.
type ReleaseJobs struct{ Release *jobrunner.Release }

func (ReleaseJobs) command() {}

// releaseReply is the result of an accepted release.
type releaseReply struct {
	request uint64
	result  UpdateResult
}

// releaseJobs handles a ReleaseJobs command.
func (m *Machine) releaseJobs(id uint64, r *jobrunner.Release) {
	if err := m.admitRelease(r, storageDemand{}); err != nil {
		m.reply(id, nil, err)
		return
	}

	version := m.nextVersion()
	m.jobs.Accept(r, version, nil)
	m.releaseReplies = append(m.releaseReplies, releaseReply{request: id, result: UpdateResult{Version: version}})
}

// releaseTree stores a change of the tree and the rest of its release in the same batch. On an error it changes nothing.
func (m *Machine) releaseTree(id uint64, ch core.Change, origin *RequestOrigin, r jobrunner.Release) error {
	ch.Owner = m.budget.newOwner(ch)
	admitted, err := m.admitChange(ch, rollback{})
	if err != nil {
		m.publishFailedChange(cmp.Or(ch.GroupID, core.Root), err.Error())
		return err
	}

	r.Specs = DefinedSpecs(ch)
	if err := m.admitRelease(&r, admitted.demand); err != nil {
		return err
	}

	result := m.storeChange(ch, admitted, origin, rollback{})
	m.cancelDeletions(ch)
	m.jobs.Accept(&r, result.Version, admitted.Changes)
	m.releaseReplies = append(m.releaseReplies, releaseReply{request: id, result: result})
	return nil
}

// admitRelease returns an error if the jobs of a release are outdated, or do not fit beside the demand of its change of the tree.
func (m *Machine) admitRelease(r *jobrunner.Release, tree storageDemand) error {
	if err := r.Check(&m.state.View, m.cfg.Jobs.MaxJobs); err != nil {
		return err
	}
	if len(r.Jobs) == 0 { // Deletions are always admitted.
		return nil
	}

	total := tree
	for _, change := range r.Jobs {
		d := m.budget.jobDemand(change, r.Stages(&m.state.View, &change))
		total.growth += d.growth
		total.written += d.written
	}

	switch {
	case r.Action == core.ReleaseDelete: // It only passes the triggers of deleted jobs on.
		return nil
	case r.Action == core.ReleaseRollback || total.growth == 0:
		total.percent = recoveryPercent
	default:
		total.percent = requestPercent
	}
	return m.budget.admitDemand(m.scope, total)
}

// AdmitRelease is like AdmitChange for the jobs of a release.
func AdmitRelease(cfg Config, snap *state.Snapshot, scope core.Scope, r *jobrunner.Release) error {
	m := &Machine{shared: newShared(cfg, &state.State{View: snap.View})}
	m.scope = scope
	m.budget = newBudgetKeeper(&m.shared, m)
	return m.admitRelease(r, storageDemand{})
}

// DefinedSpecs returns the apps and pods whose definitions a request contains.
func DefinedSpecs(ch core.Change) []core.PathID {
	ids := slices.Clone(ch.Unchanged)
	for _, spec := range ch.Put {
		ids = append(ids, spec.SpecID())
	}
	return ids
}

// cancelDeletions keeps earlier releases from deleting the apps and pods that a user has deployed again.
func (m *Machine) cancelDeletions(ch core.Change) {
	if ch.Kind == core.ChangeScaling {
		return
	}
	for _, id := range DefinedSpecs(ch) {
		m.jobs.CancelDeletion(string(id))
	}
}

// settleReleaseReplies replies to the accepted releases, except for those that are still saving or deleting their jobs. A release that
// waits for no app has therefore finished when its client receives the response.
func (m *Machine) settleReleaseReplies() {
	m.releaseReplies = slices.DeleteFunc(m.releaseReplies, func(r releaseReply) bool {
		if m.jobs.IsBusyWith(r.result.Version) {
			return false
		}
		m.reply(r.request, r.result, nil)
		return true
	})
}

func (m jobScheduler) SettleReleaseBy(version string, at core.Timestamp) {
	m.timers.setIfEarlier(timerReleaseRecord, version, at)
}

func (m jobScheduler) RemoveSpecs(ids []core.PathID, by core.Author) (string, error) {
	ch := core.Change{Remove: ids, DestroyRequest: core.SpecDeleted, Force: true, By: by, IsNative: true}
	result, err := m.applyChange(ch, nil, rollback{})
	return result.Deployment, err
}
