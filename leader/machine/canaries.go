package machine

import (
	"cmp"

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
	candidates, err := m.candidatesOf(cmd.ID, cmd.App)
	if err != nil {
		return err
	}

	for _, spec := range candidates {
		canary := *core.UnpromotedCanary(spec)
		canary.Weight = &cmd.Percent
		canary.WeightSetBy = cmd.By
		canary.WeightSetAt = m.now
		m.state.PutSpec(core.WithCanary(spec, &canary))
		m.publishWeightChange(spec.SpecID(), spec)
	}

	return nil
}

// candidatesOf returns the candidates that a command for a deployment modifies. On an error, it returns none.
func (m *Machine) candidatesOf(deployment string, app core.PathID) ([]core.RunSpec, error) {
	d, isListed := m.state.ListedDeployment(deployment)
	if !isListed {
		return nil, DeploymentNotFound(deployment)
	}

	candidates := observed.Candidates(&m.state.View, d, app)
	if len(candidates) == 0 || d.Failure != "" {
		return nil, noCandidatesError(d, app)
	}

	size := 0
	for _, spec := range candidates {
		size += state.RowSize(spec)
	}
	if err := m.budget.CheckStoreSpace(m.scope, size); err != nil {
		return nil, err
	}

	return candidates, nil
}

func noCandidatesError(d *core.Deployment, app core.PathID) error {
	if app != "" {
		return core.Errorf(core.Conflict, "%s has no canaries awaiting promotion in the current step of deployment %s; "+
			"check the deployment's steps", app, d.ID)
	}

	return core.Errorf(core.Conflict, "deployment %s has no canaries awaiting promotion; to use canaries, "+
		"deploy with the STADION_CANARY label or the canary query parameter", d.ID)
}

// promote releases the candidates in the current step of a deployment. No other function releases a candidate. On an
// error, it changes nothing.
func (m *Machine) promote(cmd Promote) error {
	candidates, err := m.candidatesOf(cmd.ID, cmd.App)
	if err != nil {
		return err
	}

	for _, spec := range candidates {
		release := *m.state.Release(spec.SpecID())
		release.State = core.ReleaseRolling
		m.state.PutRelease(spec.SpecID(), &release)
		m.markDirty(spec.SpecID())

		m.updateCanary(spec, func(version core.RunSpec) *core.Canary {
			c := *cmp.Or(core.UnpromotedCanary(version), core.UnpromotedCanary(spec))
			c.PromotedBy = cmd.By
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
	for _, version := range m.state.SpecVersions(current.SpecID()) {
		if version.SpecVersion() != current.SpecVersion() && info.IsUpToDate(version.SpecVersion()) {
			m.state.PutVersion(core.WithCanary(version, update(version)))
		}
	}

	m.state.PutSpec(core.WithCanary(current, update(current)))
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

	current, _ := m.state.Spec(id)
	weight := weightOf(current)
	d, isHeld := m.state.DeploymentOf(id)
	if !isHeld || equalPtr(weightOf(before), weight) {
		return
	}

	body := core.DeploymentWeight{ID: d.ID, Weights: map[core.PathID]int{}}
	if weight != nil {
		body.Weights[id] = *weight
	}
	m.publish(core.EventDeploymentWeight, id, body)
}

// joinedDeployment returns the ID of the deployment whose releases carry out a restart without steps, or "" if there is none.
func (m *Machine) joinedDeployment(ch core.Change, u *deployments.Update) string {
	if len(u.Steps) == 0 && len(ch.Restart) > 0 {
		if d, isHeld := m.state.HolderOf(ch.Restart[0]); isHeld {
			return d.ID
		}
	}
	return ""
}

// stopRequestedInstances stops the instances that a kill-and-scale request names if their spec has a release.
// Such a request starts no action that could stop them.
func (m *Machine) stopRequestedInstances(ids []core.InstanceID) {
	for _, id := range ids {
		if i, ok := m.state.Instance(id); ok && m.state.Release(i.Spec) != nil {
			m.stopInstance(i, "DeploymentScaling", false)
		}
	}
}
