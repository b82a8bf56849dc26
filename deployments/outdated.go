package deployments

import (
	"iter"
	"slices"

	"stadion/core"
)

// Outdated returns the number of instances whose goal is Running and whose configuration differs from that of spec.
func Outdated(spec core.RunSpec, instances iter.Seq[*core.Instance]) (n int) {
	stamps := spec.Stamps()
	for i := range instances {
		if i.Goal == core.GoalRunning && !stamps.UpToDate(i.Version) {
			n++
		}
	}
	return n
}

// sameAs returns the versions of a spec's instances that have the same configuration as s, excluding those from before
// the restart at restartedAt. Instances of these versions do not need to be replaced.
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
