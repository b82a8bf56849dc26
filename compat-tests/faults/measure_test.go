package faults

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// margin is how long the load runs before a fault, and after the cluster has become healthy again.
	margin           = 4 * time.Second
	maxFailedPercent = 2 // of the requests of each protocol
)

// measure runs a fault in a new cluster, checks the outcome, and prints the figures. It prints the figures that it has even if the
// fault cannot be completed.
func measure(t *testing.T, f fault) {
	c := startCluster(t, f)
	var figures []string
	defer func() { fmt.Println(figuresPrefix + strings.Join(append(figures, c.notes...), "; ")) }()

	protocols := c.protocols()
	if f.hasQuietConnections {
		protocols = append(protocols, quietProtocol)
	}

	c.load = startLoad(c, protocols)
	defer c.load.stop()
	time.Sleep(margin)
	f.run(c)
	c.repairNetwork()
	recovery := checkRecovery(c)
	time.Sleep(margin)
	c.load.stop()

	figures = append(figures, c.load.describeOutages(), checkRequests(c, f), recovery, c.load.describeLeaders(), checkTasks(c))
	figures = append(figures, checkWrites(c))
	figures = append(figures, checkEverydayWork(c))
}

// checkEverydayWork releases cart and adds an agent, because a cluster can look healthy until its next change. It has a load of its own,
// of which no request may fail. It returns the durations as figures.
func checkEverydayWork(c *cluster) string {
	c.assignRoles()
	c.logIn()
	l := startLoad(c, c.protocols())
	defer l.stop()

	c.workstation.Run(c.releaseCommand(c.nextCart()))
	checkCallers(c, front, instancesPerSite)
	released := time.Now()

	agent := c.addAgent()
	c.prepareAgent(agent)
	caller := till.callerDefinition(c.testBinary, 1)
	caller["constraints"] = [][]string{{"hostname", "IS", agent.name}}
	c.deploy(caller)
	checkCallers(c, till, 1)
	joined := time.Now()

	c.awaitHealthy()
	l.stop()
	c.history.Verify(c.t)
	for _, p := range l.protocols {
		if total, failures := l.countRequests(p.name, true); total == 0 || len(failures) > 0 {
			c.t.Errorf("%d of %d %s requests failed after the fault, want none:\n%s",
				len(failures), total, p.name, describeFailures(failures))
		}
	}
	return fmt.Sprintf("the last release took %s, and a new agent %s", seconds(released.Sub(l.start)), seconds(joined.Sub(released)))
}

// checkCallers checks that each task of a caller reaches cart. It bypasses the public gateways, which could avoid a failing task.
func checkCallers(c *cluster, caller site, instances int) {
	var list struct {
		Tasks []struct {
			Host  string
			Ports []int
		}
	}
	c.call(c.witness, http.MethodGet, "/v2/apps"+caller.id+"/tasks", nil, &list)
	if len(list.Tasks) != instances {
		c.t.Errorf("%s has the tasks %v, want %d", caller.name, list.Tasks, instances)
	}

	client := &http.Client{Timeout: requestTimeout}
	for _, task := range list.Tasks {
		body, err := get(client, fmt.Sprintf("http://%s:%d/?call=%s", task.Host, task.Ports[0], cart.vip()))
		if err != nil || body != cart.name {
			c.t.Errorf("%s on %s gets %q and the error %v from the VIP of cart", caller.name, task.Host, body, err)
		}
	}
}

// checkRecovery waits until the cluster is healthy and every server accepts writes. It returns the time until healthy as a figure.
func checkRecovery(c *cluster) string {
	repaired := time.Now()
	var lastCheck time.Time
	var problem string
	isHealthy := poll(awaitTimeout, func() bool {
		lastCheck = time.Now()
		problem = c.findProblem()
		return problem == ""
	})

	repair := "the repair at " + seconds(repaired.Sub(c.load.start))
	if !isHealthy {
		c.t.Errorf("the cluster is not healthy %s after the repair: %s", awaitTimeout, problem)
		return "not healthy after " + repair
	}

	c.load.awaitWrites(time.Now(), c.machines()...)
	return "healthy " + seconds(lastCheck.Sub(repaired)) + " after " + repair
}

// checkRequests checks the requests through the gateways, and returns their figures.
func checkRequests(c *cluster, f fault) string {
	var counts []string
	for _, p := range c.load.protocols {
		total, failures := c.load.countRequests(p.name, !f.stopsAllGateways)
		count := fmt.Sprintf("%s %d/%d", p.name, len(failures), total)
		if len(failures) > 0 {
			count += fmt.Sprintf(" (%.0f to %.0f s)", failures[0].sent.Seconds(), failures[len(failures)-1].sent.Seconds())
		}
		counts = append(counts, count)

		if total == 0 || 100*len(failures) > maxFailedPercent*total {
			c.t.Errorf("%d of %d %s requests failed, want at most %d%%:\n%s",
				len(failures), total, p.name, maxFailedPercent, describeFailures(failures))
		}
	}

	return "failed requests " + strings.Join(counts, ", ") + "; " + c.load.describeGateways()
}

// describeFailures returns one line for each combination of a gateway, an app and a reason.
func describeFailures(failures []request) string {
	counts := map[string]int{}
	for _, r := range failures {
		counts[fmt.Sprintf("%s through %q: %s", r.site, r.gateway, r.failure)]++
	}

	var lines []string
	for _, failure := range slices.Sorted(maps.Keys(counts)) {
		lines = append(lines, fmt.Sprintf("%4d times %s", counts[failure], failure))
	}
	return strings.Join(lines, "\n")
}

// checkTasks checks the tasks according to Mesos, and returns their figures. The history also catches a surplus steady task that has
// been killed in the meantime.
func checkTasks(c *cluster) string {
	c.history.Verify(c.t)

	killed, surplus := len(c.steadyTasks), -instancesPerSite
	for id := range c.history.LiveTasks() {
		if c.steadyTasks[id] {
			killed--
		} else {
			surplus++
		}
	}
	if c.fault.losesTasks {
		surplus -= killed // Each of them must have exactly one replacement.
	}
	if (killed != 0 && !c.fault.losesTasks) || surplus != 0 {
		c.t.Errorf("%d steady tasks were killed, and %d other tasks run, want only the %d of cart",
			killed, surplus+instancesPerSite, instancesPerSite)
	}
	return fmt.Sprintf("tasks killed %d, surplus %d", killed, surplus)
}

// checkWrites checks that the cluster has all acknowledged writes, and returns their figures.
func checkWrites(c *cluster) string {
	var list struct{ Apps []struct{ ID string } }
	c.await("the leader lists the apps", func() bool {
		leader := c.findLeader()
		return leader != nil && c.call(leader, http.MethodGet, "/v2/apps", nil, &list) == http.StatusOK
	})
	isStored := map[string]bool{}
	for _, app := range list.Apps {
		isStored[app.ID] = true
	}

	var lost []string
	var undone int
	for _, w := range c.load.writes {
		switch {
		case isStored[w.id]:
		case c.load.mayBeLost(w):
			undone++
		default:
			lost = append(lost, w.id)
		}
	}
	if len(lost) > 0 {
		c.t.Errorf("acknowledged writes were lost: %q", lost)
	}

	figures := fmt.Sprintf("writes lost %d/%d", len(lost), len(c.load.writes))
	if undone > 0 {
		figures += fmt.Sprintf(", and %d undone by the backup", undone)
	}
	return figures + fmt.Sprintf("; stale reads %d/%d", c.load.staleReads, c.load.reads)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
