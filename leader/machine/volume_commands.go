package machine

// This file keeps a one-off command and the owner of its volumes informed of each other. core/state/volume_commands.go has the rules.

import "stadion/core"

// recheckCommandOn queues the run of the command that uses the volumes of an instance, which has changed or was deleted.
func (m *Machine) recheckCommandOn(owner *core.Instance) {
	if command := m.state.CommandOnVolumes(owner.ID); command != nil {
		m.jobs.MarkRunDirty(command.Spec)
	}
}

// countCommandAsLaunch raises the incarnation of the instance on whose volumes a command is launched. A copy of the volumes that
// began earlier is then outdated; see VolumeCopy.
func (m *Machine) countCommandAsLaunch(command *core.Instance) {
	if owner, exists := m.state.Instance(command.VolumesOf); exists {
		updated := owner.Clone()
		updated.Incarnation++
		m.putInstance(updated)
	}
}

// resumeAfterCommand requests offers for the owner of a finished command's volumes. The engine may have offered the volumes before
// it reported the command's result, and would withhold them after that offer was declined.
func (m *Machine) resumeAfterCommand(command *core.Instance) {
	if owner, exists := m.state.Instance(command.VolumesOf); exists {
		m.queue.RequestOffers(owner.Spec)
		m.reviveOffers(m.engineOf(owner), owner.Role)
	}
}
