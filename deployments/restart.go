package deployments

import (
	"math"

	"stadion/core"
)

// nextRestart is the rolling upgrade of behaviour.md 12.2: a loop that starts from what is, not from what was begun.
//
//	old        instances of another configuration that may occupy an agent
//	new        instances of the target's configuration with goal Running, launched or not
//	stopping   instances told to stop that may still occupy their agents
//
//	            room for starts                      right to kill
//	|---- old ----|---- new ----|~~~ room ~~~| maxCap    healthy old + healthy and ready new - minHealthy
//
// What 3.3 and R5 add to it:
//
//   - Old instances on no agent (waiting for an offer or for a relaunch) and old unreachable ones are stopped at once:
//     they are no capacity and must not come back with the old definition (3.3 rules 7 and 11).
//   - A new instance that died keeps its goal and is relaunched; it counts as started, not as healthy (3.4).
//   - A new instance that is unreachable counts as started until its unreachableStrategy gives it up (it is then
//     UnreachableInactive): replacing it before would go over capacity when it returns, and give a resident spec with
//     a lost agent a second volume (R5, D-48).
//   - Once as many new ones as wanted are healthy and ready, no old one is needed and all of them may go at once.
//   - A new instance counts against old ones only once it can be relied on: see minReady.
//   - With Canaries, no more new ones than that are started and no more old ones are replaced, until the caller
//     sets it to 0. Those that ran the target's configuration before it came back are no canaries: they would keep
//     a rollback from replacing the canary that it is about.
func nextRestart(v *SpecView) Decision {
	r := countRollout(v)
	d := Decision{Stop: r.idle, Again: r.minReady.again}
	kill := r.mayKill()
	d.Start = r.mayStart()
	held := r.canaries > 0 && r.updated >= r.canaries
	if r.done() && len(d.Stop) == 0 {
		return Decision{Done: true}
	}
	surplus, named := max(0, r.updated-r.n), v.Sentenced
	if surplus > 0 && named != nil {
		kill = 0 // a named victim may be a healthy new instance: do not also stop an old one on its account
	}
	if kill == 0 && d.Start == 0 && surplus == 0 && !held && r.stuck() { // what is stopped so far gives no room
		if r.oldUnhealthy > 0 || v.Target.Resident() {
			// unhealthy first; a resident one dips below the minimum instead of going over capacity
			kill, named = 1, nil
		} else {
			d.Start = 1 // one above the capacity
		}
	}
	if kill > 0 || surplus > 0 {
		d.Stop = r.pick(v, kill, surplus, named, d.Stop)
	}
	if d.Start > 0 || len(d.Stop) > 0 {
		return d
	}
	if held && r.available == r.updated && r.stopping == 0 {
		d.Waiting, d.Missing = ForPromotion, r.n-r.updated
		return d
	}
	r.progress.explain(&d)
	return d
}

// rolloutCounts is the state of a rolling upgrade, counted in one pass.
type rolloutCounts struct {
	n, minHealthy, maxCap, canaries int

	leaving func(*core.Instance) bool

	stamps            core.VersionInfo // of the target: they tell which instances are old
	old               int              // old ones to be stopped yet
	oldHealthy        int
	oldUnhealthy      int
	updated           int // new ones with goal Running
	kept              int // … that are older than the target's configuration, and equal to it
	ready             int // new ones that are healthy and ready
	available         int // … and can be relied on when old ones are to go
	minReady          minReady
	stopping          int // old and new ones told to stop, not dead yet
	stoppingUnhealthy int // old ones among them that were not healthy
	idle              []core.InstanceID
	progress          progress
}

// capacities are the fractions of the upgrade strategy in instances.
func capacities(spec core.RunSpec) (minHealthy, maxCap int) {
	n, up := float64(spec.InstanceCount()), spec.Upgrade()
	return int(math.Ceil(n * float64(up.MinimumHealthCapacity))), int(n * (1 + float64(up.MaximumOverCapacity)))
}

// Bounds are how many instances a rolling upgrade keeps healthy at least, and how many run at most. Where the strategy
// leaves no room, one of the two gives way by one.
func Bounds(spec core.RunSpec) (least, most int) {
	switch least, most = capacities(spec); {
	case least < most:
		return least, most
	case spec.Resident():
		return max(0, least-1), most
	}
	return least, most + 1
}

func countRollout(v *SpecView) *rolloutCounts {
	n := v.Target.InstanceCount()
	r := &rolloutCounts{n: n, stamps: v.Target.Stamps()}
	r.minHealthy, r.maxCap = capacities(v.Target)
	if r.leaving = v.Leaving; r.leaving != nil && v.Target.Upgrade().MaximumOverCapacity > 0 {
		r.minHealthy = n // a move costs no capacity, unless the spec forbids more instances than it wants
	}
	r.minReady.begin(v)
	for _, i := range v.Instances {
		r.count(v, i)
	}
	if v.Canaries > 0 && v.Canaries+r.kept < n {
		r.canaries = v.Canaries + r.kept
	}
	r.available = r.minReady.count(r.ready)
	r.progress.unproven = r.ready - r.available
	r.progress.stopping = r.stopping
	return r
}

// isOld: runs another configuration than the target's, or is to leave its agent. Versions made by scaling or by changes
// that restart nothing belong to the configuration before them (behaviour.md 1.3, D-05).
func (r *rolloutCounts) isOld(i *core.Instance) bool {
	if r.leaving != nil {
		return r.leaving(i)
	}
	return !r.stamps.UpToDate(i.Version)
}

func (r *rolloutCounts) count(v *SpecView, i *core.Instance) {
	switch {
	case i.Goal != core.GoalRunning:
		if dying(i) {
			r.stopping++
			if r.isOld(i) && !wasHealthy(v, i) {
				r.stoppingUnhealthy++
			}
		}
	case !r.isOld(i):
		if i.Condition == core.UnreachableInactive {
			return
		}
		r.updated++
		if i.Version < r.stamps.LastConfigChangeAt {
			r.kept++
		}
		ready := r.progress.note(v, i)
		if ready {
			r.ready++
		}
		r.minReady.note(i, ready)
	case !i.Condition.Active() || i.Condition == core.Unreachable:
		r.idle = append(r.idle, i.ID)
	default:
		r.old++
		if v.healthy(i) {
			r.oldHealthy++
		} else {
			r.oldUnhealthy++
		}
	}
}

// wasHealthy tells of an instance that is being killed whether it was healthy when that began. It only decides the
// pace at which unhealthy ones are killed.
func wasHealthy(v *SpecView, i *core.Instance) bool {
	return v.healthy(i) || i.Condition == core.Killing && i.ActiveSince != 0 && i.Healthy != core.Unhealthy
}

// mayKill is the number of old instances that may be told to stop now (D-07).
func (r *rolloutCounts) mayKill() int {
	kill := r.oldHealthy + r.available - r.minHealthy - r.stoppingUnhealthy
	if r.available >= r.n {
		kill = r.old
	}
	if r.canaries > 0 {
		kill = min(kill, r.old-max(0, r.n-max(r.canaries, r.updated)))
	}
	return min(max(0, kill), r.old)
}

// mayStart is the number of new instances to start now.
func (r *rolloutCounts) mayStart() int {
	want := r.n
	if r.canaries > 0 {
		want = r.canaries
	}
	return max(0, min(want-r.updated, r.maxCap-r.old-r.stopping-r.updated))
}

func (r *rolloutCounts) done() bool {
	return r.ready >= r.n && r.updated == r.n && r.old == 0 && r.stopping == 0
}

// stuck: nothing is under way that could make room or release an old instance.
func (r *rolloutCounts) stuck() bool { return r.stopping == 0 && r.available == r.updated }

// pick appends the old victims and then the superfluous new ones to out, both by the kill order. A request's named ones
// go first, but are no more than may go: R7 holds for them too (D-08).
func (r *rolloutCounts) pick(v *SpecView, kill, surplus int, named func(core.InstanceID) bool,
	out []core.InstanceID) []core.InstanceID {
	sel := v.Target.Kill()
	older, newer := newFirstN(kill, sel), newFirstN(surplus, sel)
	for _, i := range v.Instances {
		switch {
		case i.Goal != core.GoalRunning || i.Condition == core.UnreachableInactive:
		case !r.isOld(i):
			if surplus > 0 {
				c := classed(v, i, named, nil)
				if c.rank == rankHealthy && !v.ready(i) {
					c.rank = rankUnready // after the unhealthy: all are unready while a new action asks anew
				}
				newer.offer(c)
			}
		case i.Condition.Active() && i.Condition != core.Unreachable:
			if kill > 0 {
				older.offer(classed(v, i, named, nil))
			}
		}
	}
	return ids(newer.sorted(), ids(older.sorted(), out))
}
