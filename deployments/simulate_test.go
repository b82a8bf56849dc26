package deployments

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"stadion/core"
)

// world simulates one spec under random faults. Instances start, fail, flap, lose their agents and return. Users kill
// and wipe instances, the server crashes, and deployments override each other. Every decision of Next is checked.
type world struct {
	*cluster
	t    *rapid.T
	kind core.ActionKind
}

func (w *world) spec() *core.App { return w.target.(*core.App) }

func newWorld(t *rapid.T) *world {
	n := rapid.IntRange(0, 8).Draw(t, "n")
	spec := upgrade(n, rapid.SampledFrom([]float64{0, 0.1, 0.5, 0.7, 1}).Draw(t, "minimum"),
		rapid.SampledFrom([]float64{0, 0.2, 0.5, 1}).Draw(t, "over"))
	if rapid.Bool().Draw(t, "resident") {
		spec = persistent(spec)
		spec.UpgradeStrategy.MaximumOverCapacity = 0
	}
	if rapid.Bool().Draw(t, "oldest first") {
		spec.KillSelection = core.OldestFirst
	}
	w := &world{cluster: newCluster(spec), t: t, kind: core.ActionRestart}
	if w.timed = rapid.Bool().Draw(t, "to prove"); w.timed {
		spec.BackoffSeconds = 1
	}
	for range rapid.IntRange(0, 10).Draw(t, "before") {
		i := w.add(core.Timestamp(rapid.IntRange(1, 2).Draw(t, "version")),
			rapid.SampledFrom([]core.Condition{core.Scheduled, core.Provisioned, core.Staging,
				core.Running, core.Running, core.Running, core.Running, core.Failed, core.Unreachable,
				core.Killing}).Draw(t, "condition"))
		w.unhealthy[i.ID] = rapid.IntRange(0, 3).Draw(t, "sick") == 0
	}
	return w
}

// occupyingCount counts the instances that use or will use resources on an agent, as defined by R5.
func (w *world) occupyingCount() (n int) {
	for _, i := range w.insts {
		switch {
		case i.Goal != core.GoalRunning:
			if isStopping(i) {
				n++
			}
		case w.isOld(i):
			if i.Condition.IsActive() && i.Condition != core.Unreachable {
				n++
			}
		case i.Condition != core.UnreachableInactive:
			n++
		}
	}
	return n
}

func (w *world) isOld(i *core.Instance) bool {
	return i.Version < w.target.SpecVersionInfo().LastConfigChangeAt
}

// healthyCount counts the instances that are not being stopped and are healthy and ready.
func (w *world) healthyCount() (n int) {
	for _, i := range w.insts {
		if i.Goal == core.GoalRunning && i.Condition == core.Running && !w.unhealthy[i.ID] &&
			!w.unready[i.ID] {
			n++
		}
	}
	return n
}

func (w *world) liveCount() (n int) {
	for _, i := range w.insts {
		if isLive(i) {
			n++
		}
	}
	return n
}

// decide calls Next, checks the decision and applies it.
func (w *world) decide() Decision {
	a := core.Action{Kind: w.kind, Spec: "/a", Version: w.target.SpecVersion()}
	d := Next(a, w.view())
	if again := Next(a, w.view()); fmt.Sprint(d) != fmt.Sprint(again) {
		w.t.Fatalf("Next() is not deterministic: got %+v, then %+v", d, again)
	}
	before := w.healthyCount()
	acts := d.Start > 0 || d.StartStable > 0 || len(d.Stop) > 0
	switch {
	case d.Done && (acts || d.Waiting != ForNothing):
		w.t.Fatalf("done and not done: %+v", d)
	case !d.Done && !acts:
		w.checkWaiting(d)
	}
	seen := make(map[core.InstanceID]bool)
	for _, id := range d.Stop {
		if seen[id] || w.byID(id).Goal != core.GoalRunning {
			w.t.Fatalf("stops %s twice", id)
		}
		seen[id] = true
	}
	stuck := w.isQuiescent()
	canariesBefore := w.canaryCount()
	w.apply(w.kind, d)
	switch {
	case w.hold > 0:
		w.checkCanaries(d, before, canariesBefore)
	case w.kind == core.ActionRestart:
		w.checkUpgrade(d, before, stuck)
	default:
		w.checkScale(d)
	}
	return d
}

func (w *world) canaryCount() int {
	return countInstances(w.view(), func(i *core.Instance) bool { return isLive(i) && !w.isOld(i) })
}

// checkCanaries checks a decision for a version that has not been promoted.
func (w *world) checkCanaries(d Decision, healthyBefore, canariesBefore int) {
	want := fittingCanaries(w.target, w.hold)
	if d.Done || w.canaryCount() > want {
		w.t.Fatalf("decision %+v leaves %d canaries, want at most %d and not Done", d, w.canaryCount(), want)
	}
	stable := countInstances(w.view(), func(i *core.Instance) bool { return isLive(i) && i.Version == stableVersion })
	if wantStable := OldInstancesKept(w.target, want); stable < wantStable {
		w.t.Fatalf("decision %+v leaves %d stable instances, want at least %d", d, stable, wantStable)
	}
	minHealthy, maxCap := UpgradeLimits(w.target)
	if after := w.healthyCount(); canariesBefore <= want && after < healthyBefore && after < minHealthy {
		w.t.Fatalf("kills %v leave %d healthy of %d, minimum %d", d.Stop, after, healthyBefore, minHealthy)
	}
	if slices.ContainsFunc(w.insts, func(i *core.Instance) bool { return isLive(i) && w.isOld(i) && i.Version != stableVersion }) {
		maxCap++ // for the replacement of an earlier canary
	}
	if all := w.occupyingCount(); d.Start > 0 && all > maxCap {
		w.t.Fatalf("starting %d canaries results in %d instances, want at most %d", d.Start, all, maxCap)
	}
}

// isQuiescent reports whether no kill is in flight and every new instance is healthy and ready.
func (w *world) isQuiescent() bool {
	return !slices.ContainsFunc(w.insts, func(i *core.Instance) bool {
		fine := i.Condition == core.Running && !w.unhealthy[i.ID] && !w.unready[i.ID]
		return isStopping(i) || isLive(i) && !w.isOld(i) && !fine
	})
}

// checkUpgrade checks R7 and R5 (I5) after a decision.
func (w *world) checkUpgrade(d Decision, before int, stuck bool) {
	n, up := w.spec().Instances, w.spec().UpgradeStrategy
	minHealthy := int(math.Ceil(float64(n) * float64(up.MinimumHealthCapacity)))
	maxCap := int(math.Trunc(float64(n) * (1 + float64(up.MaximumOverCapacity))))
	after := w.healthyCount()
	dip := w.target.IsResident() && stuck && before-after == 1 && after == minHealthy-1
	if after < before && after < minHealthy && !dip {
		w.t.Fatalf("kills %v leave %d healthy of %d, minimum %d", d.Stop, after, before, minHealthy)
	}
	if all := w.occupyingCount(); d.Start > 0 && all > maxCap {
		if !stuck || d.Start != 1 || all != maxCap+1 || w.target.IsResident() {
			w.t.Fatalf("starting %d instances results in %d, want at most %d", d.Start, all, maxCap)
		}
	}
}

func (w *world) checkScale(d Decision) {
	n := w.spec().Instances
	if len(d.Stop) > 0 && w.liveCount()-d.Start < n {
		w.t.Fatalf("stops %v and leaves %d of %d", d.Stop, w.liveCount(), n)
	}
	all := w.liveCount()
	for _, i := range w.insts {
		if isStopping(i) {
			all++
		}
	}
	if d.Start > 0 && all > n {
		w.t.Fatalf("starting %d instances results in %d, want at most %d", d.Start, all, n)
	}
}

// checkWaiting checks that some instance is in the state that the decision waits for. Otherwise the wait would never
// end (R9, I11).
func (w *world) checkWaiting(d Decision) {
	is := map[WaitReason]func(*core.Instance) bool{
		ForOffers: func(i *core.Instance) bool { return i.IsScheduled() },
		ForHealth: func(i *core.Instance) bool {
			return isLive(i) && (i.Condition != core.Running || w.unhealthy[i.ID] ||
				w.timed && w.now < i.ActiveSince+relaunchFactor*1000)
		},
		ForReadiness: func(i *core.Instance) bool { return isLive(i) && w.unready[i.ID] },
		ForKill:      isStopping,
	}[d.Waiting]
	if d.Waiting == ForPromotion && w.hold > 0 {
		return
	}
	if is == nil || d.Missing <= 0 || !slices.ContainsFunc(w.insts, is) {
		w.t.Fatalf("waiting for %q of %d instances, but no such instance exists", d.Waiting, d.Missing)
	}
}

// event applies one random event.
func (w *world) event() {
	what := rapid.SampledFrom([]string{"launch", "launch", "progress", "progress", "progress", "fail", "flip", "ready",
		"die", "die", "lose",
		"return", "give up", "kill", "wipe", "crash", "override", "hold", "time"}).Draw(w.t, "event")
	switch what {
	case "crash":
		w.insts = slices.DeleteFunc(w.insts, func(i *core.Instance) bool { return !i.IsDurable() })
		return
	case "override":
		w.override()
		return
	case "time":
		w.now += core.Timestamp(rapid.SampledFrom([]int{300, 1000, 20_000}).Draw(w.t, "ms"))
		return
	case "hold":
		w.hold = rapid.IntRange(0, 3).Draw(w.t, "hold")
		if w.hold > 0 {
			w.kind = core.ActionRestart
		}
		return
	}
	if len(w.insts) == 0 {
		return
	}
	i := w.insts[rapid.IntRange(0, len(w.insts)-1).Draw(w.t, "instance")]
	launched := i.Condition == core.Provisioned || i.Condition == core.Staging || i.Condition == core.Starting ||
		i.Condition == core.Running
	lost := i.Condition == core.Unreachable || i.Condition == core.UnreachableInactive
	switch {
	case what == "launch" && i.IsScheduled():
		w.setCondition(i, core.Provisioned)
	case what == "progress" && launched && i.Condition != core.Running:
		w.setCondition(i, i.Condition+1)
	case what == "fail" && (launched || i.Condition == core.Killing):
		w.setCondition(i, core.Failed)
	case what == "flip":
		w.unhealthy[i.ID] = !w.unhealthy[i.ID]
	case what == "ready":
		w.unready[i.ID] = !w.unready[i.ID]
	case what == "die" && isStopping(i):
		w.setCondition(i, core.Killed)
	case what == "lose" && (launched || i.Condition == core.Killing):
		w.setCondition(i, core.Unreachable)
	case what == "return" && lost:
		w.setCondition(i, core.Running)
	case what == "give up" && lost && !w.target.IsResident():
		w.setCondition(i, core.UnreachableInactive)
	case what == "kill" && i.Condition == core.Running:
		w.setCondition(i, core.Killing)
	case what == "wipe":
		i.Goal = core.GoalDecommissioned
		w.insts = slices.DeleteFunc(w.insts, isExpungeable)
	}
}

// override applies a forced update that changes the instance count, the configuration, or both.
func (w *world) override() {
	next := *w.spec()
	stamps := next.SpecVersionInfo()
	next.Version++
	next.Instances = rapid.IntRange(0, 8).Draw(w.t, "n")
	w.kind = core.ActionScale
	if w.hold > 0 {
		w.kind = core.ActionRestart
	}
	if rapid.Bool().Draw(w.t, "config") && next.Instances > 0 {
		w.kind, stamps.LastConfigChangeAt = core.ActionRestart, next.Version
	}
	stamps.LastScalingAt = next.Version
	next.VersionInfo = &stamps
	w.target = &next
}

// heal ends all faults and lets the instances progress until the action is done.
func (w *world) heal() {
	w.hold = 0
	for range 10*(len(w.insts)+w.spec().Instances) + 20 {
		for _, i := range slices.Clone(w.insts) {
			switch {
			case i.Condition == core.Killing && i.Goal == core.GoalRunning:
				w.setCondition(i, core.Killed)
			case i.Condition == core.Unreachable || i.Condition == core.UnreachableInactive:
				w.setCondition(i, core.Running)
			}
		}
		clear(w.unhealthy)
		clear(w.unready)
		w.now += relaunchFactor * 1000
		for range 100 {
			d := w.decide()
			if d.Done {
				return
			}
			if d.Start == 0 && len(d.Stop) == 0 {
				break
			}
		}
		w.completeKills()
		w.launch()
	}
	w.t.Fatalf("%s did not finish: %s", w.kind, w.summary())
}

// TestUpgradeProperties checks R7, R5 (I5), R9 and I11 for scaling and rolling upgrades under random faults.
func TestUpgradeProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		for range rapid.IntRange(0, 80).Draw(t, "events") {
			w.event()
			if rapid.IntRange(0, 3).Draw(t, "batched") > 0 {
				w.decide()
			}
		}
		w.heal()
		n := w.spec().Instances
		if w.liveCount() != n {
			t.Fatalf("%d live instances at the end, %d wanted", w.liveCount(), n)
		}
		for _, i := range w.insts {
			if isStopping(i) || w.kind == core.ActionRestart && isLive(i) && (w.isOld(i) || i.Condition != core.Running) {
				t.Fatalf("left behind: %+v", i)
			}
		}
		if d := w.decide(); !d.Done {
			t.Fatalf("done, then not: %+v", d)
		}
		if d := ScaleCheck(n, w.view()); !d.Done {
			t.Fatalf("the scale check disagrees: %+v", d)
		}
	})
}

// An earlier canary that provides the minimum must stay, even if the spec as a whole would give up its volumes first.
func TestSpareProvidesMinimumBesideCanaries(t *testing.T) {
	spec := persistent(upgrade(2, 0.1, 0))
	spec.Version = 3

	c := newCluster(spec)
	c.hold = 1
	c.addMany(3, stableVersion, core.Scheduled)
	serving := c.add(2, core.Running)

	if d := Next(core.Action{Kind: core.ActionRestart}, c.view()); slices.Contains(d.Stop, serving.ID) {
		t.Errorf("got the stops %v, which include the only available instance", d.Stop)
	}
}

// A version without checks that always crashes within backoffSeconds never takes the healthy old instances below the
// minimum, and the action reports why it waits (R7, R9). Once the version is stable, the upgrade completes.
func TestCrashingVersionProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 8).Draw(t, "n")
		spec := upgrade(n, rapid.SampledFrom([]float64{0, 0.3, 0.5, 1}).Draw(t, "minimum"),
			rapid.SampledFrom([]float64{0, 0.2, 1}).Draw(t, "over"))
		spec.BackoffSeconds = 1
		w := &world{cluster: newCluster(spec), t: t, kind: core.ActionRestart}
		w.timed = true
		w.addMany(n, 1, core.Running)
		least := int(math.Ceil(float64(n) * float64(spec.UpgradeStrategy.MinimumHealthCapacity)))
		for range rapid.IntRange(1, 60).Draw(t, "events") {
			switch rapid.IntRange(0, 3).Draw(t, "event") {
			case 0, 1:
				w.launch()
			case 2:
				w.completeKills()
			default:
				w.now += core.Timestamp(rapid.IntRange(1, 900).Draw(t, "ms"))
			}
			for _, i := range slices.Clone(w.insts) { // no instance runs for 1 s
				if i.Version == 2 && i.Condition == core.Running &&
					(w.now >= i.ActiveSince+900 || rapid.Bool().Draw(t, "fails")) {
					w.setCondition(i, core.Failed)
				}
			}
			w.decide()
			old := 0
			for _, i := range w.insts {
				if i.Version == 1 && i.Goal == core.GoalRunning {
					old++
				}
			}
			if old < least {
				t.Fatalf("%d of %d old instances are left, at least %d must be", old, n, least)
			}
		}
		w.heal()
	})
}

// Selecting the best few instances gives the same result as sorting all of them.
func TestPickerProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sel := rapid.SampledFrom([]core.KillSelection{core.YoungestFirst, core.OldestFirst}).Draw(t, "selection")
		var all []*core.Instance
		for n := range rapid.IntRange(0, 30).Draw(t, "all") {
			all = append(all, &core.Instance{ID: id(n),
				Condition:   core.Condition(rapid.IntRange(0, int(core.Unknown)).Draw(t, "condition")),
				ActiveSince: core.Timestamp(rapid.IntRange(0, 4).Draw(t, "at"))})
		}
		n := rapid.IntRange(0, 35).Draw(t, "n")
		p := victimSelector{n: n, selection: sel}
		for _, i := range all {
			p.add(candidateOf(i, true))
		}
		want := KillOrder(all, sel, nil)
		want = want[:min(n, len(want))]
		got := p.sorted()
		if len(got) != len(want) {
			t.Fatalf("%d of %d", len(got), len(want))
		}
		for k := range got {
			if got[k].inst != want[k] {
				t.Fatalf("place %d: %s, want %s", k, got[k].inst.ID, want[k].ID)
			}
		}
	})
}
