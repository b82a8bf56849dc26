package observed

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// DaemonAwaitsPromotion reports whether the current step of a deployment upgrades a daemon with canaries that have not
// been promoted. A daemon that was turned off before has no canaries. The deployment d may be nil.
func DaemonAwaitsPromotion(st *state.View, d *core.Deployment, daemon core.RunSpec) bool {
	if deployments.CanariesOf(d, daemon) == 0 {
		return false
	}
	a, _ := d.CurrentActionOn(daemon.SpecID())
	change, _ := d.ChangeOf(daemon.SpecID())
	previous, exists := st.SpecAt(daemon.SpecID(), change.From)
	return a.Kind == core.ActionRestart && (!exists || previous.InstanceCount() > 0)
}
