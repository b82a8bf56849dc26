package machine

import (
	"fmt"

	"stadion/core"
	"stadion/core/state"
)

// controlDeployment pauses, resumes or promotes a deployment. A promotion also resumes it.
func (m *Machine) controlDeployment(id uint64, cmd ControlDeployment) {
	d, ok := m.st.Deployment(cmd.ID)
	if !ok {
		m.reply(id, nil, DeploymentNotFound(cmd.ID))
		return
	}
	if err := m.checkStoreSpace(m.scope, state.RowSize(d)); err != nil {
		m.reply(id, nil, err)
		return
	}
	updated := *d
	rollout := core.Rollout{}
	if d.Rollout != nil {
		rollout = *d.Rollout
	}
	switch cmd.Action {
	case "pause":
		rollout.Paused = true
	case "resume":
		rollout.Paused = false
	case "promote":
		rollout.Paused = false
		err := m.promote(d, cmd.App, cmd.By)
		if err != nil {
			m.reply(id, nil, err)
			return
		}
	default:
		m.reply(id, nil, &core.Error{Kind: core.Invalid,
			Message: fmt.Sprintf("unknown deployment action %q; valid actions are pause, resume and promote", cmd.Action)})
		return
	}
	if !rollout.Paused {
		rollout.PausedBy, rollout.PausedAt = core.Author{}, 0
	} else if !d.Paused() {
		rollout.PausedBy, rollout.PausedAt = cmd.By, m.now
	}
	updated.Rollout = &rollout
	m.st.PutDeployment(&updated)
	if d.Paused() != rollout.Paused {
		m.st.DropStall(d.ID) // the recorded stall is outdated, because the deployment now waits for a different reason
		m.restartMoveTimeout(d)
	}
	m.markActionsDirty(&updated)
	m.reply(id, nil, nil)
}

// DeploymentNotFound returns Marathon's error for a deployment that does not exist.
func DeploymentNotFound(id string) error {
	return &core.Error{Kind: core.NotFound, Message: "DeploymentPlan " + id + " does not exist", Direct: true}
}
