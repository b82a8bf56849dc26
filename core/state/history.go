package state

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/btree"

	"stadion/core"
)

// The bounds of what is remembered (U-24). Both tables are stored as ring buffers: a row's key is its number modulo the
// bound, so the newest overwrites the oldest in one write, and a mass kill costs a batch no more rows than the bound.
const (
	MaxEndedDeployments = 1000
	// MaxEndedChanges bounds the specs of all ended deployments together; the newest deployment is always kept.
	MaxEndedChanges = 100_000
	// MaxEndedInstances holds for each spec.
	MaxEndedInstances = 20
)

// history is the tables of what has ended.
type history struct {
	deployments btree.Map[int, *core.EndedDeployment]         // by number
	changes     btree.Map[string, *core.EndedDeployment]      // by changeKey
	instances   btree.Map[core.PathID, []*core.EndedInstance] // newest first
}

func (h *history) copy() history {
	return history{*h.deployments.Copy(), *h.changes.Copy(), *h.instances.Copy()}
}

// changeKey orders the deployments of a spec by their ends.
func changeKey(spec core.PathID, d *core.EndedDeployment) string {
	return versionKey(spec, core.Timestamp(d.Number))
}

// EndedDeploymentKey is the key of a row of TableEndedDeployment.
func EndedDeploymentKey(d *core.EndedDeployment) string {
	return strconv.Itoa(d.Number % MaxEndedDeployments)
}

// EndedInstanceKey is the key of a row of TableEndedInstance.
func EndedInstanceKey(e *core.EndedInstance) string {
	return e.Spec.SafePath() + "/" + strconv.Itoa(e.Number%MaxEndedInstances)
}

// EndedDeployments iterates over the deployments that have ended, newest first.
func (v *View) EndedDeployments() iter.Seq[*core.EndedDeployment] {
	return func(yield func(*core.EndedDeployment) bool) {
		v.ended.deployments.Reverse(func(_ int, d *core.EndedDeployment) bool { return yield(d) })
	}
}

// EndedDeployment searches them for an id.
func (v *View) EndedDeployment(id string) (*core.EndedDeployment, bool) {
	for d := range v.EndedDeployments() {
		if d.ID == id {
			return d, true
		}
	}
	return nil, false
}

// EndedDeploymentsOf iterates over the ended deployments that touched a spec, newest first.
func (v *View) EndedDeploymentsOf(spec core.PathID) iter.Seq[*core.EndedDeployment] {
	return func(yield func(*core.EndedDeployment) bool) {
		prefix := string(spec) + "@"
		v.ended.changes.Descend(prefix+"\xff", func(key string, d *core.EndedDeployment) bool {
			return strings.HasPrefix(key, prefix) && yield(d)
		})
	}
}

// Deleted returns the last definition of a spec that is not in the tree and the deployment that removed it, from the
// end of that deployment for as long as it is remembered.
func (v *View) Deleted(spec core.PathID) (core.RunSpec, *core.EndedDeployment, bool) {
	if _, present := v.Spec(spec); present {
		return nil, nil, false
	}
	for d := range v.EndedDeploymentsOf(spec) {
		if c, _ := d.ChangeOf(spec); c.To == 0 {
			last, ok := v.SpecAt(spec, c.From)
			return last, d, ok
		}
		break
	}
	return nil, nil, false
}

// EndedInstances lists the last ends of a spec's instances, newest first.
func (v *View) EndedInstances(spec core.PathID) []*core.EndedInstance {
	list, _ := v.ended.instances.Get(spec)
	return list
}

// EndedTask returns the ended instance that a task was part of.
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

// AddEndedDeployment gives a deployment its number and remembers it, in place of the oldest ones beyond the bounds.
func (s *State) AddEndedDeployment(d *core.EndedDeployment) {
	newest, _, _ := s.ended.deployments.Max()
	d.Number = newest + 1
	for {
		n, oldest, ok := s.ended.deployments.Min()
		if !ok || n > d.Number-MaxEndedDeployments && s.ended.changes.Len()+len(d.Specs) <= MaxEndedChanges {
			break
		}
		s.dropEndedDeployment(oldest)
	}
	s.setEndedDeployment(d)
	s.record(TableEndedDeployment, EndedDeploymentKey(d), d)
}

func (s *State) setEndedDeployment(d *core.EndedDeployment) {
	s.ended.deployments.Set(d.Number, d)
	for _, c := range d.Specs {
		s.ended.changes.Set(changeKey(c.ID, d), d)
		if c.To == 0 {
			s.useInHistory(versionRef{c.ID, c.From}, 1)
		}
	}
}

func (s *State) dropEndedDeployment(d *core.EndedDeployment) {
	s.ended.deployments.Delete(d.Number)
	for _, c := range d.Specs {
		s.ended.changes.Delete(changeKey(c.ID, d))
		if c.To == 0 {
			s.useInHistory(versionRef{c.ID, c.From}, -1)
		}
	}
	s.record(TableEndedDeployment, EndedDeploymentKey(d), nil)
}

// AddEndedInstance gives the end of an instance its number and remembers it, in place of the oldest of its spec.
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
	s.ended.instances.Set(e.Spec, list)
	s.markChanged(e.Spec)
}

// DropEndedInstance forgets the oldest ended instance of a spec, which must have one.
func (s *State) DropEndedInstance(spec core.PathID) {
	list := s.EndedInstances(spec)
	last := len(list) - 1
	s.record(TableEndedInstance, EndedInstanceKey(list[last]), nil)
	if last == 0 {
		s.ended.instances.Delete(spec)
	} else {
		s.ended.instances.Set(spec, list[:last])
	}
}
