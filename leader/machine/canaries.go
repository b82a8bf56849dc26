package machine

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/observed"
)

// SetCanaryWeight sets the percentage of the traffic (0 to 100) for the waiting canaries in the current step of a
// deployment. The command returns no value.
type SetCanaryWeight struct {
	ID      string
	App     core.PathID // limits the command to one app or pod; empty for all candidates
	Percent int
	By      core.Author
}

func (SetCanaryWeight) command() {}

func (m *Machine) setCanaryWeight(cmd SetCanaryWeight) error {
	d, ok := m.st.Deployment(cmd.ID)
	if !ok {
		return DeploymentNotFound(cmd.ID)
	}
	candidates := observed.Candidates(&m.st.View, d, cmd.App)
	if len(candidates) == 0 {
		return noCandidatesError(d, cmd.App)
	}
	size := 0
	for _, spec := range candidates {
		size += state.RowSize(spec)
	}
	if err := m.checkStoreSpace(m.scope, size); err != nil {
		return err
	}
	for _, spec := range candidates {
		c := *core.UnpromotedCanary(spec)
		c.Weight = &cmd.Percent
		c.WeightSetBy = cmd.By
		c.WeightSetAt = m.now
		m.st.PutSpec(core.WithCanary(spec, &c))
		m.publishWeightChange(spec.SpecID(), spec)
	}
	return nil
}

func noCandidatesError(d *core.Deployment, app core.PathID) error {
	if app != "" {
		return core.Errorf(core.Conflict, "%s has no canaries awaiting promotion in the current step of deployment %s; "+
			"check the deployment's steps", app, d.ID)
	}
	return core.Errorf(core.Conflict, "deployment %s has no canaries awaiting promotion; to use canaries, "+
		"deploy with the STADION_CANARY label or the canary query parameter", d.ID)
}

// promote releases the candidates in the current step of a deployment, or only the candidate of app if that is set. No
// other function releases a candidate. On an error, it changes nothing.
func (m *Machine) promote(d *core.Deployment, app core.PathID, by core.Author) error {
	candidates := observed.Candidates(&m.st.View, d, app)
	hasOthers := app != "" && slices.ContainsFunc(d.Specs, func(c core.SpecChange) bool { return c.ID != app })
	switch {
	case hasOthers && len(candidates) == 0:
		return noCandidatesError(d, app)
	case hasOthers && d.Paused():
		return core.Errorf(core.Conflict, "deployment %s is paused and also changes other apps; resume it before promoting %s", d.ID, app)
	}
	for _, spec := range candidates {
		m.updateCanary(spec, func(version core.RunSpec) *core.Canary {
			c := *cmp.Or(core.UnpromotedCanary(version), core.UnpromotedCanary(spec))
			c.PromotedBy = by
			c.PromotedAt = m.now
			return &c
		})
		m.publishWeightChange(spec.SpecID(), spec)
	}
	return nil
}

// updateCanary replaces the canary state of the current version of a spec, and of the earlier versions that have the
// same configuration. Canaries that were launched before the spec was scaled run such an earlier version.
func (m *Machine) updateCanary(current core.RunSpec, update func(version core.RunSpec) *core.Canary) {
	info := current.SpecVersionInfo()
	for _, version := range m.st.SpecVersions(current.SpecID()) {
		if version.SpecVersion() != current.SpecVersion() && info.IsUpToDate(version.SpecVersion()) {
			m.st.PutVersion(core.WithCanary(version, update(version)))
		}
	}
	m.st.PutSpec(core.WithCanary(current, update(current)))
}

// publishWeightChange publishes deployment_weight_event if the canary weight of a spec differs from the weight of the
// definition before, which may be nil. Each spec gets a separate event, so that the event streams can filter the events
// by permission.
func (m *Machine) publishWeightChange(id core.PathID, before core.RunSpec) {
	weightOf := func(spec core.RunSpec) *int {
		if c := core.UnpromotedCanary(spec); c != nil {
			return c.Weight
		}
		return nil
	}
	current, _ := m.st.Spec(id)
	weight := weightOf(current)
	d, isHeld := m.st.DeploymentOf(id)
	if !isHeld || equalPtr(weightOf(before), weight) {
		return
	}
	body := core.DeploymentWeight{ID: d.ID, Weights: map[core.PathID]int{}}
	if weight != nil {
		body.Weights[id] = *weight
	}
	m.publish(core.EventDeploymentWeight, id, body)
}

// continueReleases starts a deployment for the waiting canaries and the protected releases that a canceled deployment has
// left behind, so that they can still be promoted or rolled back. See deployments.RemainingReleases.
func (m *Machine) continueReleases(canceled *core.Deployment, isReplaced bool) {
	m.startRemainder(canceled, deployments.RemainingReleases(canceled, &m.st.View, isReplaced))
}

// startRemainder starts a part of a canceled deployment as a new deployment. It does nothing if rest is nil.
func (m *Machine) startRemainder(canceled, rest *core.Deployment) {
	if rest == nil {
		return
	}
	rest.ID = m.newUUID()
	rest.Slot = slotOf(canceled)
	rest.Autoscaled = nil
	rest.StartedAt = m.now
	m.beginStep(rest, rest.CurrentStep)
	m.armDeadline(rest)
}

// joinedDeployment returns the ID of the deployment that carries out an update without steps, or "" if there is none.
// An update joins a deployment if it only changes specs whose canaries are waiting in that deployment.
func (m *Machine) joinedDeployment(u *deployments.Update) (id string) {
	if len(u.Steps) > 0 || len(u.Specs) != len(u.Changes) || len(u.GroupChanges) > 0 {
		return ""
	}
	for _, spec := range u.Specs {
		d, isHeld := m.st.DeploymentOf(spec.SpecID())
		if !isHeld || core.UnpromotedCanary(spec) == nil || id != "" && id != d.ID {
			return ""
		}
		id = d.ID
	}
	return id
}

// stopRequestedInstances stops the instances that a kill-and-scale request names if their spec has waiting canaries.
// Such a request starts no action that could stop them.
func (m *Machine) stopRequestedInstances(ids []core.InstanceID) {
	for _, id := range ids {
		i, ok := m.st.Instance(id)
		if !ok {
			continue
		}
		if spec, _ := m.st.Spec(i.Spec); core.UnpromotedCanary(spec) != nil {
			m.stopInstance(i, "DeploymentScaling", false)
		}
	}
}

// holdCanaries maintains the instances of an unpromoted spec whose step has not begun, without adding canaries. The
// earlier steps may wait for a promotion for days. The deployment d may be nil.
func (m *Machine) holdCanaries(spec core.RunSpec, d *core.Deployment) {
	if core.IsDaemon(spec) || d != nil && d.Paused() {
		return
	}
	a := core.Action{Kind: core.ActionRestart, Spec: spec.SpecID(), Pod: spec.IsPod(), Version: spec.SpecVersion()}
	v := m.specView(a, d)
	existing := 0
	for _, i := range v.Instances {
		if i.Goal == core.GoalRunning && a.CountsTowardTarget(spec, i) {
			existing++
		}
	}
	v.Canary.Count = min(v.Canary.Count, existing)
	dec := m.nextDecision(a, v)
	m.applyDecision(a, v, dec)
	m.timers.setIfEarlier(timerSpec, string(a.Spec), m.now+actionRecheckMs)
}
