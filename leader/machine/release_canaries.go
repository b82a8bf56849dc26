package machine

import (
	"slices"

	"stadion/core"
	"stadion/core/format"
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

// PromoteAll is like Promote for several deployments or apps. It promotes all of them or none.
type PromoteAll struct {
	Selections []CanarySelection
	By         core.Author
	Force      bool
}

// CanarySelection selects the candidates in the current step of a deployment.
type CanarySelection struct {
	Deployment string
	App        core.PathID // limits the selection to one app or pod; empty for all candidates
	// Allowed lists the candidates that the user has seen. Any other candidate in the selection is a conflict. Nil allows all.
	Allowed []core.PathID
}

// check returns a Conflict error if one of the selected candidates is not allowed.
func (s CanarySelection) check(candidates []core.RunSpec) error {
	if s.Allowed == nil {
		return nil
	}

	allowed := slices.Sorted(slices.Values(s.Allowed))
	for _, spec := range candidates {
		if _, isAllowed := slices.BinarySearch(allowed, spec.SpecID()); !isAllowed {
			// The message does not name the candidate, because the user may lack the permission to view it.
			return core.Errorf(core.Conflict, "Nothing was promoted, because deployment %s has canaries that the request does not list. "+
				"Check the deployment again, or promote its apps one by one.", s.Deployment)
		}
	}
	return nil
}

func (SetCanaryWeight) command() {}
func (PromoteAll) command()      {}

func (m *releaseManager) setCanaryWeight(cmd SetCanaryWeight) error {
	candidates, err := m.candidatesOf(cmd.ID, cmd.App)
	if err != nil {
		return err
	}

	for _, spec := range candidates {
		before := m.state.Release(spec.SpecID())
		release := *before
		release.Canary = &core.Canary{Count: before.Canary.Count, Weight: &cmd.Percent, WeightSetBy: cmd.By, WeightSetAt: m.now}
		m.state.PutRelease(spec.SpecID(), &release)
		m.publishWeightChange(spec.SpecID(), before)
		m.machine.markDirty(spec.SpecID()) // The weight 0 hides the canaries from other load balancers.
	}

	return nil
}

// candidatesOf returns the candidates that a command for a deployment modifies. On an error, it returns none.
func (m *releaseManager) candidatesOf(deployment string, app core.PathID) ([]core.RunSpec, error) {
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
		size += state.RowSize(m.state.Release(spec.SpecID()))
	}
	if err := m.machine.checkStoreSpace(size); err != nil {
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

// promote is promoteAll for one deployment.
func (m *releaseManager) promote(cmd Promote) error {
	return m.promoteAll(PromoteAll{Selections: []CanarySelection{{Deployment: cmd.ID, App: cmd.App}}, By: cmd.By, Force: cmd.Force})
}

// promoteAll releases the candidates in the current steps of deployments. No other function releases a candidate. On an
// error, it changes nothing.
func (m *releaseManager) promoteAll(cmd PromoteAll) error {
	var candidates []core.RunSpec
	isSelected := map[core.PathID]bool{}
	for _, selection := range cmd.Selections {
		found, err := m.candidatesOf(selection.Deployment, selection.App)
		if err != nil {
			return err
		}
		if err := selection.check(found); err != nil {
			return err
		}

		// Selections can overlap, but a candidate must be promoted only once.
		for _, spec := range found {
			if !isSelected[spec.SpecID()] {
				isSelected[spec.SpecID()] = true
				candidates = append(candidates, spec)
			}
		}
	}

	// A promotion stops the stable instances, which may be the only ones that serve users.
	for _, spec := range candidates {
		if r := m.state.ReleaseResponses(spec.SpecID()); r.IsCandidateBroken() && !cmd.Force {
			return core.Errorf(core.Conflict, "%s was not promoted, because its canaries do not serve most of their requests: %s. "+
				"Roll it back, or promote it anyway with --force (force=true in the API).",
				spec.SpecID(), format.Requests(format.Version(spec), r.Candidate))
		}
	}

	for _, spec := range candidates {
		id := spec.SpecID()
		before := m.state.Release(id)
		m.recordPromotion(spec, cmd.By)
		m.restartHealthyTimeIfUntried(id)

		// A timeout includes the wait for the promotion, so this avoids setRelease, which would restart it.
		release := *before
		release.State = core.ReleaseRolling
		release.Canary = nil
		m.state.PutRelease(id, &release)
		m.machine.markDirty(id)
		m.publishWeightChange(id, before)
	}

	return nil
}

// recordPromotion adds the promotion of a candidate to the history. It also applies to the earlier candidates with the same
// configuration whose instances the candidate has kept.
func (m *releaseManager) recordPromotion(candidate core.RunSpec, by core.Author) {
	promoted := []core.EndedCanary{*m.endedCanaryOf(candidate)}
	for _, version := range candidate.SpecVersionInfo().SameConfigAs {
		if earlier, isStored := m.state.SpecAt(candidate.SpecID(), version); isStored && m.state.AbandonedCanary(earlier) != nil {
			promoted = append(promoted, *m.state.AbandonedCanary(earlier))
		}
	}

	for _, c := range promoted {
		c.PromotedBy = by
		c.PromotedAt = m.now
		m.state.PutEndedCanary(&c)
	}
}

// recordAbandonedCanary adds the waiting canaries of a spec to the history if its next definition, which may be nil, has another
// configuration. It must be called before that definition and its release are stored.
func (m *releaseManager) recordAbandonedCanary(id core.PathID, next core.RunSpec) {
	candidate, exists := m.state.Spec(id)
	if !exists || !m.state.Release(id).NeedsPromotion() {
		return
	}
	if next == nil || core.ConfigRefOf(next) != core.ConfigRefOf(candidate) {
		m.state.PutEndedCanary(m.endedCanaryOf(candidate))
	}
}

// endedCanaryOf returns the history record for the current definition of a spec whose release needs a promotion.
func (m *releaseManager) endedCanaryOf(candidate core.RunSpec) *core.EndedCanary {
	r := m.state.Release(candidate.SpecID())
	return &core.EndedCanary{
		Canary:        *r.Canary,
		Spec:          candidate.SpecID(),
		ConfigVersion: candidate.SpecVersionInfo().LastConfigChangeAt,
		Fallback:      r.Fallback,
	}
}

// publishWeightChange publishes deployment_weight_event if the canary weight of a spec differs from the weight of its
// release before, which may be nil. Each spec gets a separate event, so that the event streams can filter the events
// by permission.
func (m *releaseManager) publishWeightChange(id core.PathID, before *core.Release) {
	weight := m.state.Release(id).CanaryWeight()
	d, isHeld := m.state.DeploymentOf(id)
	if !isHeld || equalPtr(before.CanaryWeight(), weight) {
		return
	}

	body := core.DeploymentWeight{ID: d.ID, Weights: map[core.PathID]int{}}
	if weight != nil {
		body.Weights[id] = *weight
	}
	m.publish(core.EventDeploymentWeight, id, body)
}

// joinedDeployment returns the ID of the deployment whose releases carry out a restart without steps, or "" if there is none.
func (m *releaseManager) joinedDeployment(ch core.Change, u *deployments.Update) string {
	if len(u.Steps) == 0 && len(ch.Restart) > 0 {
		if d, isHeld := m.state.HolderOf(ch.Restart[0]); isHeld {
			return d.ID
		}
	}
	return ""
}
