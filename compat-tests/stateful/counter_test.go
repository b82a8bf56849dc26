package stateful

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	seed        = flag.Uint64("stateful.seed", 0, "seed for the kill times; 0 picks a random seed")
	serverKills = flag.Int("stateful.kills", 20, "number of times to kill the server while the counter runs")
)

const killMoment = 700 * time.Millisecond // maximum delay from a change to the kill of the server

// counter is a service that appends increasing numbers to a file on its volume.
type counter struct {
	*world
	script string
	volume string                       // persistence ID
	at     func() (task, volume string) // returns its current task and volume
}

func (w *world) counter() *counter {
	c := &counter{world: w, script: w.script("counter.sh")}
	c.at = func() (string, string) {
		t := w.AwaitRunning(w, limit, "/counter", 1)[0]
		if len(t.LocalVolumes) != 1 {
			w.Fatalf("task %+v has no volume", t)
		}
		return t.ID, t.LocalVolumes[0].PersistenceID
	}
	return c
}

func (c *counter) app(word string) object {
	return object{"id": "/counter", "cmd": "exec bash " + c.script, "cpus": 0.1, "mem": 32, "instances": 1,
		"env":             object{"WORD": word},
		"portDefinitions": []any{}, "backoffSeconds": 1, "backoffFactor": 1, "container": volume()}
}

// lines returns the counter's lines. It checks that the numbers are 1, 2, 3 and so on, and that no task has detected a
// second writer.
func (c *counter) lines() []string {
	c.Helper()
	task, id := c.at()
	if c.volume != id {
		if c.volume != "" {
			c.Fatalf("the volume was %s, is %s", c.volume, id)
		}
		c.volume = id
	}
	data := filepath.Join(c.sandbox(task), "data")
	if text, err := os.ReadFile(filepath.Join(data, "second")); err == nil {
		c.Fatalf("two writers at once: %s", text)
	}
	text, err := os.ReadFile(filepath.Join(data, "count"))
	if err != nil && !os.IsNotExist(err) {
		c.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	lines = lines[:len(lines)-1]
	for n, line := range lines {
		if !strings.HasPrefix(line, fmt.Sprintf("%d ", n+1)) {
			c.Fatalf("line %d of %d is %q", n+1, len(lines), line)
		}
	}
	return lines
}

// awaitLine waits until the counter has appended a line for which accept returns true.
func (c *counter) awaitLine(what string, accept func(line string) bool) {
	c.Helper()
	before := len(c.lines())
	harness.Await(c, limit, what, func() (bool, string) {
		lines := c.lines()
		if len(lines) < before {
			c.Fatalf("%s: the line count dropped from %d to %d", what, before, len(lines))
		}
		if len(lines) == before {
			return false, "no new line"
		}
		last := lines[len(lines)-1]
		return accept(last), last
	})
}

func anyLine(string) bool { return true }

// TestCounter checks that the data on a volume survives restarts, upgrades, a server crash at any time and a crash of
// the agent process (I4, I6).
func TestCounter(t *testing.T) {
	t.Parallel()
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("seed %d", *seed)
	rng := rand.New(rand.NewPCG(*seed, 0))
	w := newWorld(t)
	c := w.counter()
	w.Must("PUT", "/v2/apps/counter", c.app("one"), 201)
	w.AwaitDeployments(w, limit)
	c.awaitLine("it counts", anyLine)
	t1 := w.AwaitRunning(w, limit, "/counter", 1)[0].ID
	w.Must("POST", "/v2/apps/counter/restart", nil, 200)
	w.AwaitDeployments(w, limit)
	c.awaitLine("it counts after a restart", func(line string) bool { return !strings.Contains(line, t1) })

	for n := range *serverKills {
		word := fmt.Sprint("word", n)
		w.Must("PUT", "/v2/apps/counter", c.app(word), 200)
		time.Sleep(time.Duration(rng.Int64N(int64(killMoment)))) // a random delay before the kill
		w.Nodes[0].Process().Kill()
		w.startServer()
		w.AwaitDeployments(w, limit)
		c.awaitLine(word+" counts", func(line string) bool { return strings.HasSuffix(line, " "+word) })
		w.awaitVolumes(1)
	}

	before := w.AwaitRunning(w, limit, "/counter", 1)[0].ID
	w.Mesos.Kill()
	w.StartMesos()
	c.awaitLine("it counts on without master and agent", anyLine)
	w.Must("PUT", "/v2/apps/counter", c.app("last"), 200)
	w.AwaitDeployments(w, limit)
	c.awaitLine("it is upgraded after the agent's return", func(line string) bool {
		return strings.HasSuffix(line, " last")
	})
	if now := w.AwaitRunning(w, limit, "/counter", 1)[0].ID; now == before {
		t.Errorf("task %s was not upgraded", now)
	}
	t.Logf("%d numbers, %d server starts", len(c.lines()), w.serverStarts)
	w.Must("DELETE", "/v2/apps/counter", nil, 200)
	w.AwaitDeployments(w, limit)
	w.awaitVolumes(0)
	harness.AwaitNoProcesses(t, w.Dir, limit)
}

// TestRelease checks that volumes and reservations are released only when a task is wiped or its app is deleted.
// Instances that are scaled down stay suspended on their volumes and resume on them.
func TestRelease(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	app := object{"id": "/db", "cmd": "echo here >> data/log; exec sleep 1000", "cpus": 0.1, "mem": 32, "instances": 3,
		"portDefinitions": []any{},
		"backoffSeconds":  1, "backoffFactor": 1, "container": volume()}
	w.Must("PUT", "/v2/apps/db", app, 201)
	w.AwaitDeployments(w, limit)
	three := w.awaitVolumes(3)
	tasks := w.AwaitRunning(w, limit, "/db", 3)
	w.Must("DELETE", "/v2/apps/db/tasks/"+tasks[0].ID, nil, 200)
	harness.Await(t, limit, "a killed task returns to its volume", func() (bool, string) {
		now := w.AwaitRunning(w, limit, "/db", 3)
		text := fmt.Sprint(now)
		return !strings.Contains(text, tasks[0].ID) && strings.Contains(text, tasks[0].LocalVolumes[0].PersistenceID),
			text
	})
	if now := w.awaitVolumes(3); strings.Join(sorted(now), " ") != strings.Join(sorted(three), " ") {
		t.Errorf("volumes were %v, are %v", three, now)
	}
	victim := w.AwaitRunning(w, limit, "/db", 3)[1]
	w.Must("DELETE", "/v2/apps/db/tasks/"+victim.ID+"?wipe=true", nil, 200)
	w.expectWiped("/v2/apps/db/tasks", victim.ID)
	harness.Await(t, limit, "a wiped task's volume is destroyed and replaced", func() (bool, string) {
		now := w.awaitVolumes(3)
		return !strings.Contains(fmt.Sprint(now), victim.LocalVolumes[0].PersistenceID), fmt.Sprint(now)
	})
	w.AwaitRunning(w, limit, "/db", 3)
	volumes := sorted(w.awaitVolumes(3))
	w.Must("PUT", "/v2/apps/db", object{"instances": 1}, 200)
	w.AwaitDeployments(w, limit)
	resting := w.awaitSuspended(1, 2)
	if now := sorted(w.awaitVolumes(3)); !slices.Equal(now, volumes) {
		t.Errorf("scaling down: volumes were %v, are %v", volumes, now)
	}
	w.Must("DELETE", "/v2/apps/db/tasks/"+resting[0].ID+"?wipe=true", nil, 200)
	w.expectWiped("/v2/apps/db/tasks", resting[0].ID)
	w.awaitSuspended(1, 1)
	if now := fmt.Sprint(w.awaitVolumes(2)); strings.Contains(now, resting[0].LocalVolumes[0].PersistenceID) {
		t.Errorf("the wiped volume %s is among %s", resting[0].LocalVolumes[0].PersistenceID, now)
	}
	w.Must("PUT", "/v2/apps/db", object{"instances": 2}, 200)
	w.AwaitDeployments(w, limit)
	if now := fmt.Sprint(w.AwaitRunning(w, limit, "/db", 2)); !strings.Contains(now, resting[1].LocalVolumes[0].PersistenceID) {
		t.Errorf("volume %s was not reused after scaling up: %s", resting[1].LocalVolumes[0].PersistenceID, now)
	}
	w.awaitVolumes(2)
	w.Must("DELETE", "/v2/apps/db", nil, 200)
	w.AwaitDeployments(w, limit)
	w.awaitVolumes(0)
	harness.AwaitNoProcesses(t, w.Dir, limit)
}

// expectWiped checks that a wiped instance is no longer shown once the response has arrived (D-52), although its volume
// may still exist.
func (w *world) expectWiped(path, id string) {
	w.Helper()
	if body := string(w.Must("GET", path, nil, 200).Body); strings.Contains(body, id) {
		w.Errorf("%s is wiped, yet shown: %s", id, body)
	}
}

// awaitSuspended waits until n tasks are running and the given number of others are suspended, and returns the suspended tasks.
func (w *world) awaitSuspended(n, others int) []harness.Task {
	w.Helper()
	var out []harness.Task
	harness.Await(w, limit, fmt.Sprintf("%d tasks run and %d rest", n, others), func() (bool, string) {
		var list struct{ Tasks []harness.Task }
		w.Get("/v2/apps/db/tasks", &list)
		out = slices.DeleteFunc(slices.Clone(list.Tasks), func(t harness.Task) bool { return t.State != "TASK_KILLED" })
		return len(out) == others && len(list.Tasks) == n+others, fmt.Sprintf("%+v", list.Tasks)
	})
	return out
}
