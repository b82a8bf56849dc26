package status

import (
	"stadion/core"
	"stadion/marathonapi/types"
)

// daemonOf returns the daemon details that a list shows in a spec's row, or nil if the spec is not a daemon.
func (r *Reader) daemonOf(spec core.RunSpec) *types.Daemon {
	if !core.IsDaemon(spec) {
		return nil
	}

	d := &types.Daemon{Instances: spec.InstanceCount()}
	for i := range r.View.WaitingOf(spec.SpecID()) {
		if _, isFull := r.View.DaemonMisfit(i.ID); isFull {
			d.FullAgents++
		}
	}
	return d
}

// isOfDaemon reports whether an instance belongs to an app that is currently a daemon.
func (r *Reader) isOfDaemon(i *core.Instance) bool {
	spec, _ := r.View.Spec(i.Spec)
	return core.IsDaemon(spec)
}
