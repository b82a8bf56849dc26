package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// ignoreUnchanged stops watching the definitions that a deploy leaves unchanged, and warns about those that have a problem.
//
// A deploy that changes nothing is usually the rerun of a build, which must not pass while its release is unfinished. It keeps
// watching its only definition, or else the definitions that are being deployed or have never worked. A failed release
// saves no job, so its rerun changes only jobs. Such a deploy keeps watching the definitions that are being deployed over an
// earlier version. If states is nil, ignoreUnchanged requests the states.
func (w *changeWatcher) ignoreUnchanged(ch change, p *preview, states specStates) {
	changesJobs := slices.ContainsFunc(ch.jobs, plannedJob.isChanged)
	isSingleDefinition := len(ch.documents) == 1 && !changesJobs
	if ch.documents == nil || isSingleDefinition || !w.wait {
		return
	}

	unchanged := maps.Clone(w.specs)
	for _, s := range p.Changes {
		delete(unchanged, s.ID)
	}

	ids := slices.Sorted(maps.Keys(unchanged))
	var err error
	if states == nil {
		states, err = w.backend.getBriefStates(ids)
	}

	isRerun := len(p.Changes) == 0 && !changesJobs
	changesOnlyJobs := len(p.Changes) == 0 && changesJobs
	for _, id := range ids {
		if err != nil { // The definition may be deploying.
			if len(p.Changes) > 0 {
				delete(w.specs, id)
			}
			continue
		}

		d := states[id].Detail
		isDeploying := d.Deployment != ""
		if isRerun && (isDeploying || lacksStability(d)) {
			continue
		}
		if changesOnlyJobs && isDeploying && states[id].HasOtherConfig {
			continue
		}

		delete(w.specs, id)
		if d.Status == core.StatusSuspended {
			w.suspended = append(w.suspended, id)
		}
		if d.Status.NeedsAttention() || isDeploying {
			w.suggest("warning: %s is unchanged, but its status is %s. Details: %s", id, d.Status, w.commandf("why %s", id))
		}
	}

	isDeleted := func(id core.PathID) bool { return slices.Contains(w.deletes, id) }
	if deployed := slices.DeleteFunc(w.ids(), isDeleted); len(deployed) > 0 {
		w.title = format.List(toStrings(deployed), 3)
	}
}

// reportSuspended names the deployed apps and pods that do not run. A file without a number of instances keeps the current number
// even if that is 0, and such a release succeeds without starting anything.
func (w *changeWatcher) reportSuspended() {
	ids := slices.Clone(w.suspended)
	for id, s := range w.specs {
		if s.StatusDetail != nil && s.Status == core.StatusSuspended {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)

	if len(ids) == 1 {
		w.suggest("%s is suspended, so it does not run. %s", ids[0], w.resumptionHint(ids[0]))
	} else if len(ids) > 1 {
		w.suggest("%s are suspended, so they do not run. %s", format.List(toStrings(ids), maxNamedChanges), w.resumptionHint(ids[0]))
	}
}

// resumptionHint names the commands that start a suspended app, pod or group. One that has never run has no earlier count.
func (c *invocation) resumptionHint(id core.PathID) string {
	return "Resume: " + c.commandf("scale %s %s", id, types.PreviousCount) + "   Or set a count: " + c.commandf("scale %s 1", id)
}

// hasUnprovenVersion reports whether the definition of one of the apps and pods has not become stable. An available instance is
// not enough, because a crashing version is available part of the time. It returns true if states is nil.
func hasUnprovenVersion(ids []core.PathID, states specStates) bool {
	return slices.ContainsFunc(ids, func(id core.PathID) bool { return states == nil || lacksStability(states[id].Detail) })
}

func lacksStability(d *types.StatusDetail) bool {
	if d.Kind == types.KindGroup || d.Desired <= 0 {
		return false
	}

	// A version that the server cannot roll back becomes stable by its checks alone.
	return d.Stable == nil || d.Stable.Version != d.Version || hasVersionFailed(d)
}

// checkNotRolledBack returns an error if the latest change of an app or pod is the server's rollback of a release, or if its
// release is halted.
func (c *invocation) checkNotRolledBack(d *types.StatusDetail) error {
	if d.Halt != nil {
		return c.haltError(d)
	}

	f := d.Failure
	if f == nil || f.At != d.Stamp {
		return nil
	}

	text := fmt.Sprintf("The last change of %s failed, and the server rolled it back %s: %s", d.ID, c.formatAge(f.At), f.Cause)
	if f.IsRestart && f.Spec == d.ID {
		text = fmt.Sprintf("The last restart of %s failed %s, and nothing was restored: %s", d.ID, c.formatAge(f.At), f.Cause)
	}
	lines := append([]string{strings.TrimSuffix(text, ": ") + "."}, c.logExcerpt(f.Task)...)
	return exitErrorf(exitFailed, "%s", strings.Join(lines, "\n")).withHint("Details: %s", c.commandf("history %s", d.ID))
}

// hasTasksToKill reports whether the instances still have one of the tasks that the change kills.
func (w *changeWatcher) hasTasksToKill(instances []types.InstanceStatus) bool {
	return slices.ContainsFunc(instances, func(i types.InstanceStatus) bool {
		return i.Status != core.StatusEnded && len(i.Tasks) > 0 && w.kills[i.Tasks[0]]
	})
}

// checkObstacles returns an error if the server reports that more time is unlikely to help a change that it does not roll back.
func (w *changeWatcher) checkObstacles() error {
	for _, id := range w.ids() {
		if d := w.specs[id].StatusDetail; d != nil && d.Obstacle != "" {
			return w.changeStaysError(d, joinWords(d.Obstacle+".", d.Sentence, cmp.Or(d.Diagnosis, &core.Diagnosis{}).Outlook))
		}
	}
	return nil
}

// changeStaysError returns the error for a change that has failed and that the server does not roll back.
func (c *invocation) changeStaysError(d *types.StatusDetail, cause string) error {
	rollbackHint := ""
	if a := d.Diagnosis.FindAdvice(core.AdviceRollback); a != nil {
		rollbackHint = c.suggestionOf(a) + "   "
	}
	return exitErrorf(exitFailed, "%s: %s", d.ID, cause).
		withHint("The change stays in effect. %sDetails: %s", rollbackHint, c.commandf("why %s", d.ID)).about(d.ID)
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
			h, err := c.backend.getHistory(step.Spec, 0, 0)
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
				withHint("Show later changes: %s", c.commandf("history %s", step.Spec))
		}
	}
	return nil
}
