package placement

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	placeLimit = 2 * time.Minute // timeout for tasks to run or for a declined offer to be counted
	racks      = 5               // agents of the shared server, one per rack
)

func TestMain(m *testing.M) { harness.Main(m) }

type object = map[string]any

type appResponse struct {
	App struct {
		Instances, TasksRunning, TasksStaged, TasksUnhealthy int
		Deployments                                          []struct{ ID string }
		Tasks                                                []harness.Task
		LastTaskFailure                                      *struct{ State, TaskID string }
	}
}

// cluster is a server with helpers for the tests.
type cluster struct {
	*testing.T
	api *harness.API
}

// sleeper returns an app whose tasks sleep. The fields in more override the defaults.
func sleeper(id string, instances int, more object) object {
	app := object{"id": id, "cmd": "exec sleep 1000", "cpus": 0.01, "mem": 32, "instances": instances,
		"portDefinitions": []any{}}
	for k, v := range more {
		app[k] = v
	}
	return app
}

func constraint(words ...string) object {
	return object{"constraints": [][]string{words}}
}

func (c *cluster) create(app object) {
	c.Helper()
	c.api.Must("POST", "/v2/apps", app, 201)
}

// awaitRunning waits for exactly n running tasks and returns them, sorted by id.
func (c *cluster) awaitRunning(id string, n int) []harness.Task {
	c.Helper()
	var out []harness.Task
	harness.Await(c, placeLimit, fmt.Sprintf("%s has %d running tasks", id, n), func() (bool, string) {
		var a appResponse
		c.api.Get("/v2/apps"+id+"?embed=app.tasks", &a)
		// As in Marathon, a task that the master has forgotten stays in the list until it is relaunched.
		live := slices.DeleteFunc(slices.Clone(a.App.Tasks),
			func(t harness.Task) bool { return t.State == "TASK_UNKNOWN" || t.State == "TASK_GONE" })
		out = slices.DeleteFunc(slices.Clone(live), func(t harness.Task) bool { return t.State != "TASK_RUNNING" })
		slices.SortFunc(out, func(a, b harness.Task) int { return strings.Compare(a.ID, b.ID) })
		return len(out) == n && len(live) == n, fmt.Sprintf("%+v", a.App)
	})
	return out
}

// awaitDeployed waits until the app's deployments have finished.
func (c *cluster) awaitDeployed(id string) {
	c.Helper()
	harness.Await(c, placeLimit, id+" is deployed", func() (bool, string) {
		var a appResponse
		c.api.Get("/v2/apps"+id+"?embed=app.deployments", &a)
		return len(a.App.Deployments) == 0, fmt.Sprintf("%+v", a.App)
	})
}

// agentOf returns the number n of a task's agent, whose host is 127.0.0.(n+1). A single agent is also named 127.0.0.1.
func agentOf(t harness.Task) int {
	n, err := strconv.Atoi(strings.TrimPrefix(t.Host, "127.0.0."))
	if err != nil {
		return -1
	}
	return n - 1
}

// byRack counts the tasks in each rack. Each rack has one agent.
func byRack(tasks []harness.Task) map[int]int {
	out := map[int]int{}
	for _, t := range tasks {
		out[agentOf(t)]++
	}
	return out
}

func ids(tasks []harness.Task) []string {
	var out []string
	for _, t := range tasks {
		out = append(out, t.ID)
	}
	return out
}

// row is one row of an offer summary in /v2/queue.
type row struct {
	Reason              string
	Declined, Processed int
}

type queueItem struct {
	Count                  int
	App                    struct{ ID string }
	ProcessedOffersSummary struct {
		ProcessedOffersCount, UnusedOffersCount int
		RejectSummaryLastOffers                 []row
	}
}

// queued finds an app in /v2/queue.
func (c *cluster) queued(id string) (queueItem, bool) {
	c.Helper()
	var q struct{ Queue []queueItem }
	c.api.Get("/v2/queue", &q)
	for _, item := range q.Queue {
		if item.App.ID == id {
			return item, true
		}
	}
	return queueItem{}, false
}

// funnel lists the rows of an offer summary in order.
var funnel = []string{"UnfulfilledRole", "UnfulfilledConstraint", "NoCorrespondingReservationFound",
	"AgentMaintenance", "InsufficientCpus",
	"InsufficientMemory", "InsufficientDisk", "InsufficientGpus", "InsufficientPorts", "DeclinedScarceResources"}

// awaitQueued waits until count instances of the app are queued and the offers of the given number of agents were declined
// for reason, and for no other reason.
func (c *cluster) awaitQueued(id string, count int, reason string, agents int) {
	c.Helper()
	harness.Await(c, placeLimit, fmt.Sprintf("%d instances of %s wait: %s on %d agents", count, id, reason, agents),
		func() (bool, string) {
			item, ok := c.queued(id)
			rows := item.ProcessedOffersSummary.RejectSummaryLastOffers
			if !ok || item.Count != count || len(rows) != len(funnel) {
				return false, fmt.Sprintf("%+v", item)
			}
			left := agents
			for n, r := range rows {
				want := row{funnel[n], 0, left}
				if r.Reason == reason {
					want.Declined = agents
					left = 0
				}
				ok = ok && r == want
			}
			return ok, fmt.Sprintf("%+v", item)
		})
}
