package simulation

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/fair"
	"stadion/core/state"
	"stadion/leader/machine"
)

const (
	teamBudget = 150 << 10 // each team's share of the state budget, in bytes

	seenAutomaticWork = "automatic changes"
	seenRejectedWork  = "automatic changes beyond a share"
)

// team is a user who may change only one group.
type team struct {
	user  string
	group core.PathID
}

var teams = []*team{{"alice", groupID(0)}, {"bob", groupID(1)}}

func (t *team) scope() core.Scope { return core.NewScope([]core.PathID{t.group}) }

// teamOf returns the team that owns a spec, or nil if the spec belongs to the administrator.
func (w *World) teamOf(id core.PathID) *team {
	for _, t := range teams {
		if w.opt.Teams && id.IsBelow(t.group) {
			return t
		}
	}
	return nil
}

// deploymentLimit returns the world's value of --max_running_deployments.
func (w *World) deploymentLimit() int {
	if w.opt.Teams {
		return []int{4, 8, 100}[w.Seed%3]
	}
	return 100
}

// authorize completes a command as the API does for the user who sends it. During the fault period, the teams change
// their own specs. Afterwards, the administrator cleans up.
func (c *client) authorize(cmd machine.Command, touched []core.PathID) machine.Command {
	update, isUpdate := cmd.(machine.UpdateTree)
	if !isUpdate || isController(update.Change.By) {
		return cmd
	}

	var owner *team
	if c.w.faults && len(touched) > 0 {
		owner = c.w.teamOf(touched[0])
	}

	sign := func(ch core.Change) core.Change {
		if len(ch.Remove) > 0 {
			ch.DestroyRequest = core.SpecDeleted
		}
		if owner != nil {
			ch.By.User = owner.user
			ch.IsRestricted = true
		}
		return ch
	}

	// The machine may compute the change again, and the result needs the same author.
	update.Change = sign(update.Change)
	if rebase := update.Rebase; rebase != nil {
		update.Rebase = func(t core.Tree) (core.Change, error) {
			ch, err := rebase(t)
			return sign(ch), err
		}
	}

	if owner == nil {
		return update
	}
	return machine.Scoped{Command: update, Scope: owner.scope()}
}

// checkShares checks that a controller's change has left the owner of the app within the owner's shares (I17).
func (j *checker) checkShares(l *server, cmd machine.Command, touched []core.PathID, reply machine.Reply) {
	update, isUpdate := cmd.(machine.UpdateTree)
	if !isUpdate || !isController(update.Change.By) {
		return
	}

	w := j.w
	owner := w.teamOf(touched[0])
	if owner == nil {
		return
	}

	if isKind(reply.Err, core.NoStorage) || isKind(reply.Err, core.LimitReached) {
		w.Seen[seenRejectedWork]++
	}

	// A change that has left no deployment running is not checked.
	result, _ := reply.Result.(machine.UpdateResult)
	if _, isRunning := l.snap.Deployment(result.Deployment); !isRunning {
		return
	}
	w.Seen[seenAutomaticWork]++

	// Work that was accepted earlier may exceed a share by a quarter.
	if used := l.snap.Usage(owner.scope()); used > teamBudget*5/4 {
		w.fail("I17 budget: %s has raised the usage of %s to %d bytes, but the share is %d", update.Change.By.User,
			owner.user, used, teamBudget)
	}

	running := map[string]bool{} // The parts of one change count as one deployment.
	for d := range l.snap.Deployments() {
		if (d.By.User == owner.user || isController(d.By)) && w.teamOf(d.Specs[0].ID) == owner {
			running[cmp.Or(d.Slot, d.ID)] = true
		}
	}
	if share := fair.UnreservedSlots(w.deploymentLimit()); len(running) > share {
		w.fail("I17 deployments: %s has given %s %d running deployments, but the share is %d", update.Change.By.User,
			owner.user, len(running), share)
	}
}

// startOutbreak makes all tasks of one app fail their health checks for a while. The tasks still respond.
func (w *World) startOutbreak() {
	var all []*Task
	for _, m := range w.masters {
		all = append(all, m.allTasks()...)
	}
	if len(all) == 0 {
		return
	}

	id := all[w.rnd.IntN(len(all))].Name.Spec
	w.tracef("the tasks of %s fail their health checks", id)
	for _, m := range w.masters {
		for _, t := range m.allTasks() {
			if t.Name.Spec == id {
				m.flap(t)
			}
		}
	}
}

// checkOutageCause checks that health checks start safe mode only if the leader gets no response from several apps (I17).
func (j *checker) checkOutageCause(l *server, mode state.SafeMode) {
	if mode.Cause != state.CauseHealthChecks || isInSafeMode(&l.history.prev.View, mode.Engine) {
		return
	}

	var apps []core.PathID
	for id, at := range l.history.unansweredAt {
		if j.w.clock.now < at+60_000 {
			apps = append(apps, id)
		}
	}
	if len(apps) < 2 {
		j.w.fail("I17 safe mode: health checks have started safe mode, but only these apps did not respond: %v", apps)
	}
}

func isInSafeMode(v *state.View, engine core.Engine) bool {
	return slices.ContainsFunc(v.SafeModes(), func(mode state.SafeMode) bool { return mode.Engine == engine })
}
