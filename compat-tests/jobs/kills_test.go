package jobs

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
	"stadion/core"
	"stadion/marathonapi/types"
)

var (
	kills     = flag.Int("jobs.kills", 12, "number of times to kill the leader")
	count     = flag.Int("jobs.count", 10, "number of jobs due in each period")
	period    = flag.Duration("jobs.period", 3*time.Second, "period of the job schedules, in whole seconds")
	elements  = flag.Int("jobs.elements", 40, "number of elements in the concurrent workflow")
	simulated = flag.Bool("jobs.simulated", false, "start no processes and check only the master's launches")
)

// cluster is three servers, each of which is restarted after it is killed.
type cluster struct {
	*harness.Cluster
	t       *testing.T
	api     *harness.API
	history *harness.History
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t}
	c.Cluster = harness.StartCluster(t, harness.ClusterOptions{
		Servers: 3,
		MesosFlags: []string{"--agents", "3", "--allocation_interval", "100ms", "--resources", "cpus:100;mem:100000",
			fmt.Sprint("--simulated=", *simulated), "--simulation", "duration=100ms"},
		ServerFlags: []string{"--test_settings", "job_max_runs=1000"},
	})
	c.history = harness.FollowMaster(t, c.Master, "")
	return c
}

// leader waits for a leader, directs further requests to it and returns it.
func (c *cluster) leader() *harness.Node {
	var leader *harness.Node
	harness.Await(c.t, patience, "a server leads", func() (bool, string) {
		c.RestartExited()
		leader = c.FindLeader()
		return leader != nil, "no leader"
	})
	c.api = leader.API
	return leader
}

// TestEachScheduledTimeRunsOnce_Slow kills the leader repeatedly, mostly just after a job was due. Each task records its scheduled
// time. Each scheduled time must run exactly once, unless it is skipped under the rule for times that no leader reached
// before the deadline (J-02, J-15, J-50). Each element of a workflow must also run once.
func TestEachScheduledTimeRunsOnce_Slow(t *testing.T) {
	c := newCluster(t)
	file := filepath.Join(c.Dir, "ran")
	c.leader()
	start, apart := time.Now().Truncate(time.Second), *period/time.Duration(*count)
	for n := range *count {
		c.api.Must("POST", "/scheduler/iso8601", object{"name": fmt.Sprint("j", n), "concurrent": true, "retries": 0,
			"command": "echo $CHRONOS_JOB_NAME@$CHRONOS_JOB_RUN_TIME >> " + file, "cpus": 0.01, "mem": 32, "disk": 1,
			"schedule": fmt.Sprintf("R/%s/PT%.0fS", core.NewTimestamp(start.Add(time.Duration(n)*apart)), period.Seconds())})
	}
	c.api.Must("POST", "/v1/workflows", object{"id": "w", "parallelism": 2 + *elements / *kills / 2,
		"parameters": object{"l": make([]int, *elements)},
		"steps":      []object{{"id": "a", "forEach": "l", "run": run("echo element@$ITEM_INDEX >> " + file)}}})
	c.api.Must("POST", "/v1/workflows/w/runs", nil)
	for n := range *kills {
		leader := c.leader()
		if n%3 == 2 { // let some leaders get past the takeover, so that they die while launching
			c.awaitCaughtUp(int(time.Since(start)/apart+1) % *count)
		}
		time.Sleep(rand.N(400 * time.Millisecond))
		time.Sleep(apart - time.Since(start)%apart + rand.N(time.Millisecond<<rand.N(8)))
		leader.Process().Kill()
	}
	c.leader()
	until := core.NewTimestamp(time.Now())
	for n := range *count {
		awaitJob(t, c.api, fmt.Sprint("chronos/j", n), func(d *types.JobDetail) bool {
			return len(d.Runs) > 0 && d.NextRunAt > until
		})
		c.api.Must("POST", fmt.Sprint("/v2/jobs/chronos/j", n, "/pause"), nil)
	}
	c.verify(file)
}

// awaitCaughtUp waits until the given job has a recent successful run. Runs are launched oldest first, so the backlog
// is then cleared.
func (c *cluster) awaitCaughtUp(job int) {
	recently := core.NewTimestamp(time.Now().Add(-*period / 2))
	awaitJob(c.t, c.api, fmt.Sprint("chronos/j", job), func(d *types.JobDetail) bool {
		return slices.ContainsFunc(d.Runs, func(r types.Run) bool {
			return r.ScheduledAt > recently && r.State == core.StateSucceeded
		})
	})
}

func (c *cluster) verify(file string) {
	due, missed := map[string]int{}, 0
	for n := range *count {
		d := awaitJob(c.t, c.api, fmt.Sprint("chronos/j", n), func(d *types.JobDetail) bool { return d.Active == 0 })
		slices.SortFunc(d.Runs, func(a, b types.Run) int { return int(a.ScheduledAt - b.ScheduledAt) })
		// Pausing the job has stopped the runs that were still waiting.
		stored := len(d.Runs)
		d.Runs = slices.DeleteFunc(d.Runs, func(r types.Run) bool { return r.Message == "the job was disabled" && r.Attempts == 0 })
		d.Skipped += stored - len(d.Runs)
		gaps := 0
		for k, r := range d.Runs {
			if due[fmt.Sprintf("%s@%d", d.Name, r.ScheduledAt)] = 1; r.State != core.StateSucceeded {
				c.t.Errorf("%s: %+v", d.Name, r)
			}
			if k > 0 {
				gaps += int(r.ScheduledAt.Sub(d.Runs[k-1].ScheduledAt) / *period) - 1
			}
		}
		if missed += gaps; gaps > d.Skipped || d.Successes != len(d.Runs) {
			c.t.Errorf("%s: %d instants have no run, %d were skipped (%+v); %d successes of %d runs", d.Name, gaps,
				d.Skipped, d.LastSkip, d.Successes, len(d.Runs))
		}
	}
	c.t.Logf("%d kills, %d instants ran, %d were skipped for want of a leader, %d elements", *kills, len(due), missed,
		*elements)
	awaitJob(c.t, c.api, "workflow/w", hasFinished)
	for n := range *elements {
		due[fmt.Sprint("element@", n)] = 1
	}
	c.history.Verify(c.t)
	harness.Await(c.t, patience, "the master tells of one task for each", func() (bool, string) {
		return c.history.Launches() == len(due), fmt.Sprint(c.history.Launches(), " tasks for ", len(due))
	})
	if *simulated {
		return
	}
	text, err := os.ReadFile(file)
	if err != nil {
		c.t.Fatal(err)
	}
	for line := range strings.FieldsSeq(string(text)) {
		due[line]--
	}
	for what, open := range due {
		if open != 0 {
			c.t.Errorf("%s ran %+d times more than it should", what, -open)
		}
	}
}
