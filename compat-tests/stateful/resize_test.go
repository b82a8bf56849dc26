package stateful

import (
	"fmt"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// awaitReservedMem waits until the master lists the given amount of reserved memory.
func (w *world) awaitReservedMem(want float64) {
	w.Helper()
	harness.Await(w, limit, fmt.Sprintf("%v MiB of memory are reserved", want), func() (bool, string) {
		var state struct {
			Slaves []struct {
				Reserved map[string]struct{ Mem float64 } `json:"reserved_resources"`
			}
		}
		harness.NewAPI(w, "http://"+w.Master).Get("/slaves", &state)

		sum := 0.0
		for _, agent := range state.Slaves {
			sum += agent.Reserved["dev"].Mem
		}
		return sum == want, fmt.Sprint(sum)
	})
}

// TestResize_Slow checks that an app keeps its data while it grows and shrinks, and keeps running if its agent has no room.
func TestResize_Slow(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	c := w.counter()
	resize := func(word string, cpus, mem float64) {
		app := c.app(word)
		app["cpus"], app["mem"] = cpus, mem
		w.Must("PUT", "/v2/apps/counter?force=true", app, 200)
	}
	awaitWord := func(word string) {
		c.awaitLine(word+" counts", func(line string) bool { return strings.HasSuffix(line, " "+word) })
	}

	w.Must("PUT", "/v2/apps/counter", c.app("first"), 201)
	w.AwaitDeployments(w, limit)
	awaitWord("first")
	original, _ := c.at()

	resize("huge", 0.1, 1<<30)
	harness.Await(t, limit, "the lack of room is explained", func() (bool, string) {
		body := string(w.Must("GET", "/v2/apps/counter/explain", nil, 200).Body)
		return strings.Contains(body, "has offered no room"), body
	})
	if current, _ := c.at(); current != original {
		t.Fatalf("task %s was replaced although there is no room", original)
	}

	w.Must("DELETE", "/v2/apps/counter/tasks/"+original, nil, 200)
	harness.Await(t, limit, "it returns at its old size", func() (bool, string) {
		current, _ := c.at()
		return current != original, current
	})
	awaitWord("first")

	resize("large", 0.3, 128)
	w.Nodes[0].Process().Kill()
	w.startServer()
	w.AwaitDeployments(w, limit)
	awaitWord("large")
	w.awaitReservedMem(128)

	resize("small", 0.2, 64)
	w.AwaitDeployments(w, limit)
	awaitWord("small")
	w.awaitReservedMem(64)

	resize("deleted", 0.2, 256)
	w.Must("DELETE", "/v2/apps/counter?force=true", nil, 200)
	w.awaitVolumes(0)
	w.awaitReservedMem(0)
}

func TestResizePod(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	pod := residentPod(w.script("counter.sh"), "one", 1)
	w.Must("POST", "/v2/pods", pod, 201)
	w.AwaitDeployments(w, limit)
	before := w.awaitStable(1, "the pod runs", anyStatus).Instances[0]

	pod["containers"].([]any)[0].(object)["resources"] = object{"cpus": 0.1, "mem": 96}
	w.Must("PUT", "/v2/pods/team/group", pod, 200)
	w.AwaitDeployments(w, limit)
	w.awaitReservedMem(96 + 32 + 32) // both containers and the executor

	after := w.awaitStable(1, "the larger pod runs", anyStatus).Instances[0]
	if after.LocalVolumes[0].PersistenceID != before.LocalVolumes[0].PersistenceID {
		t.Errorf("the volumes were %v, are %v", before.LocalVolumes, after.LocalVolumes)
	}
}
