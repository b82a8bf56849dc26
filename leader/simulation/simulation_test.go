package simulation

import (
	"flag"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// With the default numbers of seeds, the package takes less than two minutes on one core.
const (
	defaultSeeds      = 40
	defaultSwarmSeeds = 400
)

var (
	seeds      = flag.Int("seeds", defaultSeeds, "number of seeds per world")
	swarmSeeds = flag.Int("swarm", defaultSwarmSeeds, "number of seeds of the swarm")
	first      = flag.Uint64("first", 1, "first seed to run")
	seed       = flag.Uint64("seed", 0, "run only this seed")
	trace      = flag.Bool("batches", false, "print the rows, calls and events of every batch up to the failure")
)

// worlds lists the scenarios that the swarm does not cover, each named after the faults or features that it adds. Each
// covers about ten minutes of virtual time.
var worlds = map[string]Options{
	// F16: most agents never return
	"pool-removed": {Agents: 5, Actions: 15, Span: 300_000, Quiet: 400_000, PoolLoss: poolRemoved, Engines: true,
		Kubernetes: true, Crashes: true, Failing: true},
	"pool-abandoned": {Agents: 5, Actions: 15, Span: 300_000, Quiet: 400_000, PoolLoss: poolAbandoned, Crashes: true,
		Network: true, Failing: true},
	"rot": {Agents: 4, Actions: 40, Span: 300_000, Quiet: 300_000, Rot: true, Failing: true}, // F14
	"jobs": {Agents: 4, Actions: 6, Span: 300_000, Quiet: 300_000, Jobs: true, Crashes: true, Store: true,
		Zombies: true, Losses: true, Network: true, Updates: true, Failing: true},
	"short-work": {Agents: 4 + dedicatedAgents, Actions: 12, Span: 300_000, Quiet: 300_000, Jobs: true, ShortWork: true,
		Crashes: true, Losses: true, Network: true, Failing: true},
	"callers": {Agents: 4, Actions: 50, Span: 300_000, Quiet: 300_000, Callers: true, Crashes: true, Losses: true, Failing: true},
	"jobs-clocks": {Agents: 4, Actions: 2, Span: 300_000, Quiet: 300_000, Jobs: true, Crashes: true, Store: true,
		Zombies: true, Losses: true, Clocks: true},
	// All faults at once, which the swarm rarely chooses
	"all": {Agents: 5, Actions: 50, Span: 300_000, Quiet: 300_000, Crashes: true, Store: true, Zombies: true,
		Losses: true, Network: true, Updates: true, Clocks: true, Failing: true},
}

// TestMain makes garbage collection less frequent. Worlds have small heaps but allocate heavily, so this shortens a run
// by a third.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// TestWorlds runs each world with many seeds. The invariants listed in doc.go must hold after every step, and the
// system must converge once the faults stop.
func TestWorlds(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(worlds)) {
		opt := worlds[name]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, count := seedRange(*seeds)
			sum := runSeeds(t, opt, from, count)
			t.Logf("%d seeds, %d steps, %d commits, %d terms, %d commits fenced, %d calls rejected, crashes %v",
				count, sum.Steps, sum.Commits, sum.Lives, sum.Fenced, sum.Refused, sum.Deaths)
			t.Log(sum.Seen)
			if opt.Jobs {
				t.Logf("%d runs of jobs", sum.Runs)
			}

			// A few seeds cannot be expected to reach every situation.
			if count < defaultSeeds {
				return
			}
			if opt.PoolLoss != noPoolLoss {
				sum.wantSeen(t, seenSafeMode+"mass-loss", seenSafeMode+"health-checks")
			}
			if opt.Callers {
				sum.wantSeen(t, seenKeptForAgent)
			}
			if opt.ShortWork {
				sum.wantSeen(t, seenDedicatedRun)
			}
		})
	}
}

// runSeeds runs a world with count consecutive seeds and returns the sum of the results. The first failure stops the test.
func runSeeds(t *testing.T, opt Options, from uint64, count int) *World {
	t.Helper()
	opt.Trace = *trace
	sum := &World{Deaths: map[string]int{}, Seen: map[string]int{}}
	for s := from; s < from+uint64(count); s++ {
		w := Run(s, opt)
		if w.Failure != "" {
			t.Fatalf("%s\nrepeat: go test ./leader/simulation -run '%s$' -seed %d", w.Failure, strings.ReplaceAll(t.Name(), "/", "/^"), s)
		}
		sum.add(w)
	}
	return sum
}

// wantSeen fails the test if a situation never occurred, because the checks of that situation then prove nothing.
func (w *World) wantSeen(t *testing.T, situations ...string) {
	t.Helper()
	for _, situation := range situations {
		if w.Seen[situation] == 0 {
			t.Errorf("no seed has produced %q", situation)
		}
	}
}

// seedRange returns the first seed to run and the number of seeds.
func seedRange(wanted int) (from uint64, count int) {
	if *seed != 0 {
		return *seed, 1
	}
	return *first, wanted
}

func (w *World) add(o *World) {
	w.Steps += o.Steps
	w.Commits += o.Commits
	w.Lives += o.Lives
	w.Fenced += o.Fenced
	w.Refused += o.Refused
	w.Runs += o.Runs

	for what, n := range o.Seen {
		w.Seen[what] += n
	}
	for where, n := range o.Deaths {
		w.Deaths[where] += n
	}
}

// TestSameSeedSameTrace checks that the simulation is deterministic (I14).
func TestSameSeedSameTrace(t *testing.T) {
	for s := uint64(1); s <= 8; s++ {
		opt := swarmOptions(s)
		if s <= 2 {
			opt = worlds["all"]
			opt.Jobs = s == 2
		}

		opt.Trace = true
		a := Run(s, opt)
		b := Run(s, opt)
		if !slices.Equal(a.traceLines, b.traceLines) || a.Steps != b.Steps || a.Commits != b.Commits {
			t.Fatalf("seed %d: two runs differ", s)
		}
	}
}
