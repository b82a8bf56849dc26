package deployments

import (
	"iter"
	"slices"

	"stadion/core"
)

// Outdated counts the instances that shall run and have another configuration than the spec.
func Outdated(spec core.RunSpec, instances iter.Seq[*core.Instance]) (n int) {
	stamps := spec.Stamps()
	for i := range instances {
		if i.Goal == core.GoalRunning && !stamps.UpToDate(i.Version) {
			n++
		}
	}
	return n
}

// sameAs lists the versions that instances of a spec run and whose configuration is that of s, unless a restart was
// asked for since: what runs as wanted is not replaced, whatever its version says.
func (p *preparer) sameAs(s core.RunSpec, restartedAt core.Timestamp) (same []core.Timestamp) {
	id, seen := s.SpecID(), make(map[core.Timestamp]bool)
	for i := range p.now.InstancesOf(id) {
		if i.Goal != core.GoalRunning || seen[i.Version] {
			continue
		}
		seen[i.Version] = true
		was, ok := p.now.SpecAt(id, i.Version)
		if ok && was.Stamps().RestartedAt >= restartedAt && core.SameTasks(was, s) {
			same = append(same, i.Version)
		}
	}
	slices.Sort(same)
	return same
}
