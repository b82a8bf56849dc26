package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"stadion/core"
	"stadion/offers"
)

const (
	// exactLaunches is the number of simultaneous launches that certainly fit one batch of a simulated leader.
	exactLaunches = 30
	// marathonsOfferLimit is the number of instances that Marathon launches on an offer, even if it is the only one.
	marathonsOfferLimit = 5
	// recoveryMs is ample time to replace the tasks of an agent, and far less than safeModeTimeoutMs.
	recoveryMs = 20_000
)

// fleet is a world without random faults whose apps all fit on any one agent. Its checks read only the tasks on the agents.
type fleet struct {
	*World
	master *master
	apps   []*core.App
	label  string // the value of offers.LabelPlacement
}

// placementEvents lists the events. Each starts with an empty cluster.
var placementEvents = map[string]func(*fleet){
	"cold-start": func(f *fleet) {
		f.deploy(f.addApps(1+f.rnd.IntN(exactLaunches), 9))
		f.checkShares(0)
	},

	"large-cold-start": func(f *fleet) {
		f.deploy(f.addApps(exactLaunches+f.rnd.IntN(90), 1+f.rnd.IntN(12)))
		f.checkShares(f.evenShare() / 2)
	},

	"one-app-at-a-time": func(f *fleet) {
		for range 2 + f.rnd.IntN(10) {
			f.deploy(f.addApps(1+f.rnd.IntN(3), 3))
			f.checkShares(0)
		}
	},

	// An app that fits nowhere makes the scheduler decline all offers for minutes, and must not count as demand.
	"beside-waiting-apps": func(f *fleet) {
		stuck := f.addApps(1+f.rnd.IntN(50), 1+f.rnd.IntN(50))
		for _, a := range stuck {
			a.CPUs = 2 * agentTotal
		}
		f.apps = nil
		f.deploy(stuck)

		f.deploy(f.addApps(1+f.rnd.IntN(exactLaunches), 1))
		f.checkShares(0)
	},

	"gone-agent": func(f *fleet) {
		f.deploy(f.addApps(1+f.rnd.IntN(exactLaunches), 1))
		f.master.remove(f.fullestAgent())
		f.master.agents = f.master.agents[:len(f.master.agents)-1] // No new agent takes its place.
		f.awaitTasks()
		f.checkShares(0)
	},

	"unreachable-agent": func(f *fleet) {
		f.label = []string{"", offers.PlaceBinpack}[f.rnd.IntN(2)]
		f.deploy(f.addApps(10+f.rnd.IntN(exactLaunches-10), 1))

		a := f.fullestAgent()
		a.partitioned = true
		f.master.markLost(a)
		f.awaitTasks()
		if f.label == "" {
			f.checkShares(0)
		}
	},

	"release-after-agents-join": func(f *fleet) {
		f.label = []string{"", offers.PlaceSpread}[f.rnd.IntN(2)]
		f.deploy(f.addApps(1+f.rnd.IntN(exactLaunches/2), 1))
		for range 1 + f.rnd.IntN(3) {
			f.master.addAgent()
		}

		for n, a := range f.apps {
			released := *a
			released.Cmd = f.client.newCommand(soundCommand)
			f.apps[n] = &released
		}
		f.deploy(f.apps)
		f.checkShares(0)
	},

	// The master learns that the tasks of an agent are gone only when the agent returns.
	"agents-return-one-by-one": func(f *fleet) {
		f.deploy(f.addApps(1+f.rnd.IntN(exactLaunches), 1))

		// The loss of a younger task counts against its agent, and avoiding that agent takes precedence over the shares.
		f.runUntil(f.clock.now + 5*60_000)
		for n, a := range f.master.agents {
			a.recovering = true
			f.master.rescindAgentOffer(a)
			f.clock.after(int64(n+1)*1000, func() {
				f.master.reregister(a)
				for _, t := range slices.Clone(a.tasks) {
					f.master.update(t, "TASK_DROPPED", "AGENT_RESTARTED", core.HealthUnknown)
				}
			})
		}
		f.awaitTasks()
		f.checkShares(marathonsOfferLimit)
	},

	// Another framework holds the offers of all agents but one during the first allocation cycle.
	"late-offers": func(f *fleet) {
		f.deploy(f.addApps(1, 1))
		for _, a := range f.master.agents[1:] {
			a.offer = &sentOffer{agent: a, at: f.clock.now}
			f.clock.after(1500, func() { a.offer = nil })
		}
		f.deploy(f.addApps(1+f.rnd.IntN(exactLaunches), 1))
		f.checkShares(marathonsOfferLimit)
	},

	// The small apps must leave an empty agent for the large app, whichever ID comes first.
	"large-app-among-small-ones": func(f *fleet) {
		apps := f.addApps(2+f.rnd.IntN(exactLaunches-2), 1)
		apps[f.rnd.IntN(len(apps))].CPUs = agentTotal
		f.deploy(apps)
	},

	"group-by": func(f *fleet) {
		apps := f.addApps(1+f.rnd.IntN(exactLaunches), 1)
		for _, a := range apps {
			a.Constraints = []core.Constraint{{Field: "hostname", Operator: "GROUP_BY"}}
		}
		f.deploy(apps)
		f.checkShares(0)
	},
}

// TestPlacementEvents checks that ordinary events leave all apps running, and no agent with more than its share.
func TestPlacementEvents(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(placementEvents)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, count := seedRange(*seeds / 4)
			for s := from; s < from+uint64(count); s++ {
				w := newWorld(s, Options{Agents: 2, Trace: *trace})
				w.faults = false
				f := &fleet{World: w, master: w.masters[0]}
				for range w.rnd.IntN(9) {
					f.master.addAgent()
				}

				f.awaitTasks()
				placementEvents[name](f)
				if w.Failure != "" {
					t.Fatalf("%s\nrepeat: go test ./leader/simulation -run '%s$' -seed %d", w.Failure, t.Name(), s)
				}
			}
		})
	}
}

// addApps defines apps with the given total of instances, and with a random number of up to maxEach instances each.
func (f *fleet) addApps(total, maxEach int) (added []*core.App) {
	for total > 0 {
		id := core.PathID(fmt.Sprintf("/shop/app%d-%d", f.rnd.IntN(1000), f.client.request*1000+uint64(len(added))))
		a := &core.App{ID: id, Cmd: f.client.newCommand(soundCommand), Instances: min(total, 1+f.rnd.IntN(maxEach)), Role: "*",
			CPUs: 0.1, Mem: 32, BackoffFactor: 1, KillSelection: core.YoungestFirst, Networks: []core.Network{{Mode: core.NetworkHost}},
			UpgradeStrategy: core.UpgradeStrategy{MaximumOverCapacity: 1, MinimumHealthCapacity: 1}}

		// The sizes vary, so that the apps fall into several classes. The other strategies compare resources instead of counts.
		if f.label == "" {
			a.Mem += core.Num(f.rnd.IntN(3))
		} else {
			a.Labels = map[string]string{offers.LabelPlacement: f.label}
		}

		added = append(added, a)
		total -= a.Instances
	}

	f.apps = append(f.apps, added...)
	return added
}

// deploy submits the apps in one request, and waits until all apps of the fleet run.
func (f *fleet) deploy(apps []*core.App) {
	var change core.Change
	for _, a := range apps {
		change.Put = append(change.Put, a)
	}
	f.client.change(f.leader, change, nil)
	f.awaitTasks()
}

// tasksOn returns the numbers of running tasks on an agent, by command. Each version of each app has its own command.
func tasksOn(a *agent) (byCommand map[string]int, total int) {
	byCommand = map[string]int{}
	for _, t := range a.tasks {
		if t.State == "TASK_RUNNING" {
			byCommand[t.command]++
			total++
		}
	}
	return byCommand, total
}

func (f *fleet) connectedAgents() []*agent {
	return slices.DeleteFunc(slices.Clone(f.master.agents), func(a *agent) bool { return !a.isConnected() })
}

func (f *fleet) fullestAgent() *agent {
	return slices.MaxFunc(f.connectedAgents(), func(a, b *agent) int { return cmp.Compare(len(a.tasks), len(b.tasks)) })
}

// awaitTasks lets recoveryMs pass, after which all instances must run on connected agents.
func (f *fleet) awaitTasks() {
	f.runUntil(f.clock.now + recoveryMs)

	running := map[string]int{}
	for _, a := range f.connectedAgents() {
		byCommand, _ := tasksOn(a)
		for command, n := range byCommand {
			running[command] += n
		}
	}
	for _, a := range f.apps {
		if running[*a.Cmd] != a.Instances {
			f.fail("%s runs %d of %d instances", a.ID, running[*a.Cmd], a.Instances)
		}
	}
}

func (f *fleet) shareOf(instances int) int {
	agents := len(f.connectedAgents())
	return (instances + agents - 1) / agents
}

// evenShare returns an agent's share of the instances of all apps, rounded up.
func (f *fleet) evenShare() int {
	total := 0
	for _, a := range f.apps {
		total += a.Instances
	}
	return f.shareOf(total)
}

// checkShares fails if an agent has more than its share of an app, or exceeds its share of all instances by more than tolerance.
func (f *fleet) checkShares(tolerance int) {
	agents := f.connectedAgents()
	for _, a := range agents {
		byCommand, total := tasksOn(a)
		for _, app := range f.apps {
			if n := byCommand[*app.Cmd]; n > f.shareOf(app.Instances) {
				f.fail("%s, one of %d agents, runs %d of the %d instances of %s", a.info.ID, len(agents), n, app.Instances, app.ID)
			}
		}
		if total > f.evenShare()+tolerance {
			f.fail("%s, one of %d agents, runs %d tasks, but its even share is %d", a.info.ID, len(agents), total, f.evenShare())
		}
	}
}
