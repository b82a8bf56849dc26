package deployments

import (
	"fmt"
	"iter"
	"slices"

	"stadion/core"
)

// checkTargets rejects a new or changed binding whose target is a pod or a group. Existing bindings are not checked, so
// a user may create a pod or group whose ID is already the target of a binding. The bound app then waits for its
// target, and can still be changed or rolled back.
//
// If the tree has a dependency cycle, checkTargets also adds a violation for each new binding. Marathon's message about
// cycles does not mention bindings, so the user might otherwise overlook them.
func (p *preparer) checkTargets(v *core.Violations, hasCycle bool) {
	// A rollback must not fail, even if a pod or group has taken the ID of its target in the meantime.
	if p.change.Kind == core.ChangeRevert {
		return
	}

	for _, s := range p.puts {
		id, isBound := core.TargetOf(s)
		if !isBound {
			continue
		}
		if old, had := p.current.Spec(s.SpecID()); had && old.SpecLabels()[core.LabelBoundTo] == string(id) {
			continue
		}

		if hasCycle {
			v.Add("/labels/"+core.LabelBoundTo, fmt.Sprintf("the binding makes %s depend on %s; make sure that %[2]s "+
				"does not depend on %[1]s through dependencies or bindings", s.SpecID(), id))
		}

		kind := ""
		if _, isPod := core.Lookup[*core.Pod](p.target, id); isPod {
			kind = "pod"
		} else if _, isGroup := p.target.Group(id); isGroup {
			kind = "group"
		}
		if kind != "" {
			v.Add("/labels/"+core.LabelBoundTo,
				fmt.Sprintf("%s cannot be bound to the %s %s; use the ID of an app", s.SpecID(), kind, id))
		}
	}
}

// CheckRemovedTargets returns a Conflict error if an update deletes an app to which instances are still bound. For example, one
// request binds /proxy to /b instead of /a, and deletes /a. All instances of /proxy would stop together with /a, before their
// replacements serve. Rollbacks are exempt because they must not fail, and an app that the author cannot view does not block the
// deletion.
func CheckRemovedTargets(current Cluster, ch core.Change, u *Update, apps iter.Seq[core.RunSpec]) error {
	if ch.Kind == core.ChangeRevert || len(u.Removed) == 0 {
		return nil
	}

	for app := range apps {
		id := app.SpecID()
		next, remains := u.Target.Spec(id)
		if !remains || next.InstanceCount() == 0 {
			continue
		}
		if ch.MayView != nil && !ch.MayView(id) {
			continue
		}

		nextTarget, _ := core.TargetOf(next)
		for i := range current.InstancesOf(id) {
			// Until a promotion, a waiting instance may still be launched with its earlier version.
			keepsVersion := i.IsLaunched() || u.ReleaseAfter(current, id).NeedsPromotion()
			version, isStored := current.SpecAt(id, i.Version)
			if !isStored || i.Goal != core.GoalRunning || !keepsVersion {
				continue
			}

			target, isBound := core.TargetOf(version)
			if isBound && target != nextTarget && slices.Contains(u.Removed, target) {
				return core.Errorf(core.Conflict, "deleting %[1]s would stop the instances of %[2]s that are still bound to it; "+
					"keep %[1]s until the new version of %[2]s has replaced them, and delete it afterwards", target, id)
			}
		}
	}
	return nil
}
