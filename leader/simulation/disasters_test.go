package simulation

import (
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/offers"
	"stadion/offers/fence"
)

var triples = flag.Bool("triples", false, "also run all ordered triples of disasters")

// settleSeconds is enough for a release of all apps.
const settleSeconds = 25

// disk is a copy of a store.
type disk struct {
	archive *store.Archive
	record  fence.Record
}

// expectations holds the facts that the operator knows, against which the invariants are checked.
type expectations struct {
	chosen     *site // the original, or the site of the latest confirmed recovery
	snapshot   disk  // also serves as the backup
	lagging    disk  // the data of a member that has missed the previous event
	firstClaim fence.Claim
	wanted     map[core.PathID]string // the last acknowledged command of each app; empty after its deletion
	minRoutes  int
	hasRival   bool // there has been a recovery, a clone or an empty store
	hasClone   bool
	hasLoss    bool // acknowledged writes may have been undone
}

var disasterApps = map[core.PathID]string{
	"/web": `{"instances":2,"portDefinitions":[{"protocol":"tcp"}],
		"healthChecks":[{"protocol":"TCP","portIndex":0,"intervalSeconds":5}]}`,
	"/ledger": `{"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`,
	"/db": `{"role":"db","unreachableStrategy":"disabled","upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0},
		"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":100}}]}}`,
	"/mailer": `{"constraints":[["hostname","CLUSTER","edge"]]}`,
	"/new":    `{}`,
}

// disasterEvents lists the 15 events. The events with several forms have one entry for each form.
var disasterEvents = []struct {
	name  string
	apply func(*disaster)
}{
	{"release-one", func(d *disaster) { d.release("/web") }},
	{"release-all", func(d *disaster) { d.release("/web", "/ledger", "/db") }},
	{"create-and-scale", (*disaster).createAndScale},
	{"delete-unreachable", (*disaster).deleteUnreachable},
	{"tasks-crash", (*disaster).crashTasks},
	{"leader-dies", func(d *disaster) { d.start(d.chosen) }},
	{"servers-restart", func(d *disaster) { d.stop(d.chosen); d.start(d.chosen) }},
	{"engine-current", func(d *disaster) { d.restartEngine(d.holder.Claim) }},
	{"engine-outdated", func(d *disaster) { d.restartEngine(d.firstClaim) }},
	{"engine-absent", func(d *disaster) { d.restartEngine(fence.Claim{}) }},
	{"isolation", func(d *disaster) { d.chosen.isIsolated = true }},
	{"restore", (*disaster).restore},
	{"restore-abdicate", func(d *disaster) { d.restore(); d.start(d.chosen) }},
	{"recover-on-spare", func(d *disaster) { d.recoverFrom(d.snapshot.archive, nil) }},
	{"recover-from-backup", func(d *disaster) { d.stop(d.chosen); d.recoverFrom(d.snapshot.archive, nil) }},
	{"recover-from-lagging", func(d *disaster) { d.stop(d.chosen); d.recoverFrom(d.lagging.archive, nil) }},
	{"disk-rollback", (*disaster).rollBackDisks},
	{"empty-store", (*disaster).startEmptyStore},
	{"clone", (*disaster).startClone},
}

// TestDisasters runs every event and every ordered pair of events on both engines, with and without time to settle.
func TestDisasters(t *testing.T) {
	var explore func(name string, events []func(*disaster))
	explore = func(name string, events []func(*disaster)) {
		for _, engine := range []string{"mesos", "kubernetes"} {
			for _, pause := range []int{1, settleSeconds} {
				t.Run(fmt.Sprint(engine, ",", pause, "s", name), func(t *testing.T) {
					if *triples {
						t.Parallel()
					}
					synctest.Test(t, func(t *testing.T) { runDisasters(t, engine, pause, events) })
				})
			}
		}

		if len(events) < 2 || (len(events) == 2 && *triples) {
			for _, e := range disasterEvents {
				explore(name+","+e.name, append(slices.Clip(events), e.apply))
			}
		}
	}
	explore("", nil)
}

func runDisasters(t *testing.T, engine string, pause int, events []func(*disaster)) {
	total := []offers.Resource{{Name: "cpus", Value: 64}, {Name: "mem", Value: 65536}, {Name: "disk", Value: 10000},
		{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{{Begin: 31000, End: 31099}}}}
	d := &disaster{T: t, isKubernetes: engine == "kubernetes", usedIDs: map[core.TaskID]bool{},
		resources: map[string][]offers.Resource{"main": total, "edge": total}}
	d.wanted = map[core.PathID]string{}
	d.chosen = d.addSite(store.NewMemory().Open(store.Options{}))
	d.run(1)
	d.release("/web", "/ledger", "/db", "/mailer")

	job := &core.Job{Key: core.Metronome.Key("invoice"), Task: &core.JobTask{Cmd: new("work"), CPUs: 1, Mem: 32},
		Schedule: &core.Schedule{Timing: core.Timing{Cron: "* * * * *", Zone: "UTC"}}, ForbidConcurrent: true}
	d.must(job.Schedule.Compile())
	edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) {
		return jobrunner.JobChange{Put: []*core.Job{job}}, nil
	})
	d.request(machine.JobCommand{Command: edit})
	d.run(2 * settleSeconds)

	d.minRoutes = 2
	d.firstClaim = d.holder.Claim
	d.snapshot = d.copyDisk()
	d.lagging = d.snapshot

	for n, apply := range events {
		before := d.snapshot
		if n > 0 && n < len(events)-1 {
			before = d.copyDisk()
		}
		apply(d)
		d.lagging = before
		d.run(pause)
	}

	d.heal()
	d.checkTasks()

	// A recovery is complete only if the next release works.
	d.release("/web", "/ledger", "/db", "/new")
	d.run(settleSeconds)
	d.checkTasks()
	for _, p := range d.processes {
		if id := p.spec.SpecID(); !id.IsRun() && id != "/mailer" && commandOrNone(p.spec) != d.wanted[id] {
			d.Fatalf("%s still runs after the next release", p.ID)
		}
	}
}

func commandOrNone(spec core.RunSpec) string {
	if spec == nil {
		return ""
	}
	return *spec.(*core.App).Cmd
}

func (d *disaster) addSite(s *store.Store) *site {
	added := &site{store: s}
	d.sites = append(d.sites, added)
	d.start(added)
	return added
}

func (d *disaster) copyDisk() disk {
	archive, err := d.chosen.store.Archive(d.Context())
	d.must(err)
	return disk{archive, d.recordOf(d.chosen)}
}

func (d *disaster) openSnapshot() *store.Store {
	d.hasLoss = true
	s := d.snapshot.archive.Open()
	d.must(s.PutGeneration(d.Context(), d.snapshot.record))
	return s
}

// request sends a user's command, unless the servers are stopped or waiting.
func (d *disaster) request(c machine.Command) {
	if d.chosen.m != nil {
		d.step(d.chosen, machine.Request{Command: c})
	}
}

// want records a user's intent, which makes the tasks with any other command obsolete.
func (d *disaster) want(id core.PathID, command string) {
	d.wanted[id] = command
	for _, p := range d.processes {
		isObsolete := p.spec.SpecID() == id && commandOrNone(p.spec) != command
		p.mayBeKilled = p.mayBeKilled || isObsolete
	}
}

func (d *disaster) release(ids ...core.PathID) {
	ch := core.Change{Force: true}
	d.serial++
	for _, id := range ids {
		app := &core.App{ID: id, Cmd: new(fmt.Sprint("v", d.serial)), Instances: 1, CPUs: 1, Mem: 32, Role: "*", BackoffFactor: 1,
			Networks: []core.Network{{Mode: core.NetworkHost}}, KillSelection: core.YoungestFirst,
			UpgradeStrategy: core.UpgradeStrategy{MaximumOverCapacity: 1, MinimumHealthCapacity: 1}}
		// Only /mailer may use the agent that becomes unreachable. As in Marathon, a task there is replaced while it still runs.
		d.must(json.Unmarshal([]byte(`{"constraints":[["hostname","CLUSTER","main"]]}`), app))
		d.must(json.Unmarshal([]byte(disasterApps[id]), app))
		ch.Put = append(ch.Put, app)
		d.want(id, *app.Cmd)
	}

	d.request(machine.UpdateTree{Change: ch})
}

func (d *disaster) createAndScale() {
	d.release("/new")
	if d.chosen.m != nil {
		web, _ := d.chosen.m.State().Spec("/web")
		d.want("/web", commandOrNone(web))
		d.request(machine.UpdateTree{Change: core.Change{Put: []core.RunSpec{web.WithInstances(4)}, Force: true}})
	}
}

func (d *disaster) deleteUnreachable() {
	d.isAgentLost = true
	d.want("/mailer", "")
	d.run(1)
	d.request(machine.UpdateTree{Change: core.Change{Remove: []core.PathID{"/mailer"}, Force: true}})
	for d.chosen.m != nil && len(d.chosen.m.State().EndedInstances("/mailer")) > 0 {
		d.chosen.m.State().DropEndedInstance("/mailer")
	}
}

// crashTasks fails one task of each app on the main agent.
func (d *disaster) crashTasks() {
	hasCrashed := map[core.PathID]bool{"/mailer": true}
	for _, p := range d.processes {
		if p.isAlive() && !hasCrashed[p.spec.SpecID()] {
			hasCrashed[p.spec.SpecID()] = true
			p.state = core.TaskFailed
		}
	}
	d.minRoutes--
}

func (d *disaster) restartEngine(claim fence.Claim) {
	d.subscriber = nil
	present, absent := fence.Recovering, fence.Unknown
	if d.isKubernetes {
		present, absent = fence.Connected, fence.Vacant
	}

	d.holder = fence.Holder{Claim: claim, Presence: present}
	if claim.Generation == 0 {
		d.holder.Presence = absent
	}
}

func (d *disaster) restore() {
	backup, _, err := d.snapshot.archive.Load(d.Context())
	d.must(err)
	if len(d.tasksOf("/web")) > 2 { // Any of the tasks may be the surplus.
		d.want("/web", "")
	}
	for id := range disasterApps {
		spec, _ := backup.Spec(id)
		d.want(id, commandOrNone(spec))
	}

	if d.chosen.m == nil {
		return
	}

	st := d.chosen.m.State()
	working, hasWorked := st.StableSpec("/web")
	d.request(machine.Restore{Backup: &backup.View})

	stable, _ := st.StableSpec("/web")
	previous, _ := st.SpecAt("/web", st.Stable("/web").Previous)
	waysBack := []string{commandOrNone(stable), commandOrNone(previous)}
	if hasWorked && d.wanted["/web"] != "" && !slices.Contains(waysBack, commandOf(working)) {
		d.Fatalf("stable versions after the restore = %q, want them to include %s", waysBack, commandOf(working))
	}
}

// recoverFrom does the work of "stadion recover --force" on a site, or on a new machine if the site is nil.
func (d *disaster) recoverFrom(archive *store.Archive, s *site) {
	h, err := fence.CheckVacant(d.Context(), d.readHolder)
	if isAlive := d.controls(d.subscriber); isAlive != (err != nil) {
		d.Fatalf("CheckVacant() = %v, but a scheduler is alive = %t", err, isAlive)
	}
	if err != nil {
		return
	}

	if s == nil {
		s = &site{store: store.NewMemory().Open(store.Options{})}
		d.sites = append(d.sites, s)
	}

	archive.EngineCheck = &fence.Check{Generation: h.Generation}
	_, err = s.store.Restore(d.Context(), archive)
	d.must(err)
	d.start(s)

	d.chosen = s
	d.hasRival = true
	d.hasLoss = true
}

func (d *disaster) rollBackDisks() {
	d.stop(d.chosen)
	d.chosen.store = d.openSnapshot()
	d.hasClone = d.hasClone || d.chosen != d.sites[0] // The site now has the data of the original.
	d.start(d.chosen)
}

// startEmptyStore has no effect on Mesos, where an empty store registers a framework of its own.
func (d *disaster) startEmptyStore() {
	if d.isKubernetes {
		d.hasRival = true
		d.addSite(store.NewMemory().Open(store.Options{}))
	}
}

func (d *disaster) startClone() {
	d.hasRival = true
	d.hasClone = true
	d.addSite(d.openSnapshot())
}

// heal reconnects and restarts everything, and checks that exactly the right site remains.
func (d *disaster) heal() {
	d.isAgentLost = false
	for _, s := range d.sites {
		s.isIsolated = false
		if s.m == nil {
			d.start(s)
		}
	}
	d.run(3)

	// Rival sites may all be waiting, and the operator must then choose one. A single site must resume by itself.
	if !slices.ContainsFunc(d.sites, d.controls) && d.hasRival {
		d.recoverFrom(d.copyDisk().archive, d.chosen)
	}
	d.run(settleSeconds)
	if d.hasClone { // A clone can win while the original is stopped or restarts.
		d.chosen = d.subscriber
	}

	for n, s := range d.sites {
		r := d.recordOf(s)
		isChosen := s == d.chosen
		hasRightRole := d.controls(s) == isChosen && (r.Winner == nil) == isChosen
		if !hasRightRole || r.Generation > d.holder.Generation {
			d.Fatalf("site %d has the record %+v under the claim %+v, but should be in control = %t", n, r, d.holder, isChosen)
		}
	}
}

// tasksOf returns the live tasks of an app, or of all runs if the ID belongs to a run.
func (d *disaster) tasksOf(id core.PathID) (tasks []core.TaskID) {
	for _, p := range d.processes {
		areBothRuns := id.IsRun() && p.spec.SpecID().IsRun()
		if p.isAlive() && (p.spec.SpecID() == id || areBothRuns) {
			tasks = append(tasks, p.ID)
		}
	}
	return tasks
}

// checkLaunch checks that a task has a new ID, and that a workload that must run only once has no other task.
func (d *disaster) checkLaunch(p *process) {
	id := p.spec.SpecID()
	if d.usedIDs[p.ID] {
		d.Fatalf("the task ID %s is used again", p.ID)
	}

	isExclusive := id == "/ledger" || id == "/db" || id.IsRun()
	if others := d.tasksOf(id); isExclusive && len(others) > 0 {
		d.Fatalf("%s is launched beside %v", p.ID, others)
	}

	d.usedIDs[p.ID] = true
	p.mayBeKilled = !id.IsRun() && commandOrNone(p.spec) != d.wanted[id]
}

// checkTasks checks that the state of a settled world matches the engine and the acknowledged requests.
func (d *disaster) checkTasks() {
	st := d.chosen.m.State()
	if st.DeploymentCount() > 0 || len(st.SafeModes()) > 0 {
		d.Fatalf("%d deployments and the safe modes %v remain", st.DeploymentCount(), st.SafeModes())
	}

	for id := range disasterApps {
		spec, isDefined := st.Spec(id)
		tasks := d.tasksOf(id)
		unknown := len(st.UnknownTasksOf(id))

		// Lost writes excuse an old definition and unknown tasks, but the state must still account for every task.
		switch {
		case !d.hasLoss && (commandOrNone(spec) != d.wanted[id] || unknown > 0):
			d.Fatalf("%s has the command %q and %d unknown tasks, want %q and none", id, commandOrNone(spec), unknown, d.wanted[id])
		case isDefined && st.Counts(id).Running < spec.InstanceCount(), st.Counts(id).Running+unknown != len(tasks):
			d.Fatalf("%s has the counts %+v and %d unknown tasks, but %v run", id, st.Counts(id), unknown, tasks)
		}
	}
}
