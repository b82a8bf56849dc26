package machine

import (
	"slices"

	"stadion/core"
	"stadion/core/observed"
	"stadion/core/state"
	"stadion/deployments"
)

const (
	bigSpec     = 500 // instances from which a spec is looked at only every lookEveryMs
	lookEveryMs = 5   // milliseconds; longer for large ones
	// instances looked at per millisecond: a look takes time by the instance, so its share of a core stays the same
	looksPerMs  = 100
	maxRounds   = 20   // reconciling a spec may mark it again; more rounds go on in the next batch
	createChunk = 2000 // scheduled instances made in one batch; the last spec of it may make as many again
	createShare = 8    // or, of a very large spec, one for every so many that it has
	// instances told to stop for one decision in one batch, which may make it larger than one transaction
	stopChunk    = 2000
	topUpEveryMs = 5000 // a running action is looked at at least this often (behaviour.md 12.2)
)

// Efforts, in the unit of state.MaxEffort.
const (
	lookEffort   = 3  // to look at a spec
	stepEffort   = 2  // for each spec and step of a deployment, when it goes to its next step
	viewedAtOnce = 20 // instances of a spec that are listed in one microsecond
)

// createdEnough reports that a Settle has scheduled as many instances as one may: they take no room in a transaction,
// and a million of them must not keep the loop busy for longer than a lease.
func (m *Machine) createdEnough() bool {
	if m.created < createChunk {
		return false
	}
	m.budget.Continue()
	return true
}

// settleSpecs reconciles every spec that is marked dirty: by its deployment's running action or, without one, by the
// scale check.
func (m *Machine) settleSpecs() {
	for round := 0; m.dirty.Len() > 0; round++ {
		if round == maxRounds {
			m.budget.Continue()
			return
		}
		for _, id := range m.dirty.Keys() {
			if !m.budget.HasRoom() || m.createdEnough() {
				return
			}
			m.dirty.Delete(id)
			if !m.rateLimited(id) {
				m.budget.Spend(lookEffort)
				m.settleSpec(id)
			}
		}
	}
}

// rateLimited puts off reconciling a large spec that was reconciled a moment ago, so that a storm of updates costs
// little.
func (m *Machine) rateLimited(id core.PathID) bool {
	n := m.st.Counts(id).Instances
	if n < bigSpec {
		delete(m.lastReconciled, id)
		return false
	}
	pause := core.Timestamp(max(lookEveryMs, n/looksPerMs))
	if last, ok := m.lastReconciled[id]; ok && m.now < last+pause {
		m.timers.ensure(timerSpec, string(id), last+pause)
		return true
	}
	m.lastReconciled[id] = m.now
	return false
}

func (m *Machine) settleSpec(id core.PathID) {
	d, locked := m.st.DeploymentOf(id)
	m.settleOutdated(id, locked)
	if !locked {
		m.scaleCheck(id)
		return
	}
	m.endMove(id)
	delete(m.surplusKeptUntil, id)
	if a, ok := d.CurrentActionOn(id); ok {
		m.workOn(d, a)
		m.advance(d.ID)
	}
}

// workOn does what an action of the running step needs now.
func (m *Machine) workOn(d *core.Deployment, a core.Action) {
	if m.done[d.ID][a.Spec] {
		return
	}
	if d.Paused() {
		m.notePaused(d, a)
		return
	}
	v := m.view(a, d)
	dec := m.nextOf(a, v)
	m.carryOut(a, v, dec)
	m.watchReadiness(a, v)
	m.noteProgress(d, a, v, dec)
	if !dec.Done {
		m.timers.ensure(timerSpec, string(a.Spec), m.now+topUpEveryMs)
		if dec.Again != 0 {
			m.timers.ensure(timerSpec, string(a.Spec), dec.Again)
		}
		return
	}
	if a.Kind == core.ActionStop {
		m.terminated(a.Spec)
	}
	if m.done[d.ID] == nil {
		m.done[d.ID] = make(map[core.PathID]bool)
	}
	m.done[d.ID][a.Spec] = true
}

// nextOf returns the decision of deployments.Next, without starts and stops for an upgrade that safe mode pauses.
func (m *Machine) nextOf(a core.Action, v *deployments.SpecView) deployments.Decision {
	dec := deployments.Next(a, v)
	if a.Kind == core.ActionRestart && m.isUpgradePaused(a.Spec) {
		dec.Stop, dec.Start = nil, 0 // its starts count on its stops
	}
	return dec
}

// carryOut stops and starts what a decision says.
func (m *Machine) carryOut(a core.Action, v *deployments.SpecView, dec deployments.Decision) {
	reason := map[core.ActionKind]string{core.ActionStop: "DeletingApp", core.ActionScale: "DeploymentScaling",
		core.ActionRestart: "Upgrading"}[a.Kind]
	if m.stopAll(a.Spec, dec.Stop, reason, a.Kind == core.ActionStop) && dec.Start > 0 && v.Target != nil {
		m.schedule(v.Target, dec.Start)
	}
}

// stopAll ends the victims of a decision. More than stopChunk go on in the next batch, with a new decision; a look at
// all instances for each transaction's worth of them would cost the square of their number.
func (m *Machine) stopAll(spec core.PathID, victims []core.InstanceID, reason string, forGood bool) (all bool) {
	for n, id := range victims {
		if n == stopChunk {
			m.markDirty(spec)
			delete(m.lastReconciled, spec)
			m.budget.Spend(state.MaxEffort)
			return false
		}
		if i, ok := m.st.Instance(id); ok {
			m.stop(i, reason, forGood)
		}
	}
	return true
}

// view collects what deployments.Next sees of a spec.
func (m *Machine) view(a core.Action, d *core.Deployment) *deployments.SpecView {
	m.budget.Spend(m.st.Counts(a.Spec).Instances / viewedAtOnce)
	return observed.ForAction(&m.st.View, m.now, a, d)
}

// scaleCheck starts or stops instances of a spec that no deployment locks, until it has the configured number.
func (m *Machine) scaleCheck(id core.PathID) {
	spec, ok := m.st.Spec(id)
	if !ok {
		m.orphans(id)
		return
	}
	if m.moveOffDrained(spec) {
		return
	}
	c := m.st.Counts(id)
	if c.Instances == spec.InstanceCount() && c.Instances == c.Running+c.Waiting+c.Staged && c.Waiting == 0 {
		return
	}
	a := core.Action{Kind: core.ActionScale, Spec: id, Pod: spec.IsPod(), Version: spec.SpecVersion()}
	v := m.view(a, nil)
	dec := deployments.ScaleCheck(spec.InstanceCount(), v)
	if until := m.surplusKeptUntil[id]; m.now < until {
		m.timers.ensure(timerSpec, string(id), until)
		dec.Stop = nil
	} else {
		delete(m.surplusKeptUntil, id)
	}
	if m.stopAll(id, dec.Stop, "OverCapacity", false) && dec.Start > 0 {
		m.schedule(spec, dec.Start)
	}
}

// beginStep makes step n (1-based) the running one and announces it.
func (m *Machine) beginStep(d *core.Deployment, n int) {
	m.budget.Spend(stepEffort * (len(d.Specs) + len(d.Steps)))
	c := *d
	c.Current, c.StepAt = n, m.now
	m.st.PutDeployment(&c)
	delete(m.done, d.ID)
	m.publishDeployment("deployment_info", &c, stepBody(&c))
	m.announceChecks(&c)
	for _, a := range c.CurrentActions() {
		if a.Kind == core.ActionRestart {
			m.resetBackoff(a.Spec) // behaviour.md 4.3
		}
	}
	m.markActionsDirty(&c)
}

func (m *Machine) markActionsDirty(d *core.Deployment) {
	for _, a := range d.CurrentActions() {
		m.markDirty(a.Spec)
		delete(m.lastReconciled, a.Spec)
	}
}

func stepBody(d *core.Deployment) core.DeploymentStep {
	return core.DeploymentStep{Plan: core.PlanOf(d), CurrentStep: core.WireSteps([]core.Step{d.Steps[d.Current-1]})[0]}
}

// advance goes to the next step when all actions of the running one are done, and ends the deployment after the last.
func (m *Machine) advance(id string) {
	d, ok := m.st.Deployment(id)
	if !ok {
		return
	}
	if len(m.done[id]) < len(d.CurrentActions()) { // at most one for each spec
		return
	}
	last := d.Current == len(d.Steps)
	if last && !m.giveUpRemoved(d) {
		m.markActionsDirty(d)
		return
	}
	m.publishDeployment("deployment_step_success", d, stepBody(d))
	for _, a := range d.CurrentActions() {
		m.stopReadiness(a.Spec)
	}
	if !last {
		m.beginStep(d, d.Current+1)
		return
	}
	m.st.RemoveDeployment(id)
	m.forgetDeployment(d)
	m.recordEndedDeployment(d, ending{result: core.ResultDone})
	m.publishDeployment("deployment_success", d, core.DeploymentEnd{ID: id, Plan: core.PlanOf(d)})
	for _, a := range d.AffectedSpecs() {
		m.markDirty(a.Spec)
	}
}

// giveUpRemoved lets go of the volumes of what the deployment has removed. Until now it could be taken back. all is
// false when the batch is full.
func (m *Machine) giveUpRemoved(d *core.Deployment) (all bool) {
	for _, a := range d.AffectedSpecs() {
		if a.Kind != core.ActionStop {
			continue
		}
		for _, i := range slices.Collect(m.st.InstancesOf(a.Spec)) {
			if i.Pod != a.Pod || i.Goal != core.GoalStopped || i.Orphaned() {
				continue
			}
			if !m.budget.HasRoom() {
				return false
			}
			if c, _ := d.ChangeOf(a.Spec); deployments.KeepsVolumes(i, c.From, reverts(d)) {
				m.orphan(i)
			} else {
				m.setGoal(i, core.GoalDecommissioned, "DeletingApp")
			}
		}
	}
	return true
}

// terminated cleans up after the last instance of a removed spec has terminated, and publishes app_terminated_event.
func (m *Machine) terminated(id core.PathID) {
	m.st.RemoveFailure(id)
	m.resetBackoff(id)
	m.st.SetStats(id, nil)
	m.publish("app_terminated_event", id, core.AppTerminated{AppID: id})
}
