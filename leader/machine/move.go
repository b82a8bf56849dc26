package machine

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/observed"
)

// maxCauseBytes limits the part of a task's status message that explains why a move was rolled back.
const maxCauseBytes = 512

// SetJobEngines sets the stored engine of jobs. An empty Engine removes it. Tasks that have been launched keep running
// where they are, and all later launches use the new engine. The command has no result.
type SetJobEngines struct {
	Jobs   []core.JobKey
	Engine string
}

func (SetJobEngines) command() {}

func (m *Machine) handleSetJobEngines(c SetJobEngines) error {
	if err := m.budget.CheckStoreSpace(m.scope, len(c.Jobs)*state.RowSize(&core.JobState{})); err != nil {
		return err
	}

	m.setJobEngines(c.Jobs, c.Engine)
	return nil
}

// setJobEngines stores the engine of each job that still exists, and matches its waiting runs again.
func (m *Machine) setJobEngines(keys []core.JobKey, name string) {
	for _, key := range keys {
		e, ok := m.state.Job(key)
		if !ok || e.State.Engine == name {
			continue
		}

		jobState := e.State
		jobState.Engine = name
		m.state.PutJobState(key, jobState)

		for _, r := range e.Live {
			m.rematch(r.Path())
			for element := range m.state.LiveRunsBelow(r.Path()) {
				m.rematch(element.Path())
			}
		}
	}
}

// rematch discards the cached requirements of the waiting instances of a spec or run whose engine has changed, and
// requests offers for them.
func (m *Machine) rematch(id core.PathID) {
	m.queue.RebuildNeeds(id)
	m.queue.RequestOffers(id)
}

// withCurrentEngine returns the definition to launch an instance with. If the instance is up to date, the result has
// the spec's current stored engine. That engine can differ from the engine of the instance's version, because storing
// an engine does not always replace the instances.
func (m *Machine) withCurrentEngine(spec core.RunSpec, i *core.Instance) core.RunSpec {
	current, ok := m.state.Spec(i.Spec)
	if !ok || i.Spec.IsRun() {
		return spec
	}

	info := current.SpecVersionInfo()
	if info.Engine != spec.SpecVersionInfo().Engine && info.IsUpToDate(i.Version) {
		return core.WithEngine(spec, info.Engine)
	}
	return spec
}

// preparedChange is the update for a change, together with its effect on the running deployments.
type preparedChange struct {
	*deployments.Update
	conflicts []string // sorted IDs of the deployments that conflict with the change
	// remainingMoves has an entry for each move that the change supersedes. The value is the part of the move that
	// continues, or nil if there is none.
	remainingMoves map[string]*core.Deployment
}

// prepareChange computes the update for a change and its conflicts. If the change supersedes a move, the specs that the
// change does not affect continue to move. The update restores all other engines that the move has set, unless the
// change sets them itself.
func (m *Machine) prepareChange(ch core.Change) (preparedChange, error) {
	update, err := deployments.Prepare(&m.state.View, ch, m.nextVersion(), m.cfg.Plan)
	if err != nil {
		return preparedChange{}, err
	}

	p := preparedChange{
		Update:         update,
		conflicts:      m.conflictsOf(ch, update.Steps, nil),
		remainingMoves: make(map[string]*core.Deployment),
	}
	engines := m.supersedeMoves(ch, p)
	if len(engines) == 0 {
		return p, nil
	}

	// Restoring the engines is part of the change, so it is planned again and can conflict with further deployments.
	maps.Copy(engines, ch.Engines)
	ch.Engines = engines
	p.Update, err = deployments.Prepare(&m.state.View, ch, m.nextVersion(), m.cfg.Plan)
	if err != nil {
		return preparedChange{}, err
	}

	p.conflicts = append(p.conflicts, m.conflictsOf(ch, p.Steps, nil)...)
	slices.Sort(p.conflicts)
	p.conflicts = slices.Compact(p.conflicts)

	return p, nil
}

// supersedeMoves fills p.remainingMoves, and returns the previous engines of the specs and groups that no longer move.
func (m *Machine) supersedeMoves(ch core.Change, p preparedChange) map[core.PathID]string {
	engines := make(map[core.PathID]string)
	for _, id := range p.conflicts {
		d, _ := m.state.Deployment(id)
		isSuperseded := ch.Force || slices.Contains(ch.Replaces, id)
		if !d.IsMove() || ch.Kind == core.ChangeRevert || !isSuperseded {
			continue
		}

		previous := deployments.PreviousEngines(d, &m.state.View)
		rest := deployments.RemainingMove(d, p.Changes)
		p.remainingMoves[id] = rest
		if rest != nil {
			for _, c := range rest.Specs {
				delete(previous, c.ID)
			}
		}
		maps.Copy(engines, previous)
	}

	return engines
}

// observedSince returns the time since which the machine has received all status updates of a spec's instances on its
// target engine. It returns the current time while that engine is disconnected.
func (m *Machine) observedSince(target core.RunSpec) core.Timestamp {
	c := m.connection(m.cfg.Offers.EngineOf(target))
	if !c.connected {
		return m.now
	}
	return c.registeredAt
}

// rollBackFailedMove rolls a move back if the move started the failed instance i. The status argument is the status of
// the task that failed. The instance's goal is not checked, because replaceDeletedInstance may already have
// decommissioned the instance.
func (m *Machine) rollBackFailedMove(i *core.Instance, status *core.TaskStatus) {
	d, ok := m.state.DeploymentOf(i.Spec)
	if !ok || !d.IsMove() || i.Version < d.Version {
		return
	}

	// The limit may cut a character in half.
	message := status.Message[:min(len(status.Message), maxCauseBytes)]
	cause := strings.TrimSpace(strings.ToValidUTF8(message, ""))
	switch {
	case i.KillReason == core.KilledUnhealthy:
		cause = "its health checks failed"
	case i.KillReason == core.KilledOverdue:
		cause = "it did not start in time"
	case cause == "":
		cause = string(status.State)
	}

	failure := core.ReleaseFailure{Spec: i.Spec, Launch: m.describeLaunch(i)}
	m.rollBackMove(d, failure, fmt.Sprintf("a new instance of %s failed on %s: %s", i.Spec, i.Agent.Host, cause))
}

// rollBackStalledMove rolls a move back if one of its actions has made no progress within the timeout. The timeout does
// not run while old instances are terminating or while an engine is in safe mode, because a rollback would not help
// in those cases.
func (m *Machine) rollBackStalledMove(d *core.Deployment, a core.Action, decision deployments.Decision) {
	if !d.IsMove() || decision.Done {
		return
	}

	progress := m.deploys.stalls[stallKey{d.ID, a.Spec}]
	awaitsTermination := decision.Waiting == deployments.ForKill || len(observed.KeptForGateways(&m.state.View, a.Spec)) > 0
	if awaitsTermination || slices.ContainsFunc(m.appendEnginesOf(nil, a.Spec), m.state.InSafeMode) {
		progress.timeoutRestartedAt = m.now
	}

	deadline := max(progress.since, progress.timeoutRestartedAt).Add(ms(d.Move.WatchMs + d.Move.TimeoutMs))
	if m.now < deadline {
		return
	}

	problem := "did not become healthy and ready"
	if decision.Waiting == deployments.ForOffers {
		problem = "could not be placed"
	}

	failure := core.ReleaseFailure{Spec: a.Spec}
	m.rollBackMove(d, failure, fmt.Sprintf("the new instances of %s %s within %v", a.Spec, problem, ms(d.Move.TimeoutMs)))
}

// rollBackMove reverts a move with the server as the author.
func (m *Machine) rollBackMove(d *core.Deployment, failure core.ReleaseFailure, reason string) {
	_, err := m.revertDeployment(d, core.Author{Client: core.ClientServer}, rollback{deploymentID: d.ID, reason: reason, failure: failure})
	m.logRollback(d, reason, err)
}

// finishMove sets the stored engine of the jobs that are part of a move. It is called when the deployment has
// succeeded.
func (m *Machine) finishMove(d *core.Deployment) {
	if d.Move != nil {
		m.setJobEngines(d.Move.Jobs, d.Move.JobEngine)
	}
}

// restartMoveTimeout restarts the timeout of each current action of a move.
func (m *Machine) restartMoveTimeout(d *core.Deployment) {
	for _, a := range d.CurrentActions() {
		if progress := m.deploys.stalls[stallKey{d.ID, a.Spec}]; progress != nil {
			progress.timeoutRestartedAt = m.now
		}
	}
}
