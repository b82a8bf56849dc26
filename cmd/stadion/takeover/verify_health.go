package takeover

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/leader/probe"
	"stadion/marathonapi/client"
)

// probeWindow is the time after which no further health check is started. It also limits the timeout of each check, so a
// firewall that drops all packets delays the result by at most twice this time.
const probeWindow = 20 * time.Second

// plannedCheck is one health check of one running task.
type plannedCheck struct {
	machine.Probe
	rank int // position of the task among those of its app
	// mayFail is true if Marathon reports the task as unhealthy, or if the task is still starting.
	mayFail     bool
	isDeploying bool                  // a deployment of the app is running, so the task may be shutting down
	result      *machine.HealthReport // nil until the check has run
}

func (c *plannedCheck) hasPassed() bool {
	return c.result != nil && (c.result.Outcome == machine.ProbeHealthy || c.result.Outcome == machine.ProbeIgnored)
}

// plannedChecks returns the health checks that a server would run, starting with the first task of each app.
func (s *marathonSnapshot) plannedChecks() (checks []*plannedCheck) {
	for spec := range s.state.SpecsBelow(core.Root) {
		_, isDeploying := s.state.HolderOf(spec.SpecID())
		for rank, i := range slices.Collect(s.state.InstancesOf(spec.SpecID())) {
			launched, _ := s.state.SpecOf(i)
			app, isApp := launched.(*core.App)
			if !isApp || i.Condition != core.Running {
				continue
			}

			isAlive, isChecked := s.state.LastAlive(i.ID)
			for n, check := range app.HealthChecks {
				isStarting := s.source.ReadAt.Sub(i.ActiveSince) < time.Duration(check.GracePeriodSeconds)*time.Second
				if check.IsRunByServer() {
					checks = append(checks, &plannedCheck{
						Probe:       machine.HealthProbe(app, i, n),
						rank:        rank,
						isDeploying: isDeploying,
						mayFail:     !isAlive && (isChecked || isStarting),
					})
				}
			}
		}
	}

	slices.SortStableFunc(checks, func(a, b *plannedCheck) int { return a.rank - b.rank })
	return checks
}

// checkHealth runs the checks, and reports the apps whose tasks Stadion would consider unhealthy although Marathon does not.
func (v *verdict) checkHealth(ctx context.Context, marathon *client.Client, checks []*plannedCheck) {
	deadline := time.Now().Add(probeWindow)
	var group errgroup.Group
	group.SetLimit(probe.MaxInFlight)
	for _, c := range checks {
		group.Go(func() error {
			if time.Now().Before(deadline) {
				timeout := min(max(time.Duration(c.TimeoutMs)*time.Millisecond, time.Second), probeWindow)
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				c.result = new(probe.CheckHealth(ctx, &c.Probe))
			}
			return nil
		})
	}
	_ = group.Wait() // The results are in checks.

	type appCheck struct {
		app   core.PathID
		index int
	}
	hasPassed := map[appCheck]bool{}
	for _, c := range checks {
		if c.result != nil {
			v.probes++
		}
		if c.hasPassed() {
			hasPassed[appCheck{c.Instance.Spec(), c.Check}] = true
		}
	}

	checks = slices.DeleteFunc(checks, (*plannedCheck).hasPassed)
	if len(checks) == 0 {
		return
	}

	running, err := runningTasks(ctx, marathon)
	isReported := map[appCheck]bool{}
	for _, c := range checks {
		key := appCheck{c.Instance.Spec(), c.Check}
		if c.result == nil {
			v.addFailure(key.app, "the health checks of some tasks, because other checks were too slow")
			continue
		}

		hasStopped := err == nil && !running[c.Task]
		mayBeStopping := c.isDeploying && hasPassed[key] && c.result.Outcome == machine.ProbeFailed
		switch {
		case c.mayFail || hasStopped || mayBeStopping:
			v.unverified.Add("", key.app, "the health checks of tasks that are starting, stopping or also unhealthy in Marathon")
		case !isReported[key]:
			isReported[key] = true
			v.findings.Add("health:"+string(key.app), key.app, "the %s health check of task %s fails from this machine (%s); "+
				"let the servers reach port %d of %s, or use a MESOS_%[1]s check", c.Protocol, c.Task, c.result.Cause, c.Port, c.Host)
		}
	}
}

// runningTasks returns the tasks that Marathon lists as running now.
func runningTasks(ctx context.Context, marathon *client.Client) (map[core.TaskID]bool, error) {
	var list struct {
		Tasks []struct {
			ID    core.TaskID
			State core.TaskState
		}
	}
	err := marathon.Get(ctx, "/v2/tasks", &list)
	running := map[core.TaskID]bool{}
	for _, t := range list.Tasks {
		running[t.ID] = t.State == core.TaskRunning
	}
	return running, err
}
