package explorer

import (
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/offers"
)

// memberOf returns the number that a task finds in its environment, or 0.
func memberOf(info *offers.TaskInfo) (member int) {
	for _, v := range info.Command.Env {
		if v.Name == "NODE" {
			member, _ = strconv.Atoi(v.Value)
		}
	}
	return member
}

// hasMajority reports whether most members of an app run and can reach each other. It considers only the tasks that mayVote accepts.
func (r *run) hasMajority(a *app, mayVote func(*task) bool) bool {
	voters, count := 0, r.countInForce(a)
	for _, t := range r.tasks {
		if t.app == a.id && t.startedAt != 0 && !t.version.isSick() && t.member <= count && mayVote(t) {
			voters++
		}
	}
	return 2*voters > count
}

// updateMajority lets members be healthy only while they have a majority, and reports the changes.
func (r *run) updateMajority() {
	for _, t := range r.tasks {
		if t.member == 0 || t.startedAt == 0 || t.app.IsRun() {
			continue
		}

		lacksMajority := !r.hasMajority(r.findApp(t.app), func(*task) bool { return true })
		if t.lacksMajority == lacksMajority {
			continue
		}

		t.lacksMajority = lacksMajority
		t.hasHadMajority = t.hasHadMajority || !lacksMajority
		r.report(t, core.TaskRunning, "")
	}
}

// checkMember checks that a new task is the only one with its number, and has the data of that number.
func (r *run) checkMember(launched *task) {
	member := launched.member
	if member < 1 || member != launched.instanceID().Member() {
		r.fail("wrong-number", "%s was launched as member %d", launched.instanceID(), member)
	}

	for _, t := range r.tasks {
		if t != launched && t.app == launched.app && t.member == member {
			r.fail("shared-number", "two reachable tasks are member %d", member)
		}
	}

	for volumeID, owner := range r.volumeOwners {
		_, hasData := r.usedVolumes[volumeID]
		switch {
		case !strings.HasPrefix(volumeID, launched.app.SafePath()+"#"):
		case volumeID == launched.volumeID && owner != member:
			r.fail("renumbered-volume", "member %d has got the volume of member %d", member, owner)
		case volumeID != launched.volumeID && owner == member && hasData:
			r.fail("abandoned-volume", "member %d has not returned to its data", member)
		}
	}
	r.volumeOwners[launched.volumeID] = member
}

// countAboveCount returns how many of the given volumes belong to members of an app above its count. No other member can use their
// data, so this is the only way in which the general checks of volumes differ for members.
func (r *run) countAboveCount(a *app, volumes ...string) (n int) {
	for _, id := range volumes {
		if r.volumeOwners[id] > a.count && strings.HasPrefix(id, a.id.SafePath()+"#") {
			n++
		}
	}
	return n
}

// checkMemberKill checks that the scheduler stops a healthy member only if it is surplus, or if all other members are healthy.
func (r *run) checkMemberKill(a *app, killed *task) {
	count := r.countInForce(a)
	if killed.member > count {
		return
	}

	others := r.countTasks(a.id, func(t *task) bool { return t.isHealthy() && t.member <= count })
	switch {
	case a.isOnlyScaling:
		r.fail("scaling-replaces", "scaling killed member %d of %d", killed.member, count)
	case killed.isWorking() && others < count-1:
		r.fail("second-member", "killing member %d left %d of %d members healthy", killed.member, others, count)
	}
}

// checkMemberNumbers checks that a converged app runs exactly the members 1 to n. The other checks ensure that they differ.
func (r *run) checkMemberNumbers() {
	for _, a := range r.apps {
		if r.countTasks(a.id, func(t *task) bool { return t.member > a.count }) > 0 {
			r.fail("wrong-members", "a member of %s has a number above the count", a.id)
		}
	}
}

// checkMemberAgents checks that the first members have an agent each.
func (r *run) checkMemberAgents() {
	for _, a := range r.agents {
		if r.hasMembers && len(r.volumesOn(a)) > len(r.apps) {
			r.fail("shared-agent", "%s has several members, although other agents have none", a.info.Host)
		}
	}
}

// exitFirstMember lets member 1 exit once. An upgrade replaces that member last.
func (r *run) exitFirstMember() bool {
	n := slices.IndexFunc(r.tasks, func(t *task) bool { return t.member == 1 && t.isWorkingFor(r.db) })
	if n < 0 {
		return false
	}

	r.disturbRelease()
	r.terminate(r.tasks[n], core.TaskFailed)
	r.deliverEvents()
	return true
}

// killHighestMember removes the highest member with a kill-and-scale request.
func (r *run) killHighestMember() bool {
	n := slices.IndexFunc(r.tasks, func(t *task) bool { return t.member == r.db.count && t.isWorkingFor(r.db) })
	if n < 0 {
		return false
	}

	r.requestedKills = append(r.requestedKills, r.tasks[n])
	return r.scale(r.db, r.db.count-1, core.Change{KillRequested: []core.InstanceID{r.tasks[n].instanceID()}})
}
