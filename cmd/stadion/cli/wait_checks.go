package cli

import (
	"maps"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// defaultGracePeriod applies to a health check without gracePeriodSeconds.
const defaultGracePeriod = 300 * time.Second

// ignoreUnchanged stops watching the definitions that a deploy leaves unchanged, and warns about those that have a problem.
//
// A deploy that changes nothing is usually the rerun of a build, which must not pass while its release is unfinished. It keeps
// watching its only definition, or else the definitions that are being deployed or have never worked. A failed release
// saves no job, so its rerun changes only jobs. Such a deploy keeps watching the definitions that are being deployed over an
// earlier version.
func (w *changeWatcher) ignoreUnchanged(ch change, p *preview) {
	isSingleDefinition := len(ch.documents) == 1 && !ch.mayChangeOnlyJobs
	if ch.documents == nil || isSingleDefinition || !w.wait {
		return
	}

	unchanged := maps.Clone(w.specs)
	for _, s := range p.Changes {
		delete(unchanged, s.ID)
	}

	isRerun := len(p.Changes) == 0 && !ch.mayChangeOnlyJobs
	changesOnlyJobs := len(p.Changes) == 0 && ch.mayChangeOnlyJobs
	for _, id := range slices.Sorted(maps.Keys(unchanged)) {
		d, err := w.backend.getDetail(id, "")
		mayBeDeploying := err != nil || d.Deployment != ""
		if isRerun && (mayBeDeploying || lacksStability(d)) {
			continue
		}
		if changesOnlyJobs && mayBeDeploying && w.hasPreviousVersion(id) {
			continue
		}

		delete(w.specs, id)
		if err == nil && (d.Status.NeedsAttention() || d.Deployment != "") {
			w.suggest("warning: %s is unchanged, but its status is %s. Details: stadion why %[1]s", id, d.Status)
		}
	}

	w.title = format.List(toStrings(w.ids()), 3)
}

// isUnproven reports whether the definition of an app or pod has not become stable. An available instance is not enough,
// because a crashing version is available part of the time. It returns true if the details cannot be read.
func (c *invocation) isUnproven(id core.PathID) bool {
	d, err := c.backend.getDetail(id, "")
	return err != nil || lacksStability(d)
}

func lacksStability(d *types.StatusDetail) bool {
	if d.Kind == types.KindGroup || d.Desired <= 0 {
		return false
	}
	return d.Stable == nil || d.Stable.Version != d.Version
}

// hasPreviousVersion reports whether an app or pod has had another configuration. It returns true if that is unknown.
func (w *changeWatcher) hasPreviousVersion(id core.PathID) bool {
	h, err := w.backend.getHistory(id, 0)
	if err != nil {
		return true
	}

	versions := slices.DeleteFunc(h.Events, func(e types.HistoryEvent) bool { return e.Stamp == 0 })
	return slices.ContainsFunc(versions, func(e types.HistoryEvent) bool { return e.Version != versions[0].Version })
}

// checkNotRolledBack returns an error if the latest change of an app or pod is the server's rollback of a release.
func (c *invocation) checkNotRolledBack(id core.PathID) error {
	h, err := c.backend.getHistory(id, 0)
	if err != nil {
		return err
	}

	n := slices.IndexFunc(h.Events, func(e types.HistoryEvent) bool { return e.Stamp != 0 })
	if n < 0 || h.Events[n].With != string(core.ClientServer) {
		return nil
	}
	return exitErrorf(exitFailed, "The last change of %s failed, and the server rolled it back %s.", id, c.formatAge(h.Events[n].At)).
		withHint("Details: stadion history %s", id)
}

// hasTasksToKill reports whether an app or pod still has one of the tasks that the change kills.
func (w *changeWatcher) hasTasksToKill(id core.PathID) (bool, error) {
	if len(w.kills) == 0 {
		return false, nil
	}
	list, err := w.backend.listInstances(id, "", 0)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(list.Rows, func(i types.InstanceStatus) bool {
		return i.Status != core.StatusEnded && len(i.Tasks) > 0 && slices.Contains(w.kills, i.Tasks[0])
	}), nil
}

// checkUnfinished returns an error if an unfinished change is unlikely to succeed with more time. This is the case if
// an instance does not fit or is still unhealthy after its grace period, or if the change has stopped making progress. A timeout
// in the rollback policy replaces these limits.
func (w *changeWatcher) checkUnfinished(current *progress) error {
	if current.text != w.lastProgress {
		w.lastProgress = current.text
		w.progressAt = time.Now()
	}

	for _, id := range w.ids() {
		s := w.specs[id]
		if s.StatusDetail == nil {
			continue
		}
		if isProtected(s.StatusDetail) && s.Release.Policy.TimeoutSeconds > 0 {
			continue
		}

		problem := w.describeObstacle(id, s.StatusDetail)
		if problem == "" {
			continue
		}

		rollbackHint := ""
		if a := s.Diagnosis.FindAdvice(core.AdviceRollback); a != nil {
			rollbackHint = suggestionOf(a) + "   "
		}
		return exitErrorf(exitFailed, "%s", problem).
			withHint("The change stays in effect. %sDetails: stadion why %s", rollbackHint, id)
	}
	return nil
}

// describeObstacle returns the reason why an app or pod is unlikely to become ready, or "" if there is none.
func (w *changeWatcher) describeObstacle(id core.PathID, d *types.StatusDetail) string {
	misfit := slices.IndexFunc(w.planWarnings, func(warning types.Warning) bool { return warning.ID == id && warning.Unplaced > 0 })
	switch {
	case misfit >= 0 && d.Tally.Waiting > 0 && d.Status.NeedsAttention():
		return w.planWarnings[misfit].Message + "."
	case w.isUnhealthyAfterGracePeriod(d):
		return joinWords(string(id)+" is unhealthy after its grace period.", d.Sentence)
	case w.hasStalled(d):
		return joinWords(string(id)+" has made no progress for "+format.Duration(time.Since(w.progressAt))+".", d.Sentence)
	}
	return ""
}

// hasStalled reports whether an app or pod has waited too long for its instances. The server watches protected releases itself,
// and neither a slow shutdown nor the wait for a dependency counts.
func (w *changeWatcher) hasStalled(d *types.StatusDetail) bool {
	isWaiting := d.Tally.Total() > d.Tally.Serving || d.Status == core.StatusBlocked || d.Status == core.StatusWaiting
	isExcused := d.Diagnosis != nil && (d.Diagnosis.Reason == "deployment" || d.Diagnosis.Reason == "kill")
	if !isWaiting || isProtected(d) || isExcused {
		return false
	}
	return time.Since(w.progressAt) > max(progressDeadline, longestGracePeriod(d.Definition))+w.steady
}

// isUnhealthyAfterGracePeriod reports whether an up-to-date instance fails its health check although it has had its
// whole grace period to start. It returns false if the instances cannot be read.
func (w *changeWatcher) isUnhealthyAfterGracePeriod(d *types.StatusDetail) bool {
	if d.Status != core.StatusUnhealthy {
		return false
	}

	list, err := w.backend.listInstances(d.ID, "", types.DefaultLimit)
	grace := longestGracePeriod(d.Definition) + time.Second // The server may first retry the instance on another agent.
	return err == nil && slices.ContainsFunc(list.Rows, func(i types.InstanceStatus) bool {
		return i.Status == core.StatusUnhealthy && !i.Outdated && w.now().Sub(i.Since) > grace
	})
}

// longestGracePeriod returns the longest grace period among the health checks of an app or pod.
func longestGracePeriod(definition []byte) (longest time.Duration) {
	for _, path := range []string{"healthChecks", "containers.#.healthCheck"} {
		for _, check := range gjson.GetBytes(definition, path).Array() {
			grace := defaultGracePeriod
			if seconds := check.Get("gracePeriodSeconds"); seconds.Exists() {
				grace = time.Duration(seconds.Int()) * time.Second
			}
			longest = max(longest, grace)
		}
	}
	return longest
}

// checkNotSuperseded returns an error if an app or pod has been reconfigured or deleted since the given deployment
// finished. The current instances would then not show whether that deployment succeeded. Scaling is not treated as a
// reconfiguration.
func (c *invocation) checkNotSuperseded(d *types.DeploymentStatus) error {
	for _, step := range d.Steps {
		current, err := c.backend.getDetail(step.Spec, "")
		if err != nil {
			return err
		}

		isSuperseded := current.Deleted != nil && current.Deleted.At > d.Ended
		if current.Kind != types.KindNone && current.Stamp > d.Ended {
			h, err := c.backend.getHistory(step.Spec, 0)
			if err != nil {
				return err
			}
			versions := slices.DeleteFunc(h.Events, func(e types.HistoryEvent) bool { return e.Stamp == 0 })
			n := slices.IndexFunc(versions, func(e types.HistoryEvent) bool { return e.Stamp <= d.Ended })
			isSuperseded = n < 0 || versions[n].Version != versions[0].Version
		}

		if isSuperseded {
			return exitErrorf(exitFailed, "Deployment %s finished %s, but its instances cannot be checked, because "+
				"%s has been changed since.", shortID(d.ID), c.formatAge(d.Ended), step.Spec).
				withHint("Show later changes: stadion history %s", step.Spec)
		}
	}
	return nil
}
