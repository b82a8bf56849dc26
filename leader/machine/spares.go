package machine

// This file stores which volumes of a resident spec hold its current data. The planner decides that, in deployments/spares.go.

import (
	"slices"

	"stadion/core"
	"stadion/deployments"
)

// storeSpares records the spares that a decision has selected, and takes back as many earlier spares as a higher count needs. It must
// precede the starts of that decision.
func (m *Machine) storeSpares(v *deployments.SpecView, selected map[core.InstanceID]bool) {
	missing := v.NeededVolumes()
	if missing == 0 {
		return
	}

	var spares []*core.Instance
	for _, i := range slices.Collect(m.state.InstancesOf(v.Target.SpecID())) {
		switch {
		case selected[i.ID]:
			m.setSpare(i, true)
		case i.IsSpare():
			spares = append(spares, i)
		case i.Goal == core.GoalRunning || i.AwaitsRestart():
			m.setSpare(i, false) // A spare may still be running when the count rises again.
			missing--
		}
	}

	// A member takes back only the spare with its own number.
	if core.HasMembers(v.Target) {
		spares = slices.DeleteFunc(spares, func(i *core.Instance) bool { return !deployments.IsMemberWithin(i, v.NeededVolumes()) })
	}

	deployments.SortForRestart(spares, v.Target.KillPolicy())
	for _, i := range spares[:max(0, min(missing, len(spares)))] {
		added := i.Clone()
		added.SpareSince = 0
		added.AddedAt = m.now
		m.putInstance(added)
	}
}

// setSpare records whether an instance is a spare, and returns the stored instance. See core.Instance.SpareSince.
func (m *Machine) setSpare(i *core.Instance, isSpare bool) *core.Instance {
	if i.Reservation == nil || isSpare == (i.SpareSince != 0) {
		return i
	}

	updated := i.Clone()
	updated.SpareSince = 0
	if isSpare {
		updated.SpareSince = m.now
	}
	m.putInstance(updated)
	return updated
}

// confirmAddedInstances makes the added instances of a spec equal to its others once the spec works with all of them. See
// core.Instance.AddedAt.
func (m *Machine) confirmAddedInstances(id core.PathID) {
	spec, exists := m.state.Spec(id)
	if !exists || !spec.IsResident() {
		return
	}

	// Canceling a deployment also undoes the changes of the specs that have finished their parts.
	if _, isLocked := m.state.DeploymentOf(id); isLocked {
		return
	}

	var added []*core.Instance
	for i := range m.state.InstancesOf(id) {
		if i.AddedAt != 0 && i.Goal == core.GoalRunning {
			added = append(added, i)
		}
	}

	action := core.Action{Kind: core.ActionScale, Spec: id, Pod: spec.IsPod(), Version: spec.SpecVersion()}
	if len(added) == 0 || !m.specView(action, nil).IsComplete() {
		return
	}

	for _, i := range added {
		confirmed := i.Clone()
		confirmed.AddedAt = 0
		m.putInstance(confirmed)
	}
}
