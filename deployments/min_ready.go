package deployments

import "stadion/core"

const (
	maxMinReadyMs  = 5000 // upper limit of minReadyTime, in milliseconds
	relaunchFactor = 10   // multiplier of minReadyTime for an instance that has failed before
)

// minReady decides which new instances of an upgrade are stable. The upgrade kills old instances only in exchange for
// stable new instances.
//
// If a spec has health or readiness checks, their results decide. Without checks, the only signal is that an instance
// is running, and a version that crashes on startup runs briefly after every relaunch. Under Marathon's rules, each
// brief run would let the upgrade kill another old instance, until no working instance is left. The following rules
// therefore apply to a spec without checks:
//
//   - The first instance of a version must run for the spec's backoffSeconds (at most 5 s) before any instance of that
//     version counts as stable. After that, instances count as soon as they are running, as in Marathon, so an upgrade
//     is delayed only once. Setting backoffSeconds to 0 gives exactly Marathon's behavior.
//   - If at least as many instances are failing as are stable, the previous rule applies to every instance and not only
//     to the first.
//   - An instance that had to be relaunched must run ten times as long before it counts.
//
// These rules only delay kills. They do not change the conditions under which a deployment starts instances or
// finishes.
type minReady struct {
	enabled      bool // the rules apply, because the spec has no checks
	now          core.Timestamp
	minReadyTime core.Timestamp // how long an instance must run to count as stable, in milliseconds

	stable    int // instances that have run for long enough
	unstable  int // instances in their first launch that have not run for long enough
	failing   int // instances that have failed and have not run for long enough since
	recheckAt core.Timestamp
}

func (t *minReady) init(v *SpecView) {
	t.minReadyTime = core.Timestamp(min(1000*v.Target.BackoffPolicy().Seconds, maxMinReadyMs))
	t.now = v.Now

	hasOtherEvidence := v.Target.HasHealthChecks() || v.Target.HasReadinessChecks()
	t.enabled = t.now != 0 && t.minReadyTime > 0 && !hasOtherEvidence
}

// add counts a new instance whose goal is Running. The ready argument is true if the instance is running.
func (t *minReady) add(i *core.Instance, ready bool) {
	if !t.enabled {
		return
	}

	relaunched := i.IsRelaunched && i.Reservation == nil // every upgrade relaunches a resident instance
	switch {
	case !ready:
		if relaunched || i.Condition.IncreasesBackoff() {
			t.failing++
		}
	case relaunched:
		if t.hasRunFor(i, relaunchFactor*t.minReadyTime) {
			t.stable++
		} else {
			t.failing++
		}
	case t.hasRunFor(i, t.minReadyTime):
		t.stable++
	default:
		t.unstable++
	}
}

// hasRunFor reports whether an instance has run for the given duration. If it has not, hasRunFor updates t.recheckAt,
// so that the upgrade is reevaluated when the duration has passed. An instance whose start time is in the future counts
// as having run long enough, because that time came from another leader's clock.
func (t *minReady) hasRunFor(i *core.Instance, duration core.Timestamp) bool {
	stableAt := i.ActiveSince + duration
	if stableAt <= t.now || i.ActiveSince > t.now {
		return true
	}

	t.recheckAt = earliest(t.recheckAt, stableAt)
	return false
}

// stableCount returns how many of the ready instances count as stable.
func (t *minReady) stableCount(ready int) int {
	switch {
	case !t.enabled:
		return ready
	case t.failing < t.stable:
		return t.stable + t.unstable
	}
	return t.stable
}
