package setup

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	seedFlag   = flag.Uint64("setup.seed", 0, "seed of TestRandomDisasters; 0 selects a random seed")
	roundsFlag = flag.Int("setup.rounds", 8, "number of disasters in TestRandomDisasters")
)

const repairTimeout = 6 * time.Minute

// disasters is a cluster of three machines with a record of everything that it must not lose.
type disasters struct {
	t            *testing.T
	random       *rand.Rand
	password     string
	machines     []*harness.Machine
	isOff        map[*harness.Machine]bool
	apps         int                  // the number of apps that have been requested
	acknowledged map[string]time.Time // by the name of an app whose loss no preview has announced
	tasks        map[string]bool      // the IDs of all tasks that have run
	isAnnounced  map[string]bool      // by the ID of a task that the operator has seen in a list and killed
}

// TestRandomDisasters mixes partitions, power cuts and rolled-back disks with an operator who follows every printed remedy, even
// while the fault lasts. No acknowledged write may be lost and no task may be killed, unless a preview has announced it.
func TestRandomDisasters(t *testing.T) {
	needLong(t)
	startNetwork(t)
	seed := cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("repeat the faults with -setup.seed %d", seed)
	d := &disasters{t: t, random: rand.New(rand.NewPCG(seed, 0)), isOff: map[*harness.Machine]bool{},
		acknowledged: map[string]time.Time{}, tasks: map[string]bool{}, isAnnounced: map[string]bool{}}
	command := create + " --backup_interval 1m"
	for range 3 {
		m := harness.StartMachine(t)
		command = joinCommand(t, m.Run(command))
		d.machines = append(d.machines, m)
	}
	d.password = d.machines[0].Run("cat /etc/stadion/admin-password")
	for round := range *roundsFlag {
		d.logf("round %d", round+1)
		d.random.Shuffle(len(d.machines), func(a, b int) { d.machines[a], d.machines[b] = d.machines[b], d.machines[a] })
		d.injectFaults()
		for range d.random.IntN(3) {
			d.writeThroughAll()
			d.followRemedies()
		}
		d.writeThroughAll()
		d.endFaults()
		harness.Await(t, repairTimeout, "the remedies repair the cluster", d.followRemedies)
		d.expectNoLoss()
	}
}

func (d *disasters) logf(pattern string, args ...any) {
	d.t.Helper()
	d.t.Log(time.Now().Format(time.TimeOnly), fmt.Sprintf(pattern, args...))
}

// injectFaults draws a fault for each machine. Only the first machine can get an old disk, because a majority that has forgotten
// a write cannot know of it.
func (d *disasters) injectFaults() {
	const disk = " /etc/stadion /var/lib/stadion"
	first := d.machines[0]
	isRolledBack := d.random.IntN(2) == 0
	if isRolledBack {
		first.PowerOff()
		first.Await("tar -cSPf /run/disk.tar" + disk)
		first.PowerOn()
	}
	harness.Await(d.t, repairTimeout, "all servers accept writes", func() (bool, string) { return d.writeThroughAll(), "" })
	d.expectNoLoss()
	if isRolledBack {
		d.logf("%s gets an old disk", first.Host)
		first.PowerOff()
		first.Run("rm -r" + disk + "; tar -xPf /run/disk.tar")
		first.PowerOn()
	}
	for _, m := range d.machines {
		switch d.random.IntN(7) {
		case 0, 1:
			d.logf("%s loses power", m.Host)
			m.PowerOff()
			d.isOff[m] = true
		case 2:
			d.logf("%s is cut off from Mesos", m.Host)
			m.DropPacketsTo(harness.HubHost)
			fallthrough
		case 3:
			d.logf("%s is cut off from the other servers", m.Host)
			for _, other := range d.running() {
				m.DropPacketsTo(other.Host)
				other.DropPacketsTo(m.Host)
			}
		}
	}
}

func (d *disasters) endFaults() {
	d.logf("the faults end")
	for _, m := range d.machines {
		m.Reconnect()
		if d.isOff[m] {
			m.PowerOn()
		}
	}
	clear(d.isOff)
}

func (d *disasters) running() []*harness.Machine {
	return slices.DeleteFunc(slices.Clone(d.machines), func(m *harness.Machine) bool { return d.isOff[m] })
}

// write requests a new app through a machine's server, and reports whether the request was acknowledged.
func (d *disasters) write(m *harness.Machine) bool {
	d.apps++
	name := fmt.Sprint("app", d.apps)
	_, err := m.Try("sleep 0.2; " + putApp(m, d.password, name))
	if err == nil {
		d.acknowledged[name] = time.Now()
	}
	return err == nil
}

// writeThroughAll records the running tasks, and reports whether every running machine acknowledges a write.
func (d *disasters) writeThroughAll() bool {
	for _, id := range runningTasks(d.t) {
		d.tasks[id] = true
	}
	return len(slices.DeleteFunc(d.running(), d.write)) == 0
}

func (d *disasters) expectNoLoss() {
	m := d.machines[0]
	m.Await(curl(m, d.password, "/v2/apps") + " >/run/apps")
	apps := m.Run("cat /run/apps")
	for name, at := range d.acknowledged {
		if !strings.Contains(apps, `"/`+name+`"`) {
			d.t.Fatalf("%s was acknowledged at %s and is lost", name, at)
		}
	}
	harness.Await(d.t, repairTimeout, "every app has a task", func() (bool, string) {
		running := runningTasks(d.t)
		for id := range d.tasks {
			if !slices.Contains(running, id) && !d.isAnnounced[id] {
				d.t.Fatalf("the task %s was killed", id)
			}
		}
		for name := range d.acknowledged {
			if !strings.Contains(fmt.Sprint(running), name+".") {
				return false, name
			}
		}
		return true, ""
	})
	d.logf("%d writes and %d tasks are intact", len(d.acknowledged), len(d.tasks))
}

var (
	startRemedy   = regexp.MustCompile(`"sudo (systemctl (?:re)?start [a-z-]+)`)
	replaceRemedy = regexp.MustCompile(`"sudo (stadion setup (?:replace|remove) [\d.]+)"`)
	taskID        = regexp.MustCompile(`app\d+\.instance-\S+`)
)

// followRemedies runs "stadion cluster" on every running machine and does what it says. It reports whether no machine had a
// problem, and returns the problems otherwise.
func (d *disasters) followRemedies() (isHealthy bool, problems string) {
	for _, m := range d.running() {
		report, err := m.Try("sleep 1; stadion cluster")
		if err == nil {
			continue
		}
		problems += "\non " + m.Host + ":\n" + report
		for _, match := range startRemedy.FindAllStringSubmatch(report, -1) {
			for _, target := range d.running() {
				_, _ = target.Try("test -e /etc/stadion/machine.json; " + match[1] + ".service") // The next report shows a failure.
			}
		}
		for _, match := range replaceRemedy.FindAllStringSubmatch(report, 1) {
			d.try(m, match[1])
		}
		if strings.Contains(report, `"Lost quorum"`) {
			d.recoverOn(m)
		}
		if strings.Contains(report, "join command") && d.write(m) {
			d.joinOthersTo(m)
		}
		if strings.Contains(report, "stadion task unknown") {
			d.killUnknownTasks(m)
		}
	}
	return problems == "", problems
}

func (d *disasters) try(m *harness.Machine, command string) (output string, isDone bool) {
	output, err := m.Try(command)
	d.logf("on %s, %s returned %v:\n%s", m.Host, command, err, output)
	return output, err == nil
}

// recoverOn tries a recovery, and excuses the loss of the writes that are newer than the data in its preview.
func (d *disasters) recoverOn(m *harness.Machine) {
	output, isDone := d.try(m, "stadion recover --yes")
	if !isDone {
		return
	}
	selected, err := time.Parse(time.RFC3339, find(d.t, output, `\((\S+)\), newest, selected`))
	if err != nil {
		d.t.Fatal(err)
	}
	maps.DeleteFunc(d.acknowledged, func(_ string, at time.Time) bool { return at.After(selected) })
}

func (d *disasters) joinOthersTo(m *harness.Machine) {
	for _, other := range d.running() {
		output, err := m.Try("timeout 30 stadion setup")
		if err == nil && !slices.Contains(strings.Split(find(d.t, output, `Servers: (.*)`), ", "), other.Host) {
			d.try(other, "timeout 30 "+joinCommand(d.t, output)+" >/dev/null")
		}
	}
}

// killUnknownTasks excuses the tasks in the list of unknown tasks, and kills them.
func (d *disasters) killUnknownTasks(m *harness.Machine) {
	output, _ := d.try(m, localCLI(d.password)+"task unknown")
	for _, id := range taskID.FindAllString(output, -1) {
		d.isAnnounced[id] = true
		d.try(m, localCLI(d.password)+"task kill-unknown --yes "+id)
	}
}
