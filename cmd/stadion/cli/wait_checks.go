package cli

import (
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/types"
)

// defaultGracePeriod applies to a health check without gracePeriodSeconds.
const defaultGracePeriod = 300 * time.Second

// watchesBriefly reports whether the command should watch its new instances for a few seconds. This applies to commands
// that replace instances, unless the user has set --wait (to true or false) or --rollback.
func (c *invocation) watchesBriefly(o *changeOptions) bool {
	return o.replacesInstances && !o.wait && !c.command.Flags().Changed("wait")
}

// checkUnfinished returns an error if an unfinished change is unlikely to succeed with more time. This is the case if
// an instance fits on no agent or is still unhealthy after its grace period.
func (w *changeWatcher) checkUnfinished() error {
	for _, id := range w.ids() {
		s := w.specs[id]
		if s.StatusDetail == nil {
			continue
		}
		problem := ""
		isMisfit := func(warning types.Warning) bool { return warning.ID == id && warning.Dependency == "" }
		if n := slices.IndexFunc(w.planWarnings, isMisfit); n >= 0 && s.Tally.Waiting > 0 {
			problem = w.planWarnings[n].Message + "."
		} else if w.isUnhealthyAfterGracePeriod(s.StatusDetail) {
			problem = joinWords(string(id)+" is unhealthy after its grace period.", s.Sentence)
		} else {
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

// isUnhealthyAfterGracePeriod reports whether an up-to-date instance fails its health check although it has had its
// whole grace period to start. It returns false if the instances cannot be read.
func (w *changeWatcher) isUnhealthyAfterGracePeriod(d *types.StatusDetail) bool {
	if d.Status != core.StatusUnhealthy {
		return false
	}
	list, err := w.backend.listInstances(d.ID, "", types.DefaultLimit)
	grace := longestGracePeriod(d.Definition)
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
