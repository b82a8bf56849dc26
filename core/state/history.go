package state

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/ordered"
)

// The limits of the history. The deployment history and the instance history are stored as ring buffers, in which a
// row's key is its number modulo the limit. A single write therefore adds the newest row and removes the oldest row. As
// a result, even a mass kill adds at most MaxEndedInstances history rows per spec to a batch.
const (
	MaxEndedDeployments = 1000
	// MaxEndedChanges limits the total number of spec changes in the deployment history. The newest deployment is
	// always kept.
	MaxEndedChanges = 100_000
	// MaxEndedInstances is the number of terminated launches that are kept per spec.
	MaxEndedInstances = 20
)

// history holds the tables of finished deployments, terminated instances and history records.
type history struct {
	deployments ordered.Map[ordered.IntKey, *core.EndedDeployment] // by number
	changes     ordered.Map[string, *core.EndedDeployment]         // by changeKey
	instances   ordered.Map[core.PathID, []*core.EndedInstance]    // newest first
	records     ordered.Map[string, *core.HistoryRecord]           // by recordOrder
}

func (h *history) copy() history {
	return history{ordered.Copy(&h.deployments), ordered.Copy(&h.changes), ordered.Copy(&h.instances), ordered.Copy(&h.records)}
}

// changeKey returns a key that sorts the deployments of a spec in the order in which they finished.
func changeKey(spec core.PathID, d *core.EndedDeployment) string {
	return versionKey(spec, core.Timestamp(d.Number))
}

// EndedDeploymentKey returns the key of a row in TableEndedDeployment.
func EndedDeploymentKey(d *core.EndedDeployment) string {
	return strconv.Itoa(d.Number % MaxEndedDeployments)
}

// EndedInstanceKey returns the key of a row in TableEndedInstance.
func EndedInstanceKey(e *core.EndedInstance) string {
	return e.Spec.SafePath() + "/" + strconv.Itoa(e.Number%MaxEndedInstances)
}

// EndedDeployments iterates over the finished deployments, newest first.
func (v *View) EndedDeployments() iter.Seq[*core.EndedDeployment] {
	return func(yield func(*core.EndedDeployment) bool) {
		for _, d := range ordered.Backward(&v.history.deployments) {
			if !yield(d) {
				return
			}
		}
	}
}

// EndedDeployment returns the finished deployment with the given ID. It searches the history linearly.
func (v *View) EndedDeployment(id string) (*core.EndedDeployment, bool) {
	for d := range v.EndedDeployments() {
		if d.ID == id {
			return d, true
		}
	}
	return nil, false
}

// EndedDeploymentsOf iterates over the finished deployments that changed a spec, newest first.
func (v *View) EndedDeploymentsOf(spec core.PathID) iter.Seq[*core.EndedDeployment] {
	return func(yield func(*core.EndedDeployment) bool) {
		prefix := string(spec) + "@"
		ordered.Descend(&v.history.changes, prefix+"\xff", func(key string, d *core.EndedDeployment) bool {
			return strings.HasPrefix(key, prefix) && yield(d)
		})
	}
}

// LastRolledBack returns the latest deployment of a spec that the server has rolled back, so its Failure is set. It returns false
// if another configuration has been deployed since.
func (v *View) LastRolledBack(current core.RunSpec) (*core.EndedDeployment, bool) {
	id, configuredAt := current.SpecID(), current.SpecVersionInfo().LastConfigChangeAt
	for d := range v.EndedDeploymentsOf(id) {
		c, _ := d.ChangeOf(id)
		if d.Result == core.ResultHalted { // A halt restores only the specs that needed the halted one.
			return d, configuredAt == d.Failure.RestoredAt || (c.IsDeferred && configuredAt < d.Failure.RestoredAt)
		}
		if d.Failure != nil {
			return d, configuredAt <= d.Failure.RestoredAt
		}

		// An independent spec continues after the failure of another one, and can still succeed.
		if c.To == configuredAt && d.Result == core.ResultDone && d.By.Client != core.ClientServer {
			break
		}
	}
	return nil, false
}

// RolledBackLaunch returns the launch with the given task from the record of a failed release. The record outlasts the
// instance history, which a rollback overwrites if it stops many instances, and deletes if it removes the spec.
func (v *View) RolledBackLaunch(task core.TaskID) (*core.EndedInstance, bool) {
	name, err := core.ParseTaskID(task)
	if err != nil {
		return nil, false
	}

	for d := range v.EndedDeploymentsOf(name.Spec) {
		if f := d.Failure; f != nil && f.Launch != nil && slices.Contains(f.Launch.Tasks, task) {
			return f.Launch, true
		}
	}
	return nil, false
}

// DeletedSpec returns the last definition of a deleted spec and the deployment that removed it. Both are available only
// while the finished deployment is in the history.
func (v *View) DeletedSpec(spec core.PathID) (core.RunSpec, *core.EndedDeployment, bool) {
	if _, present := v.Spec(spec); present {
		return nil, nil, false
	}

	for d := range v.EndedDeploymentsOf(spec) {
		if c, _ := d.ChangeOf(spec); c.HasRemoved() {
			last, ok := v.SpecAt(spec, c.From)
			return last, d, ok
		}
		break
	}
	return nil, nil, false
}

// EndedInstances returns the most recent terminations of a spec's instances, newest first.
func (v *View) EndedInstances(spec core.PathID) []*core.EndedInstance {
	list, _ := ordered.Get(&v.history.instances, spec)
	return list
}

// EndedTask returns the history record that contains a task.
func (v *View) EndedTask(task core.TaskID) (*core.EndedInstance, bool) {
	name, err := core.ParseTaskID(task)
	if err != nil {
		return nil, false
	}

	for _, e := range v.EndedInstances(name.Spec) {
		if slices.Contains(e.Tasks, task) {
			return e, true
		}
	}
	return nil, false
}

// AddEndedDeployment assigns d.Number and adds d to the history, dropping the oldest entries that exceed the limits.
func (s *State) AddEndedDeployment(d *core.EndedDeployment) {
	d.Number = 1
	if _, newest, exists := ordered.Max(&s.history.deployments); exists {
		d.Number = newest.Number + 1
	}

	for {
		_, oldest, ok := ordered.Min(&s.history.deployments)
		isRecent := ok && oldest.Number > d.Number-MaxEndedDeployments
		hasRoom := ordered.Len(&s.history.changes)+len(d.Specs) <= MaxEndedChanges
		if !ok || (isRecent && hasRoom) {
			break
		}
		s.unsetEndedDeployment(oldest)
		s.record(TableEndedDeployment, EndedDeploymentKey(oldest), nil)
	}

	s.setEndedDeployment(d)
	s.record(TableEndedDeployment, EndedDeploymentKey(d), d)
}

func (s *State) setEndedDeployment(d *core.EndedDeployment) {
	ordered.Put(&s.history.deployments, ordered.KeyOf(d.Number), d)
	for _, c := range d.Specs {
		ordered.Put(&s.history.changes, changeKey(c.ID, d), d)
		if c.To == 0 {
			s.addHistoryRef(versionRef{c.ID, c.From}, 1)
		}
	}
}

func (s *State) unsetEndedDeployment(d *core.EndedDeployment) {
	ordered.Delete(&s.history.deployments, ordered.KeyOf(d.Number))
	for _, c := range d.Specs {
		ordered.Delete(&s.history.changes, changeKey(c.ID, d))
		if c.To == 0 {
			s.addHistoryRef(versionRef{c.ID, c.From}, -1)
		}
	}
}

// AddEndedInstance assigns e.Number and adds e to its spec's history, replacing the oldest entry if the history is
// full.
func (s *State) AddEndedInstance(e *core.EndedInstance) {
	e.Number = 1
	if list := s.EndedInstances(e.Spec); len(list) > 0 {
		e.Number += list[0].Number
	}
	s.setEndedInstance(e)
	s.record(TableEndedInstance, EndedInstanceKey(e), e)
}

func (s *State) setEndedInstance(e *core.EndedInstance) {
	old := s.EndedInstances(e.Spec)
	list := append(make([]*core.EndedInstance, 0, min(len(old)+1, MaxEndedInstances)), e)
	for _, o := range old {
		if (e.Number-o.Number)%MaxEndedInstances != 0 {
			list = append(list, o)
		}
	}

	slices.SortFunc(list, func(a, b *core.EndedInstance) int { return cmp.Compare(b.Number, a.Number) })
	ordered.Put(&s.history.instances, e.Spec, list)
	s.markChanged(e.Spec)
}

// DropEndedInstance deletes the oldest entry in a spec's instance history, which must not be empty.
func (s *State) DropEndedInstance(spec core.PathID) {
	list := s.EndedInstances(spec)
	last := len(list) - 1
	s.record(TableEndedInstance, EndedInstanceKey(list[last]), nil)
	if last == 0 {
		ordered.Delete(&s.history.instances, spec)
	} else {
		ordered.Put(&s.history.instances, spec, list[:last])
	}
}
