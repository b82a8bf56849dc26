package deployments

import (
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// TestUpgradeInitialStep checks the start of an upgrade. Marathon computes killNow and maxCap once. The planner gets the same
// result by iterating and, when both limits are equal, by breaking the deadlock. In the table, kills counts the old instances
// that are stopped before any new one runs, and starts counts all instances that may then be scheduled. The rows that differ
// from Marathon have a comment.
func TestUpgradeInitialStep(t *testing.T) {
	for _, c := range []struct {
		resident     bool
		n            int
		min, over    float64
		healthy, all int
		kills        int // kills in the first round
		rounds       int // kills in all rounds, until only new instances are waiting
		starts       int
	}{
		{true, 1, 0.5, 0, 1, 1, 1, 1, 1},
		// An unhealthy old instance is killed when nothing else can progress. Marathon (killNow 0) hangs here.
		{true, 1, 0.5, 0, 0, 1, 1, 1, 1},
		{true, 5, 0.5, 0, 5, 5, 2, 2, 2},
		// Two are killed immediately, and the third, which drops below the minimum, after they terminate. Marathon
		// kills all three at once.
		{true, 5, 1, 0, 7, 7, 2, 3, 1},
		{true, 5, 1, 0, 5, 5, 1, 1, 1},
		{true, 5, 1, 0, 3, 5, 1, 1, 1}, // as in the second row
		{false, 1, 0.5, 0, 1, 1, 0, 0, 1},
		{false, 1, 0.5, 0, 0, 0, 0, 0, 1},
		{false, 2, 0.5, 0, 2, 2, 1, 1, 1},
		{false, 10, 0.1, 0, 1, 1, 0, 0, 9},
		{false, 10, 0.1, 1, 10, 10, 9, 9, 10},
		{false, 10, 1, 1, 10, 10, 0, 0, 10},
		{false, 3, 1, 0, 3, 3, 0, 0, 1},
		{false, 2, 1, 0, 5, 5, 3, 3, 1},
		{false, 4, 0.5, 0.25, 4, 4, 2, 2, 3},
	} {
		spec := upgrade(c.n, c.min, c.over)
		if c.resident {
			spec = persistent(spec)
		}
		k := newCluster(spec)
		for n := range c.all {
			if i := k.add(1, core.Running); n >= c.healthy {
				k.unhealthy[i.ID] = true
			}
		}
		stopped := func() (n int) {
			for _, i := range k.insts {
				if i.Goal != core.GoalRunning && i.Version == 1 {
					n++
				}
			}
			return n
		}
		k.settle(core.ActionRestart)
		kills, ended := stopped(), 0
		total := kills
		for range 10 { // complete the kills without launching new instances
			before := len(k.insts)
			ended += stopped()
			k.completeKills()
			k.insts = slices.DeleteFunc(k.insts, func(i *core.Instance) bool {
				return i.Goal == core.GoalStopped && i.Condition.IsTerminal()
			})
			k.settle(core.ActionRestart)
			total = max(total, ended+stopped())
			if before == len(k.insts) && stopped() == 0 {
				break
			}
		}
		starts := 0
		for _, i := range k.insts {
			if i.Version == 2 {
				starts++
			}
		}
		if kills != c.kills || total != c.rounds || starts != c.starts {
			t.Errorf("%+v: kills %d, in all %d, starts %d", c, kills, total, starts)
		}
	}
}

// The bounds are computed in IEEE doubles.
func TestCapacityBounds(t *testing.T) {
	for _, c := range []struct {
		n         int
		min, over float64
		minH, max int
	}{{100, 0.07, 0, 8, 100}, {1, 1, 0.5, 1, 1}, {3, 0.7, 0.7, 3, 5}, {3, 0, 1, 0, 6}, {0, 1, 1, 0, 0}} {
		r := countRollout(&SpecView{Target: upgrade(c.n, c.min, c.over)})
		if r.minHealthy != c.minH || r.maxCap != c.max {
			t.Errorf("case %+v: minHealthy = %d, maxCap = %d; want those of the case", c, r.minHealthy, r.maxCap)
		}
	}
}

// TestUpgradeSequence checks whole upgrades, as in Marathon's tests of its replace actor. A script is a list of moves,
// each followed by the settled state. The move l launches the waiting instances (unhealthy if sick is set), h makes one
// new instance healthy, and d completes the kills in flight.
func TestUpgradeSequence(t *testing.T) {
	for name, c := range map[string]struct {
		spec   *core.App
		old    int
		sick   bool
		script string
	}{
		"without health checks, m=0": {upgrade(5, 0, 1), 2, false,
			"old 0+2x new 0+5q; d old 0 new 0+5q; l old 0 new 5 done"},
		"with health checks, m=0": {upgrade(5, 0, 0), 2, true,
			"old 0+2x new 0+3q; d old 0 new 0+5q; l old 0 new 5; hhhh old 0 new 5; h old 0 new 5 done"},
		"from more to fewer": {upgrade(2, 1, 1), 3, true,
			"old 2+1x new 0+1q; d old 2 new 0+2q; l old 2 new 2; h old 1+1x new 2; h old 0+2x new 2; " +
				"d old 0 new 2 done"},
		"half must be healthy, room for all": {upgrade(3, 0.5, 1), 3, true,
			"old 2+1x new 0+3q; l old 2+1x new 3; d old 2 new 3; h old 1+1x new 3; h old 0+2x new 3; d old 0 new 3; h old 0 new 3 done"},
		"no over-capacity": {upgrade(3, 0.5, 0), 3, true,
			"old 2+1x new 0; d old 2 new 0+1q; l old 2 new 1; h old 1+1x new 1; d old 1 new 1+1q; l old 1 new 2; h old 0+1x new 2; d old 0 new 2+1q; l old 0 new 3; h old 0 new 3 done"},
		"one above the capacity": {upgrade(3, 1, 0), 3, true,
			"old 3 new 0+1q; l old 3 new 1; h old 2+1x new 1; d old 2 new 1+1q; l old 2 new 2; h old 1+1x new 2; d old 1 new 2+1q; l old 1 new 3; h old 0+1x new 3; d old 0 new 3 done"},
		"two thirds over": {upgrade(3, 1, 0.7), 3, true,
			"old 3 new 0+2q; l old 3 new 2; h old 2+1x new 2; d old 2 new 2+1q; l old 2 new 3; h old 1+1x new 3; h old 0+2x new 3; d old 0 new 3 done"},
		"shrink by one": {upgrade(3, 1, 0.3), 4, true,
			"old 3+1x new 0; d old 3 new 0+1q; l old 3 new 1; h old 2+1x new 1; d old 2 new 1+1q; l old 2 new 2; h old 1+1x new 2; d old 1 new 2+1q; l old 1 new 3; h old 0+1x new 3; d old 0 new 3 done"},
		"one instance starts first": {upgrade(1, 0.5, 0), 1, true,
			"old 1 new 0+1q; l old 1 new 1; h old 0+1x new 1; d old 0 new 1 done"},
		"one resident instance stops first": {persistent(upgrade(1, 0.5, 0)), 1, true,
			"old 0+1x new 0; d old 0 new 0+1q; l old 0 new 1; h old 0 new 1 done"},
		"resident, one after the other": {persistent(upgrade(2, 1, 0)), 2, false,
			"old 1+1x new 0; d old 1 new 0+1q; l old 0+1x new 1; d old 0 new 1+1q; l old 0 new 2 done"},
		"nothing was there":         {upgrade(2, 1, 1), 0, true, "old 0 new 0+2q; l old 0 new 2; hh old 0 new 2 done"},
		"to nothing":                {upgrade(0, 1, 1), 2, false, "old 0+2x new 0; d old 0 new 0 done"},
		"m=0.7 of 3 is all of them": {upgrade(3, 0.7, 0), 3, false, "old 3 new 0+1q; l old 2+1x new 1"},
	} {
		k := newCluster(c.spec)
		k.addMany(c.old, 1, core.Running)
		k.startUnhealthy = c.sick
		for n, step := range strings.Split(c.script, "; ") {
			if n > 0 {
				moves, want, _ := strings.Cut(step, " ")
				play(k, moves)
				step = want
			}
			d := k.settle(core.ActionRestart)
			got := k.summary()
			if d.Done {
				got += " done"
			}
			if got != step {
				t.Errorf("%s, step %d: %q, want %q", name, n, got, step)
				break
			}
		}
	}
}

func play(k *cluster, moves string) {
	for _, m := range moves {
		switch m {
		case 'l':
			k.launch()
		case 'd':
			k.completeKills()
		case 'h':
			for _, i := range k.insts {
				if k.unhealthy[i.ID] && i.Goal == core.GoalRunning && i.Version == 2 {
					delete(k.unhealthy, i.ID)
					break
				}
			}
		}
		k.settle(core.ActionRestart)
	}
}

// TestUpgradeDetails checks how an upgrade treats instances in particular conditions.
func TestUpgradeDetails(t *testing.T) {
	stops := func(k *cluster) (out []core.Condition) {
		for _, id := range Next(core.Action{Kind: core.ActionRestart}, k.view()).Stop {
			out = append(out, k.byID(id).Condition)
		}
		return out
	}
	t.Run("3.3.7 and 3.3.11: old ones on no agent or out of reach are not kept", func(t *testing.T) {
		k := newCluster(upgrade(4, 1, 0))
		k.addMany(4, 1, core.Running)
		for _, c := range []core.Condition{core.Scheduled, core.Failed, core.Unreachable, core.UnreachableInactive} {
			k.add(1, c)
		}
		if got := stops(k); !slices.Equal(got, []core.Condition{core.Unreachable, core.UnreachableInactive, core.Scheduled, core.Failed}) {
			t.Errorf("stop order = %v, want Unreachable, UnreachableInactive, Scheduled, Failed", got)
		}
	})
	t.Run("a partition does not spread a bad release to another volume", func(t *testing.T) {
		k := newCluster(persistent(upgrade(3, 0.5, 0)))
		k.add(2, core.Staging)
		k.add(1, core.Running)
		k.add(1, core.Unreachable).WasAvailable = true
		if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); d.Start != 0 || len(d.Stop) > 0 {
			t.Errorf("decision = %+v, want no start and no stop", d)
		}
	})
	t.Run("12.2, D-08: unhealthy old ones first, then killSelection", func(t *testing.T) {
		k := newCluster(upgrade(6, 0.34, 0))
		k.addMany(6, 1, core.Running)
		k.unhealthy["a.instance-00002"] = true
		for _, c := range []struct {
			sel  core.KillSelection
			want string
		}{{core.YoungestFirst, "2 6 5"}, {core.OldestFirst, "2 1 3"}} {
			k.target.(*core.App).KillSelection = c.sel
			// Of 5 healthy instances 3 must stay, so 2 are killed after the unhealthy one.
			want := strings.Fields(c.want)
			d := Next(core.Action{Kind: core.ActionRestart}, k.view())
			var got []string
			for _, id := range d.Stop {
				got = append(got, string(id[len(id)-1:]))
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", c.sel, got, want)
			}
		}
	})
	t.Run("D-01: unhealthy old ones do not hang the upgrade", func(t *testing.T) {
		k := newCluster(upgrade(2, 1, 0))
		k.addMany(2, 1, core.Running)
		k.unhealthy["a.instance-00001"], k.unhealthy["a.instance-00002"] = true, true
		for range 4 {
			k.settle(core.ActionRestart)
			k.completeKills()
			k.settle(core.ActionRestart)
			k.launch()
		}
		if d := k.settle(core.ActionRestart); !d.Done {
			t.Errorf("instances = %s, decision = %+v; want Done", k.summary(), d)
		}
	})
	t.Run("D-07: one flapping new instance releases one old one", func(t *testing.T) {
		k := newCluster(upgrade(3, 1, 0.4))
		k.addMany(3, 1, core.Running)
		k.settle(core.ActionRestart)
		k.launch()
		for range 5 {
			k.unhealthy["a.instance-00004"] = true
			k.settle(core.ActionRestart)
			delete(k.unhealthy, "a.instance-00004")
			k.settle(core.ActionRestart)
		}
		if got := k.summary(); got != "old 2+1x new 1" {
			t.Errorf("instances = %v, want old 2+1x new 1", got)
		}
	})
	t.Run("when all new ones are good no old one is kept", func(t *testing.T) {
		k := newCluster(upgrade(1, 1, 1))
		k.addMany(3, 1, core.Running)
		for _, i := range k.insts {
			k.unhealthy[i.ID] = true
		}
		k.add(2, core.Running)
		if k.settle(core.ActionRestart); k.summary() != "old 0+3x new 1" {
			t.Errorf("instances = %v, want old 0+3x new 1", k.summary())
		}
	})
	t.Run("D-03: of superfluous new ones those not ready go first", func(t *testing.T) {
		k := newCluster(upgrade(2, 1, 1))
		k.addMany(3, 2, core.Running)
		k.unready["a.instance-00001"] = true
		if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); !slices.Equal(d.Stop,
			[]core.InstanceID{"a.instance-00001"}) {
			t.Errorf("decision = %+v, want only instance 1 stopped", d)
		}
	})
	t.Run("D-04: unborn instances are started, not done", func(t *testing.T) {
		for _, c := range []core.Condition{core.Scheduled, core.Provisioned, core.Staging, core.Starting, core.Failed,
			core.Killing} {
			k := newCluster(upgrade(1, 1, 1))
			k.add(2, c)
			if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); d.Done || d.Start > 0 ||
				d.Waiting == ForNothing || d.Missing != 1 {
				t.Errorf("%s: decision = %+v, want it to wait for 1 instance and start none", c, d)
			}
		}
	})
	t.Run("R5, D-48: a new unreachable instance is not replaced before its strategy gives it up", func(t *testing.T) {
		k := newCluster(upgrade(2, 1, 1))
		k.add(2, core.Running)
		i := k.add(2, core.Unreachable)
		if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); d.Start != 0 || d.Waiting != ForHealth ||
			d.Missing != 1 {
			t.Errorf("decision = %+v, want 1 instance waiting for health and no starts", d)
		}
		i.Condition = core.UnreachableInactive
		if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); d.Start != 1 {
			t.Errorf("decision = %+v, want 1 start", d)
		}
	})
	t.Run("D-03: surplus new instances go by the kill order", func(t *testing.T) {
		k := newCluster(upgrade(2, 1, 1))
		k.addMany(4, 2, core.Running)
		k.unhealthy["a.instance-00002"] = true
		d := Next(core.Action{Kind: core.ActionRestart}, k.view())
		if !slices.Equal(d.Stop, []core.InstanceID{"a.instance-00002", "a.instance-00004"}) {
			t.Errorf("decision = %+v, want instances 2 and 4 stopped", d)
		}
		k.settle(core.ActionRestart)
		k.completeKills()
		if d := k.settle(core.ActionRestart); !d.Done {
			t.Errorf("decision = %+v, want Done", d)
		}
	})
	t.Run("D-08: of surplus new instances the unhealthy ones go first, then the unready ones",
		func(t *testing.T) {
			for _, c := range []struct {
				sick, unready []int
				want          []core.InstanceID
			}{
				// Readiness is checked again.
				{[]int{1}, []int{1, 2, 3, 4}, []core.InstanceID{"a.instance-00001", "a.instance-00004"}},
				{[]int{2}, []int{1}, []core.InstanceID{"a.instance-00002", "a.instance-00001"}},
			} {
				k := newCluster(upgrade(2, 1, 1))
				k.addMany(4, 2, core.Running)
				for set, ns := range map[*map[core.InstanceID]bool][]int{&k.unhealthy: c.sick, &k.unready: c.unready} {
					for _, n := range ns {
						(*set)[k.insts[n-1].ID] = true
					}
				}
				if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); !slices.Equal(d.Stop, c.want) {
					t.Errorf("case %+v: decision = %+v, want the stops of the case", c, d)
				}
			}
		})
	t.Run("versions made by scaling belong to their configuration", func(t *testing.T) {
		spec := upgrade(2, 1, 1)
		spec.Version, spec.VersionInfo = 9, &core.VersionInfo{LastScalingAt: 9, LastConfigChangeAt: 2}
		k := newCluster(spec)
		k.add(2, core.Running)
		k.add(5, core.Running)
		if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); !d.Done {
			t.Errorf("decision = %+v, want Done", d)
		}
	})
	t.Run("3.4: a wiped new instance is replaced when it has gone", func(t *testing.T) {
		k := newCluster(upgrade(2, 1, 0))
		k.addMany(2, 2, core.Running)
		k.insts[0].Goal = core.GoalDecommissioned
		if d := k.settle(core.ActionRestart); d.Waiting != ForKill || d.Missing != 1 {
			t.Errorf("decision = %+v, want it to wait for 1 kill", d)
		}
		k.completeKills()
		if k.settle(core.ActionRestart); k.summary() != "old 0 new 1+1q" {
			t.Errorf("instances = %v, want old 0 new 1+1q", k.summary())
		}
	})
}

// An upgrade always reports the reason why it waits (D-02).
func TestUpgradeWaiting(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*cluster)
		want    WaitReason
		missing int
	}{
		"offers": {func(k *cluster) { k.addMany(2, 2, core.Running); k.add(2, core.Scheduled) }, ForOffers, 1},
		"health": {func(k *cluster) {
			k.startUnhealthy = true
			k.addMany(3, 2, core.Scheduled)
			k.launch()
		}, ForHealth, 3},
		"readiness": {func(k *cluster) {
			k.startUnready = true
			k.addMany(3, 2, core.Scheduled)
			k.launch()
		}, ForReadiness, 3},
		"kill": {func(k *cluster) { k.addMany(3, 2, core.Running); k.addMany(2, 1, core.Running) }, ForKill, 2},
	} {
		k := newCluster(upgrade(3, 1, 1))
		c.prepare(k)
		if d := k.settle(core.ActionRestart); d.Waiting != c.want || d.Missing != c.missing || d.Done {
			t.Errorf("%s: decision = %+v, want the Waiting and Missing of the case, and not Done", name, d)
		}
	}
}

// If the number of canaries is lowered, the surplus canaries give way to instances of the stable version.
func TestSurplusCanariesAreReplacedByStableVersion(t *testing.T) {
	for _, c := range []struct{ old, fresh, stop, startStable int }{{1, 3, 2, 1}, {2, 2, 1, 0}, {1, 2, 1, 1}} {
		k := newCluster(upgrade(3, 0, 0))
		k.hold = 1
		k.addMany(c.old, 1, core.Running)
		k.addMany(c.fresh, 2, core.Running)
		d := Next(core.Action{Kind: core.ActionRestart}, k.view())
		if len(d.Stop) != c.stop || d.StartStable != c.startStable || d.Start != 0 || d.Done {
			t.Errorf("case %+v: decision = %+v, want the counts of the case, no new canaries and not Done", c, d)
		}
	}
}

// An upgrade starts its canaries and waits (extension). They replace old instances only if maxCap leaves no room.
func TestCanaryWaitsForPromotion(t *testing.T) {
	for name, c := range map[string]struct {
		spec *core.App
		want string
	}{
		"over capacity":    {upgrade(10, 1, 1), "old 10 new 2"},
		"low minimum":      {upgrade(10, 0.5, 1), "old 10 new 2"},
		"room for one":     {upgrade(10, 1, 0.1), "old 9 new 2"},
		"no over capacity": {upgrade(10, 0.5, 0), "old 8 new 2"},
		"one above":        {upgrade(10, 1, 0), "old 8 new 2"},
	} {
		k := newCluster(c.spec)
		k.hold = 2
		k.addMany(10, 1, core.Running)
		var d Decision
		for range 10 {
			d = k.settle(core.ActionRestart)
			k.launch()
			k.settle(core.ActionRestart)
			k.completeKills()
		}
		if got := k.summary(); got != c.want || d.Waiting != ForPromotion || d.Missing != 8 {
			t.Errorf("%s: instances = %s, decision = %+v; want the instances of the case and 8 waiting for promotion",
				name, got, d)
		}
		k.hold = 0
		for range 30 {
			k.settle(core.ActionRestart)
			k.launch()
			d = k.settle(core.ActionRestart)
			k.completeKills()
		}
		if d = k.settle(core.ActionRestart); !d.Done {
			t.Errorf("%s after promotion: %s %+v", name, k.summary(), d)
		}
	}
}

// Without checks, uptime is the only evidence that a version works. A version that crashes immediately must not replace
// the old one. The first new instance must therefore run for backoffSeconds before any counts, and a relaunched
// instance must run ten times as long (R7).
func TestUptimeCountsWithoutChecks(t *testing.T) {
	at := func(k *cluster, now core.Timestamp) Decision {
		v := k.view()
		v.Now = now
		return Next(core.Action{Kind: core.ActionRestart}, v)
	}
	fresh := func(old, n int) *cluster { // n new instances that start running at time 2000
		k := newCluster(upgrade(4, 1, 1))
		k.target.(*core.App).BackoffSeconds = 1
		k.addMany(old, 1, core.Running)
		for range n {
			k.add(2, core.Running).ActiveSince = 2000
		}
		return k
	}
	stops := func(t *testing.T, d Decision, want int) {
		t.Helper()
		if len(d.Stop) != want || d.Done {
			t.Errorf("%+v, want %d stopped", d, want)
		}
	}
	t.Run("none counts before the first has run for backoffSeconds, then all that run", func(t *testing.T) {
		k := fresh(4, 1)
		k.add(2, core.Running).ActiveSince = 2999
		k.addMany(2, 2, core.Staging)
		d := at(k, 2999)
		stops(t, d, 0)
		if d.RecheckAt != 3000 || d.Waiting != ForHealth || d.Missing != 2 {
			t.Errorf("decision = %+v, want 2 instances waiting for health and Again 3000", d)
		}
		stops(t, at(k, 3000), 2)
	})
	t.Run("what a check tells is enough", func(t *testing.T) {
		k := fresh(4, 1)
		k.addMany(3, 2, core.Staging)
		k.target.(*core.App).HealthChecks = []core.HealthCheck{{}}
		stops(t, at(k, 2001), 1)
		k.target.(*core.App).HealthChecks, k.target.(*core.App).ReadinessChecks = nil, []core.ReadinessCheck{{}}
		stops(t, at(k, 2001), 1)
	})
	t.Run("backoffSeconds 0 is Marathon's behaviour, long ones are cut", func(t *testing.T) {
		k := fresh(4, 1)
		k.addMany(3, 2, core.Staging)
		k.target.(*core.App).BackoffSeconds = 0
		stops(t, at(k, 2000), 1)
		k.target.(*core.App).BackoffSeconds = 3600
		if d := at(k, 2000); d.RecheckAt != 2000+maxMinReadyMs {
			t.Errorf("decision = %+v, want Again 2000+maxMinReadyTime", d)
		}
	})
	t.Run("one launched again has to run ten times as long, the others do not wait for it", func(t *testing.T) {
		k := fresh(4, 2)
		k.insts[4].IsRelaunched = true
		k.insts[4].ActiveSince = 2500
		k.addMany(2, 2, core.Staging)
		stops(t, at(k, 3000), 1)
		stops(t, at(k, 12499), 1)
		stops(t, at(k, 12500), 2)
	})
	t.Run("once as many fail as run well each has to prove itself", func(t *testing.T) {
		k := fresh(4, 2)
		k.insts[5].ActiveSince = 2900
		k.add(2, core.Failed)
		k.add(2, core.Staging)
		d := at(k, 3000)
		stops(t, d, 1)
		if d.RecheckAt != 3900 {
			t.Errorf("decision = %+v, want Again 3900", d)
		}
		stops(t, at(k, 3900), 2)
	})
	t.Run("resident ones are launched again by every upgrade", func(t *testing.T) {
		k := newCluster(persistent(upgrade(2, 0.5, 0)))
		k.target.(*core.App).BackoffSeconds = 1
		k.add(1, core.Running)
		i := k.add(2, core.Running)
		i.ActiveSince, i.IsRelaunched = 2000, true
		stops(t, at(k, 3000), 1)
	})
	t.Run("a canary is to be judged only once it has proven itself", func(t *testing.T) {
		k := fresh(4, 1)
		k.hold = 1
		if d := at(k, 2500); d.Waiting != ForHealth || d.RecheckAt != 3000 {
			t.Errorf("decision = %+v, want it to wait for health with Again 3000", d)
		}
		if d := at(k, 3000); d.Waiting != ForPromotion {
			t.Errorf("decision = %+v, want it to wait for promotion", d)
		}
	})
	t.Run("another clock's future is not waited for", func(t *testing.T) {
		k := fresh(4, 1)
		k.addMany(3, 2, core.Staging)
		stops(t, at(k, 1), 1)
	})
	t.Run("the end of an upgrade is as it was: all run, no old one is there", func(t *testing.T) {
		k := fresh(0, 4)
		if d := at(k, 2000); !d.Done {
			t.Errorf("decision = %+v, want Done", d)
		}
	})
}

// TestOneDecisionStopsAllStuckInstances checks that one decision stops both the unlaunched instances and the instance that must be killed
// first. Removing unlaunched instances frees no capacity, and a dry run shows only one decision.
func TestOneDecisionStopsAllStuckInstances(t *testing.T) {
	k := newCluster(upgrade(1, 0, 0))
	k.unhealthy[k.add(1, core.Running).ID] = true
	k.addMany(2, 1, core.Scheduled)
	if d := Next(core.Action{Kind: core.ActionRestart}, k.view()); len(d.Stop) != 3 || d.Start != 0 {
		t.Errorf("decision = %+v, want 3 stops and no starts", d)
	}
}

// R7: a healthy instance of an unfinished release stops before the proven instances, but after the unhealthy ones.
func TestUnhealthyInstanceStopsBeforeAnUnprovenOne(t *testing.T) {
	k := newCluster(upgrade(3, 1, 0))
	k.add(1, core.Running)
	lapsed := k.add(1, core.Running)
	lapsed.WasAvailable = true
	unproven := k.add(1, core.Running)
	unproven.ActiveSince = lapsed.ActiveSince + 1
	v := k.view()
	v.HealthyTimeMs = 1
	v.Healthy = func(i *core.Instance) bool { return i != lapsed }
	v.SpecOf = func(i *core.Instance) (core.RunSpec, bool) {
		info := core.VersionInfo{LastConfigChangeAt: 1}
		if i == unproven {
			info.LastConfigChangeAt = 2
		}
		return v.Target.WithVersion(i.Version, info), true
	}
	got := countRollout(v).pickVictims(v, 2, 0, nil)
	if want := []core.InstanceID{lapsed.ID, unproven.ID}; !slices.Equal(got, want) {
		t.Errorf("victims = %v, want %v", got, want)
	}
}

// If another instance stopped first, the canary would exceed its weight and would have to stop too.
func TestWithdrawnCanaryStopsBeforeOtherOldInstances(t *testing.T) {
	k := newCluster(upgrade(3, 1, 1))
	k.addMany(4, 1, core.Running)
	v := k.view()
	for _, canary := range v.Instances {
		weights := map[*core.Instance]*int{canary: new(26)}
		v.WithdrawnWeight = func(i *core.Instance) *int { return weights[i] }
		got := Next(core.Action{Kind: core.ActionRestart}, v).Stop
		if !slices.Equal(got, []core.InstanceID{canary.ID}) {
			t.Errorf("stopped %v, want only the canary %s", got, canary.ID)
		}
	}
}

// Marathon 1.11 keeps all four instances in the recorded sequence s386.
func TestUpgradeWithoutMesosHealthStartsFirst(t *testing.T) {
	for _, tc := range []struct {
		name          string
		check         core.HealthCheck
		minimum, over float64
		waitedMs      core.Timestamp
		wantStops     int
	}{
		{"check of the server", core.HealthCheck{Protocol: "HTTP"}, 0.5, 0.5, 0, 0},
		{"check of Mesos", core.HealthCheck{Protocol: "MESOS_HTTP"}, 0.5, 0.5, 0, 2},
		{"no spare capacity", core.HealthCheck{Protocol: "HTTP"}, 0.5, 0, 0, 2},
		{"no minimum", core.HealthCheck{Protocol: "HTTP"}, 0, 0.5, 0, 0},
		{"no minimum and no spare capacity", core.HealthCheck{Protocol: "HTTP"}, 0, 0, 0, 4},
		{"no room", core.HealthCheck{Protocol: "HTTP"}, 0.5, 0.5, roomTimeoutMs, 2},
	} {
		target := upgrade(4, tc.minimum, tc.over)
		target.HealthChecks = []core.HealthCheck{tc.check}
		k := newCluster(target)
		k.addMany(4, 1, core.Running)
		waiting := k.add(2, core.Scheduled)
		v := k.view()
		v.Now = waiting.QueuedAt + tc.waitedMs
		d := Next(core.Action{Kind: core.ActionRestart}, v)
		if len(d.Stop) != tc.wantStops {
			t.Errorf("%s: %d stops, want %d", tc.name, len(d.Stop), tc.wantStops)
		}
	}
}

// An old instance that only waits for its relaunch gives its place to a new one, instead of the upgrade exceeding its capacity.
func TestReleaseWithoutRunningInstancesKeepsCapacity(t *testing.T) {
	for minimum, wantStops := range map[float64]int{0.5: 1, 1: 0} {
		k := newCluster(upgrade(2, minimum, 0))
		k.add(1, core.Failed).WasAvailable = true
		k.add(1, core.Failed).WasAvailable = true
		v := k.view()
		v.Release = &core.Release{State: core.ReleaseRolling}

		d := Next(core.Action{Kind: core.ActionRestart}, v)

		// With a minimum of 1, the strategy allows no progress without an extra instance.
		if len(d.Stop) != wantStops || d.Start != 1-wantStops {
			t.Errorf("minimum %v: decision = %+v, want %d stops and %d starts", minimum, d, wantStops, 1-wantStops)
		}
	}
}
