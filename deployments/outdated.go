package deployments

import (
	"iter"

	"stadion/core"
)

// CountOutdated returns the number of instances that have the goal Running but not the spec's current configuration.
func CountOutdated(spec core.RunSpec, instances iter.Seq[*core.Instance]) (n int) {
	info := spec.SpecVersionInfo()
	for i := range instances {
		if i.Goal == core.GoalRunning && (i.IsInherited || !info.IsUpToDate(i.Version)) {
			n++
		}
	}
	return n
}
