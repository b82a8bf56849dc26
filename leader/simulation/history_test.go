package simulation

import (
	"cmp"
	"encoding/json"
	"math"
	"math/bits"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/offers"
)

// history records the inputs and the published events of one server.
type history struct {
	prev    *state.Snapshot                    // state after the previous batch
	seen    map[core.InstanceID]core.Condition // includes expunged instances, which may return
	phase   map[string]string                  // phase of each deployment according to its events
	passing map[core.TaskID]uint8              // one bit for each health check whose last probe has passed
	plans   map[string]bool                    // kind and spec of the actions that the batch announces
	unacked map[string]int                     // updates received but not yet acknowledged
	loaded  map[core.InstanceID]bool           // instances that the term has loaded

	killingSince  map[core.TaskID]core.Timestamp // when this term first published TASK_KILLING, by the server's clock
	needsNoNotice map[core.TaskID]bool           // see checkKillNotice
	callerClaims  map[core.TaskID][]string       // see checkCallers

	// The following times are true times.
	prevAt       core.Timestamp                 // when the previous batch was closed
	watchedMs    map[string]int64               // how long each deployment has run in this term outside safe mode
	orphanSince  map[string]core.Timestamp      // since when this term has listed each volume as an orphan
	unansweredAt map[core.PathID]core.Timestamp // when a health probe of each spec last got no response
}

func newHistory(l *server, st *state.State) *history {
	b := &history{prev: st.Snapshot(0, 0, 0), seen: map[core.InstanceID]core.Condition{}, phase: map[string]string{},
		passing: map[core.TaskID]uint8{}, prevAt: l.w.clock.now, watchedMs: map[string]int64{},
		unansweredAt: map[core.PathID]core.Timestamp{}, loaded: map[core.InstanceID]bool{},
		killingSince: map[core.TaskID]core.Timestamp{}, needsNoNotice: map[core.TaskID]bool{},
		plans: map[string]bool{}, unacked: map[string]int{}}

	for i := range st.Instances() {
		b.seen[i.ID] = i.Condition
		b.loaded[i.ID] = true

		// A health result survives a failover only if it was stored for the current task (D-45).
		alive, ok := st.LastAlive(i.ID)
		isVouchedFor := len(i.Tasks) > 0 && l.w.checker.vouched[i.ID] == i.Tasks[0].ID
		if ok && alive && isVouchedFor {
			b.passing[i.Tasks[0].ID] = math.MaxUint8
		}
	}

	for d := range st.Deployments() {
		b.phase[d.ID] = "info"
	}
	return b
}

func (b *history) recordUpdate(u offers.StatusUpdate) { b.unacked[string(u.UUID)]++ }

func (b *history) recordProbe(p *probe, out machine.ProbeOutcome) {
	b.passing[p.Task] &^= 1 << p.Check
	if out == machine.ProbeHealthy {
		b.passing[p.Task] |= 1 << p.Check
	}
}

// passesProbes reports whether the last probe of each health check of an app's instance has passed.
func (b *history) passesProbes(now *state.State, i *core.Instance) bool {
	spec, _ := now.SpecOf(i)
	app, isApp := spec.(*core.App)
	return isApp && bits.TrailingZeros8(^b.passing[i.Tasks[0].ID]) >= len(app.HealthChecks)
}

// checkBatch checks the changes and the events of a batch when it is closed.
func (j *checker) checkBatch(l *server, b *machine.Batch) {
	j.checkSafeModes(l)
	j.checkBindings(l)
	j.watchDeployments(l)
	j.watchOrphans(l)
	if j.w.opt.Trace {
		j.trace(l, b)
	}

	// The events come first, because the rows are checked against the conditions and phases that the events report.
	for _, n := range b.Events {
		j.checkEvent(l, n)
	}
	j.checkWrites(l, b.Writes)
	j.checkKillNotice(l, b)
	j.checkCallers(l, b)
	j.recordLaunchLimits(l)

	// Without a timer, a deployment whose next event is lost would wait forever.
	if _, hasTimer := l.m.NextTimer(); l.m.State().DeploymentCount() > 0 && !hasTimer {
		j.w.fail("I11: deployments are running, but the machine has no timer set")
	}
	j.checkResponsesToMasters(l, b)

	l.history.prev = l.next
	l.history.prevAt = j.w.clock.now
	clear(l.history.plans)
}

// checkWrites checks each row of a batch, and then the capacity of the specs whose instances the batch launches or upgrades.
func (j *checker) checkWrites(l *server, writes []state.Write) {
	k, now := l.history, l.m.State()
	launches := map[core.PathID]bool{}
	victims := map[core.PathID][]*core.Instance{} // healthy instances that upgrades kill
	var specs []core.PathID

	for _, wr := range writes {
		switch wr.Table {
		case state.TableInstance:
			id := core.InstanceID(wr.Key)
			old, _ := k.prev.Instance(id)
			i, _ := wr.Value.(*core.Instance)
			if i == nil {
				continue
			}
			if i.Spec.IsRun() {
				j.w.jobs.recordInstance(i)
				continue
			}

			j.checkInstanceChange(l, old, i)
			j.checkDrains(l, old, i)
			if isNewLaunch(old, i) {
				launches[i.Spec] = true
				specs = append(specs, i.Spec)
			}

			isStopped := old != nil && old.Goal == core.GoalRunning && i.Goal != core.GoalRunning
			if isStopped && i.KillReason == "Upgrading" && k.isHealthy(now, i) {
				specs = append(specs, i.Spec)
				victims[i.Spec] = append(victims[i.Spec], i)
			}

		case state.TableEndedDeployment:
			if ended, ok := wr.Value.(*core.EndedDeployment); ok {
				j.checkAutomaticRollback(l, ended)
			}

		case state.TableDeployment:
			if d, ok := wr.Value.(*core.Deployment); ok {
				j.recordPriorCounts(k.prev, d)
			}

			// A deployment's row must be deleted together with its last event.
			if p := k.phase[wr.Key]; (wr.Value == nil) != (p == "end") {
				j.w.fail("I21: deployment %s is at %q and its row is %v", wr.Key, p, wr.Value)
			}
		}
	}

	// The order is fixed so that a seed always reports the same failure.
	slices.Sort(specs)
	for _, id := range slices.Compact(specs) {
		if launches[id] {
			j.checkMaxCapacity(l, id)
		}
		if victims[id] != nil {
			j.checkAdmission(l, id, victims[id])
			j.checkMinCapacity(l, id, victims[id])
		}
	}
}

// isNewLaunch reports whether a change of an instance launches it. The old instance is nil if the change creates it.
func isNewLaunch(old, i *core.Instance) bool {
	return i.Condition == core.Provisioned && (old == nil || i.Incarnation > old.Incarnation)
}

// recordLaunchLimits records the limit of each spec that may queue instances now, because those instances may launch after
// their deployment has been replaced or their drain has finished.
func (j *checker) recordLaunchLimits(l *server) {
	now := l.m.State()
	for d := range now.Deployments() {
		for _, a := range d.CurrentActions() {
			if a.Kind == core.ActionRestart || a.Kind == core.ActionScale {
				j.launchLimit(l, a.Spec)
			}
		}
	}

	if now.HasDrains() {
		for id := range now.AllCounts() {
			if l.isDraining(id) {
				j.launchLimit(l, id)
			}
		}
	}
}

// checkResponsesToMasters checks that a batch responds only to updates and offers that the server has received (I8, I9).
func (j *checker) checkResponsesToMasters(l *server, b *machine.Batch) {
	for _, m := range j.w.masters {
		for _, c := range callsTo(b, m.engine) {
			if a, ok := c.(offers.Acknowledge); ok {
				l.history.unacked[string(a.UUID)]--
				if l.history.unacked[string(a.UUID)] < 0 {
					j.w.fail("I9: %s was acknowledged more often than it was delivered", a.UUID)
				}
			}

			// The stream may break during the commit, but a batch that is being closed must use the offers of the current one.
			if !l.streams[m].ownsOffers(c) {
				j.w.fail("I8: %+v refers to an offer that was never sent on this stream", c)
			}
		}
	}
}

// checkEvent checks that conditions follow the transition table (I10) and that a deployment's events are in order (I21).
func (j *checker) checkEvent(l *server, n core.Event) {
	if body, ok := n.Body.(*core.InstanceChanged); ok {
		j.checkInstanceEvent(l.history, body)
	}
	if n.Deployment != "" {
		j.checkDeploymentEvent(l.history, n)
	}
}

func (j *checker) checkInstanceEvent(k *history, body *core.InstanceChanged) {
	c, known := core.ParseCondition(body.Condition)
	was, seen := k.seen[body.InstanceID]

	// An instance begins as Scheduled, unless it returns after it was expunged as unreachable.
	isValidStart := c == core.Scheduled || j.everUnreachable[body.InstanceID]
	switch {
	case !known:
		j.w.fail("I10: condition %q", body.Condition)
	case j.w.isPod(body.RunSpecID):
		// A pod's condition is aggregated from its tasks, whose transitions checkInstanceChange checks.
	case !seen && c == core.Provisioned && j.w.opt.Compat:
		// Up to Marathon 1.7, a relaunch gets a new instance ID.
	case !seen && !isValidStart, seen && !was.CanTransitionTo(c):
		j.w.fail("I10: instance %s has an invalid transition from %s to %s", body.InstanceID, was, c)
	}

	k.seen[body.InstanceID] = c
}

func (j *checker) checkDeploymentEvent(k *history, n core.Event) {
	// A deployment may begin and finish within one batch, and then only its events can justify its kills.
	if body, ok := n.Body.(core.DeploymentStep); ok {
		for _, s := range body.Plan.Steps {
			for _, a := range s.Actions {
				k.plans[a.Action+string(cmp.Or(a.App, a.Pod))] = true
			}
		}
	}

	at := k.phase[n.Deployment]
	next, isInOrder := "end", false
	switch n.Type {
	case "deployment_info":
		next, isInOrder = "info", at == "" || at == "step"
	case "deployment_step_success":
		next, isInOrder = "step", at == "info"
	case "deployment_success":
		isInOrder = at == "" || at == "step"
	case "deployment_failed":
		isInOrder = at != "end"
	}

	if !isInOrder {
		j.w.fail("I21: %s of deployment %s after %q", n.Type, n.Deployment, at)
	}
	k.phase[n.Deployment] = next
}

// checkInstanceChange checks the goal and incarnation (I20) and the kill reason (R6) of a changed instance, and that its condition
// was published in an event (R10).
func (j *checker) checkInstanceChange(l *server, old, i *core.Instance) {
	w := j.w
	if i.Condition == core.Unreachable || i.Condition == core.UnreachableInactive {
		j.everUnreachable[i.ID] = true
	}

	if old == nil && i.IsOrphaned() { // The record of a discovered volume never had a task to report.
		l.history.seen[i.ID] = i.Condition
	}
	if told, ok := l.history.seen[i.ID]; !ok || told != i.Condition {
		w.fail("R10: instance %s is %s, but the events report %s", i.ID, i.Condition, told)
	}

	if old == nil {
		return
	}

	for _, t := range i.Tasks {
		if was := taskOf(old, t.ID); was != nil && !was.Condition.CanTransitionTo(t.Condition) {
			w.fail("I10: task %s has an invalid transition from %s to %s", t.ID, was.Condition, t.Condition)
		}
	}
	if !old.Goal.CanTransitionTo(i.Goal) || i.Incarnation < old.Incarnation || i.Incarnation > old.Incarnation+1 {
		w.fail("I20: instance %s has an invalid transition from %s, %d to %s, %d",
			i.ID, old.Goal, old.Incarnation, i.Goal, i.Incarnation)
	}

	j.checkRoomBeforeStop(l, old, i)
	if old.Reservation != nil && i.Reservation == nil && !w.agent(old.Agent.ID).gone {
		w.fail("I6: instance %s dropped its reservation on %s, although the agent is not gone", i.ID, old.Agent.ID)
	}

	// An instance that is replaced while it is being deleted keeps a reason that was checked earlier.
	isNewKill := old.KillReason != i.KillReason || (old.Goal != i.Goal && !i.IsBeingDeleted())
	if i.KillReason != "" && isNewKill && !j.isKillJustified(l, old, i) {
		w.fail("R6: instance %s is to end for %q without a cause", i.ID, i.KillReason)
	}
}

// hasPlannedAction reports whether a deployment before, within or after the current batch has an action of a kind on a spec.
func hasPlannedAction(l *server, id core.PathID, kind core.ActionKind) bool {
	if l.history.plans[string(kind)+"Application"+string(id)] || l.history.plans[string(kind)+"Pod"+string(id)] {
		return true
	}

	matches := func(a core.Action) bool { return a.Spec == id && a.Kind == kind }
	for _, v := range []*state.View{&l.history.prev.View, &l.m.State().View} {
		for d := range v.Deployments() {
			for _, s := range d.Steps {
				if slices.ContainsFunc(s.Actions, matches) {
					return true
				}
			}
		}
	}
	return false
}

// isKillJustified reports whether an instance's kill reason is justified.
func (j *checker) isKillJustified(l *server, old, i *core.Instance) bool {
	now := l.m.State()
	switch i.KillReason {
	case "Upgrading":
		return hasPlannedAction(l, i.Spec, core.ActionRestart)
	case core.KilledWithTarget:
		return j.isBoundKillJustified(l, i)
	case "Draining":
		return l.isDraining(i.Spec)
	case "DeploymentScaling":
		return hasPlannedAction(l, i.Spec, core.ActionScale) || j.w.client.killRequested[i.ID]
	case "DeletingApp":
		return hasPlannedAction(l, i.Spec, core.ActionStop)
	case "Orphaned":
		_, isDefined := now.Spec(i.Spec)
		return !isDefined

	case "OverCapacity":
		// The remaining instances must suffice. An inactive one does not count, because it is being replaced.
		s, ok := now.Spec(i.Spec)
		n := 0
		for x := range now.InstancesOf(i.Spec) {
			if x.Goal == core.GoalRunning && x.Condition != core.UnreachableInactive {
				n++
			}
		}
		return ok && n >= s.InstanceCount()

	case "FailedHealthChecks":
		return len(old.Tasks) > 0 && !l.history.passesProbes(now, old)

	case "Retrying": // A release may move a candidate that has never served, but only once and never away from its volume.
		s, _ := now.Spec(i.Spec)
		isCandidate := now.Release(i.Spec) != nil && s.SpecVersionInfo().IsUpToDate(i.Version)
		if !isCandidate || old.WasAvailable {
			return false
		}

		isServing := l.history.isHealthy(now, old) && (!needsReadiness(s, old) || old.IsReady)
		return !isServing && !old.IsRelaunched && old.Reservation == nil

	case "ReservationTimeout":
		if old.Reservation == nil || !old.Reservation.IsUnused {
			return false
		}

		// A new term restarts the timeout, because the stored deadline may come from a clock that was ahead.
		timeoutMs := machine.DefaultConfig().Offers.ReservationTimeoutMs
		hasExpiredInTerm := l.history.loaded[old.ID] && hasElapsed(int64(j.w.clock.now-l.startedAt), int64(timeoutMs))
		return l.now() >= old.Reservation.Deadline || hasExpiredInTerm

	case "Wiped", "KillingTasksViaApi":
		return j.w.client.killRequested[i.ID]
	case "VolumeDeleted", "OrphanExpired": // checkDestroy checks the cause
		return old.IsOrphaned()
	case "Returned": // an instance that had been replaced returned (D-61)
		return !old.IsLaunched()
	case "Overdue":
		return len(old.Tasks) > 0 && l.now() >= old.Tasks[0].StagedAt+60_000
	}
	return false
}

// isHealthy reports whether an instance is running and healthy according to the results that the server received.
func (b *history) isHealthy(now *state.State, i *core.Instance) bool {
	if i.Condition != core.Running {
		return false
	}
	s, ok := now.SpecAt(i.Spec, i.Version)
	if !ok || !s.HasHealthChecks() {
		return true
	}

	if p, ok := s.(*core.Pod); ok {
		for n := range p.Containers {
			t := i.Tasks[n] // in the order of the definition
			if p.Containers[n].HealthCheck != nil && (t.Status == nil || t.Status.Healthy != core.Healthy) {
				return false
			}
		}
		return true
	}

	if s.(*core.App).HealthChecks[0].IsRunByServer() {
		return b.passesProbes(now, i)
	}
	return i.Tasks[0].Status != nil && i.Tasks[0].Status.Healthy == core.Healthy
}

// restartTarget returns the definition to which a spec is being upgraded, or nil if there is none. A spec with waiting
// canaries counts as being upgraded even before its step has begun.
func restartTarget(v *state.View, id core.PathID) core.RunSpec {
	spec, _ := v.Spec(id)
	if r := v.Release(id); r.Is(core.ReleaseWaiting) && r.Fallback != 0 {
		// Restarts and drains replace stable instances with stable ones, so no instance counts as up to date.
		stable, _ := v.SpecAt(id, r.Fallback)
		info := stable.SpecVersionInfo()
		info.RestartedAt = spec.SpecVersion()
		return stable.WithInstances(r.Count).WithVersion(r.Fallback, info)
	}

	if isRestarting(v, id) || v.Release(id).NeedsPromotion() {
		return spec
	}
	return nil
}

// isRestarting reports whether the current step of a deployment has a Restart action on a spec.
func isRestarting(v *state.View, id core.PathID) bool {
	d, isLocked := v.DeploymentOf(id)
	if !isLocked {
		return false
	}
	a, _ := d.CurrentActionOn(id)
	return a.Kind == core.ActionRestart
}

// isMoving reports whether a spec is part of a move, or is returning to its previous engine because a forced change has
// superseded a move.
func isMoving(v *state.View, id core.PathID) bool {
	d, ok := v.DeploymentOf(id)
	if !ok {
		return false
	}

	changesEngine := func(c core.SpecChange) bool {
		from, hasFrom := v.SpecAt(c.ID, c.From)
		to, hasTo := v.SpecAt(c.ID, c.To)
		if c.ID != id || !hasFrom || !hasTo {
			return false
		}
		return from.SpecVersionInfo().Engine != to.SpecVersionInfo().Engine
	}
	return d.Move != nil || slices.ContainsFunc(d.Specs, changesEngine)
}

// runsConfig reports whether an instance was launched with the wanted configuration and no restart was requested since.
// An instance that was launched with another stored engine counts only if the move has kept it.
func runsConfig(v *state.View, i *core.Instance, wanted core.RunSpec) bool {
	own, ok := v.SpecAt(i.Spec, i.Version)
	if info := wanted.SpecVersionInfo(); ok && own.SpecVersionInfo().Engine != info.Engine && !info.IsUpToDate(i.Version) {
		return false
	}
	return ok && deployments.HasSameConfig(own, wanted) && own.SpecVersionInfo().RestartedAt >= wanted.SpecVersionInfo().RestartedAt
}

// checkMinCapacity checks that an upgrade keeps the minimum number of healthy instances (R7, I5). A resident spec may
// drop one below it.
//
// New instances beyond the desired count are killed immediately. Surplus instances that a client asked to kill are exempt (D-08).
func (j *checker) checkMinCapacity(l *server, id core.PathID, victims []*core.Instance) {
	now := l.m.State()
	s := restartTarget(&now.View, id)
	if s == nil { // The upgrade may have finished in this batch.
		s = restartTarget(&l.history.prev.View, id)
	}
	if s == nil {
		j.w.fail("R6: an upgrade of %s kills instances, but the spec does not exist", id)
		return
	}

	// An instance whose kill was decided earlier was no capacity anymore, although a gateway may have postponed the kill.
	victims = slices.DeleteFunc(victims, func(i *core.Instance) bool {
		before, existed := l.history.prev.Instance(i.ID)
		return existed && before.KillReason != ""
	})

	victims = withoutExemptVictims(now, s, victims)
	if len(victims) == 0 {
		return
	}

	isCurrent := func(i *core.Instance) bool { return runsConfig(&now.View, i, s) }
	available, current := 0, 0
	isNewVersionWorking := false
	for i := range now.InstancesOf(id) {
		if i.Goal != core.GoalRunning {
			continue
		}
		if isCurrent(i) {
			current++
		}
		if j.isAvailable(l, i) {
			available++
			isNewVersionWorking = isNewVersionWorking || isCurrent(i)
		}
	}

	wanted := s.InstanceCount()
	if now.IsUnpromoted(s) {
		wanted = deployments.PlannedCanaries(s, now.Release(id))
	}

	// An upgrade gains nothing by stopping an up-to-date instance that it would have to launch again. A spare is not launched again,
	// provided that the other instances have all the volumes that the spec needs.
	d, _ := now.DeploymentOf(id)
	areAllSurplus, areAllRequested := true, true
	for _, i := range victims {
		isRequested := d != nil && slices.Contains(d.KillRequested, i.ID)
		isReplacedSpare := i.IsSpare() && countCurrentVolumes(now, id) >= wanted
		isNeeded := isCurrent(i) && current < wanted && !isReplacedSpare
		if isNeeded && !isLeaving(&now.View, i) && !isRequested {
			j.w.fail("D-58: an upgrade of %s stops %s, which already runs the target version", id, describeInstance(i))
		}

		areAllSurplus = areAllSurplus && isCurrent(i) && current >= wanted
		areAllRequested = areAllRequested && isRequested
	}

	// Surplus canaries must stop even if the stable version is unhealthy, and so must a surplus that a client has chosen.
	if areAllSurplus && (now.IsUnpromoted(s) || areAllRequested) {
		return
	}

	least := minAvailable(now, s)
	if isStoppedForResponses(l, id, victims) {
		least = min(least, 1)
	}
	if isNewVersionWorking && upgradeLacksRoom(l, s) && j.priorCounts[id] > 0 {
		least = min(least, j.priorCounts[id])
	}
	if available < least {
		j.w.fail("R7: an upgrade of %s leaves %d healthy instances, at least %d must stay", id, available, least)
	}
}

// countCurrentVolumes returns the number of instances of a spec that run on their reservations, or will run on them again.
func countCurrentVolumes(now *state.State, id core.PathID) (n int) {
	for i := range now.InstancesOf(id) {
		if i.Reservation != nil && (i.Goal == core.GoalRunning || i.AwaitsRestart()) {
			n++
		}
	}
	return n
}

// withoutExemptVictims deletes the victims that an upgrade to target may stop regardless of the minimum capacity.
func withoutExemptVictims(now *state.State, target core.RunSpec, victims []*core.Instance) []*core.Instance {
	id := target.SpecID()
	hadWeight := func(c *core.EndedCanary) bool { return c.PromotedAt == 0 && c.Weight != nil }
	isWeighted := now.Release(id).CanaryWeight() != nil || slices.ContainsFunc(now.EndedCanaries(id), hadWeight)

	return slices.DeleteFunc(victims, func(i *core.Instance) bool {
		// An instance that was never ready provides no capacity.
		own, _ := now.SpecOf(i)
		if needsReadiness(own, i) && !i.IsReady {
			return true
		}

		// The canaries of an earlier candidate must stop at once, because they would get more traffic than the weight.
		return isWeighted && !runsConfig(&now.View, i, target) && now.IsUnpromoted(own)
	})
}

// isAvailable reports whether an instance is healthy and has passed its readiness checks, if it has any.
func (j *checker) isAvailable(l *server, i *core.Instance) bool {
	now := l.m.State()
	if !l.history.isHealthy(now, i) {
		return false
	}

	own, _ := now.SpecOf(i)
	return !needsReadiness(own, i) || j.ready[i.Tasks[0].ID]
}

// needsReadiness reports whether an instance of a spec serves only after a readiness check or a probe of its ports has passed.
func needsReadiness(spec core.RunSpec, i *core.Instance) bool {
	return spec.HasReadinessChecks() || i.AwaitsPorts
}

// minAvailable returns the number of instances that an upgrade to target must normally keep available.
func minAvailable(now *state.State, target core.RunSpec) int {
	least := int(math.Ceil(float64(target.InstanceCount()) * float64(target.UpgradePolicy().MinimumHealthCapacity)))

	// A resident instance must stop before its replacement can use the volume.
	if target.IsResident() {
		return least - 1
	}

	// A move starts each replacement first, because the other engine may be unable to run it (K-39).
	if isMoving(&now.View, target.SpecID()) && !core.StopsBeforeMoving(target) && !now.IsUnpromoted(target) {
		return target.InstanceCount()
	}
	return least
}

// recordPriorCounts records how many instances each spec of a new deployment had launched before it.
func (j *checker) recordPriorCounts(before *state.Snapshot, d *core.Deployment) {
	if _, isKnown := before.Deployment(d.ID); isKnown {
		return
	}

	for _, change := range d.Specs {
		launched := 0
		for i := range before.InstancesOf(change.ID) {
			// An instance of a sick release has never provided capacity that the next upgrade could preserve.
			own, isStored := before.SpecOf(i)
			isSick := isStored && !i.WasAvailable && strings.HasPrefix(commandOf(own), sickCommand)
			if i.Goal == core.GoalRunning && i.Incarnation > 0 && !isSick {
				launched++
			}
		}
		j.priorCounts[change.ID] = launched
	}
}

// upgradeLacksRoom reports whether a new instance of an upgrade has waited 15 seconds for its first launch. If the new version
// works, the upgrade then keeps only as many instances available as the spec had before, as deployments.md specifies.
// That rule applies to neither drains nor moves.
func upgradeLacksRoom(l *server, target core.RunSpec) bool {
	now, id := l.m.State(), target.SpecID()
	if !isRestarting(&now.View, id) || isMoving(&now.View, id) {
		return false
	}

	for i := range now.InstancesOf(id) {
		awaitsFirstLaunch := i.IsScheduled() && i.Incarnation == 0
		if awaitsFirstLaunch && runsConfig(&now.View, i, target) && l.now() >= i.QueuedAt+15_000 {
			return true
		}
	}
	return false
}

// checkMaxCapacity checks that launches do not exceed the capacity that the upgrade strategy allows (R5, I5). Unreachable
// instances may return in addition, and instances of an abandoned upgrade stay until they are replaced.
func (j *checker) checkMaxCapacity(l *server, id core.PathID) {
	now := l.m.State()
	n := 0
	for i := range now.InstancesOf(id) {
		if i.Goal == core.GoalRunning && i.Condition.IsActive() && !j.everUnreachable[i.ID] {
			n++
		}
	}

	if bound := j.launchLimit(l, id); n > bound {
		j.w.fail("R5: %s is launched %d times, at most %d are allowed", id, n, bound)
	}
}

// launchLimit records and returns the number of instances of a spec that may currently be launched.
func (j *checker) launchLimit(l *server, id core.PathID) int {
	now, bound := l.m.State(), 0
	if s, ok := now.Spec(id); ok {
		bound = s.InstanceCount()
	}
	if d, ok := now.DeploymentOf(id); ok {
		for _, c := range d.Specs { // the spec's step may not have started yet
			if s, ok := now.SpecAt(id, c.From); ok && c.ID == id {
				bound = max(bound, s.InstanceCount())
			}
		}
	}

	// A drain replaces instances as an upgrade does, so it gets the same extra capacity.
	s := restartTarget(&now.View, id)
	if s == nil && l.isDraining(id) {
		s, _ = now.Spec(id)
	}

	if r := now.Release(id); r.Is(core.ReleaseCanary) { // The stable version keeps its own count.
		s, _ = now.Spec(id)
		s = s.WithInstances(max(s.InstanceCount(), r.Count))
		stable, hasStable := now.SpecAt(id, r.Fallback)
		if hasStable && (r.RestartedAt != 0 || l.isDraining(id)) { // It also replaces its instances with its own strategy.
			most := int(float64(s.InstanceCount()) * (1 + float64(stable.UpgradePolicy().MaximumOverCapacity)))
			bound = max(bound, most+extraBesideCanaries(l, s))
		}
	}

	if s != nil {
		n, up := s.InstanceCount(), s.UpgradePolicy()
		most := int(math.Trunc(float64(n) * (1 + float64(up.MaximumOverCapacity))))
		least := int(math.Ceil(float64(n) * float64(up.MinimumHealthCapacity)))

		// These replacements keep the full count available, whatever the minimum of the strategy is.
		if (l.isDraining(id) || now.Release(id).Is(core.ReleaseWaiting)) && up.MaximumOverCapacity > 0 {
			least = n
		}
		if isMoving(&now.View, id) && !core.StopsBeforeMoving(s) { // K-39
			least = n
		}

		if least >= most && !s.IsResident() {
			most++ // otherwise the upgrade could not progress
		}
		bound = max(bound, n, most+extraBesideCanaries(l, s))
	}

	// Instances that were queued under a higher limit may still launch, so the limit falls only as fast as their number.
	remaining := 0
	for i := range now.InstancesOf(id) {
		if i.Goal == core.GoalRunning {
			remaining++
		}
	}
	j.allowed[id] = max(bound, min(remaining, j.allowed[id]))
	return j.allowed[id]
}

// extraBesideCanaries returns the number of instances by which a spec with waiting canaries may exceed its capacity. The
// canaries may have used all of the extra capacity. During a restart or drain, the stable version therefore has the
// whole capacity to itself. The canaries of an earlier candidate and those on drained agents do not count while they
// are being replaced.
func extraBesideCanaries(l *server, spec core.RunSpec) (extra int) {
	release := l.m.State().Release(spec.SpecID())
	if !l.m.State().IsUnpromoted(spec) {
		return 0
	}

	if release.RestartedAt != 0 || l.isDraining(spec.SpecID()) {
		extra = max(1, deployments.PlannedCanaries(spec, release))
	}

	now := l.m.State()
	for i := range now.InstancesOf(spec.SpecID()) {
		own, _ := now.SpecOf(i)
		if now.IsUnpromoted(own) && (!spec.SpecVersionInfo().IsUpToDate(i.Version) || isLeaving(&now.View, i)) {
			extra++
		}
	}
	return extra
}

// trace records the effects of a batch, for debugging failures and for I14.
func (j *checker) trace(l *server, b *machine.Batch) {
	for _, wr := range b.Writes {
		switch v := wr.Value.(type) {
		case *core.Instance:
			j.w.tracef("%d.%d row %s", l.number, b.Seq, describeInstance(v))
		case *core.Deployment:
			j.w.tracef("%d.%d row deployment %s step %d of %v", l.number, b.Seq, v.ID, v.CurrentStep, v.Steps)
		default:
			j.w.tracef("%d.%d row %s/%s gone %v", l.number, b.Seq, wr.Table, wr.Key, v == nil)
		}
	}

	for c := range b.AllCalls() {
		text, err := json.Marshal(c)
		if err != nil {
			j.w.fail("call %T: %v", c, err)
		}
		j.w.tracef("%d.%d call %T %s", l.number, b.Seq, c, text)
	}

	for _, n := range b.Events {
		j.w.tracef("%d.%d notice %s of %s %s", l.number, b.Seq, n.Type, n.Spec, n.Deployment)
	}
	for _, p := range b.Probes {
		j.w.tracef("%d.%d probe stop %v readiness %v %s", l.number, b.Seq, p.Stop, p.Readiness, p.Task)
	}
}
