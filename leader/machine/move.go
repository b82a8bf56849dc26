package machine

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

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
func (m *Machine) prepareChange(ch core.Change, reverts rollback) (preparedChange, error) {
	update, err := deployments.Prepare(&m.state.View, ch, m.nextVersion(), m.cfg.Plan)
	if err != nil {
		return preparedChange{}, err
	}

	p := preparedChange{
		Update:         update,
		conflicts:      m.conflictsOf(ch, update.Steps, nil),
		remainingMoves: make(map[string]*core.Deployment),
	}

	// A halted spec has no action, but leaves its deployment all the same.
	for _, id := range update.Halted {
		if d, isLocked := m.state.DeploymentOf(id); isLocked && !slices.Contains(p.conflicts, d.ID) {
			p.conflicts = append(p.conflicts, d.ID)
		}
	}

	engines := m.supersedeMoves(p, reverts)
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
func (m *Machine) supersedeMoves(p preparedChange, reverts rollback) map[core.PathID]string {
	engines := make(map[core.PathID]string)
	for _, id := range p.conflicts {
		d, _ := m.state.Deployment(id)
		if !d.IsMove() || id == reverts.deploymentID {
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

// finishMove sets the stored engine of the jobs that are part of a move. It is called when the deployment has
// succeeded.
func (m *Machine) finishMove(d *core.Deployment) {
	if d.Move != nil {
		m.setJobEngines(d.Move.Jobs, d.Move.JobEngine)
	}
}
