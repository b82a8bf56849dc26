package queue

import (
	"stadion/core"
	"stadion/core/ordered"
)

// minRunPatienceMs is the age up to which every run is expected to finish soon.
const minRunPatienceMs = 30000

// runCounts tracks the launched runs of each agent.
type runCounts struct {
	agentOf map[core.InstanceID]string // agent ID of each launched run
	onAgent map[string]*agentRuns      // by agent ID; has no entries without runs
}

// agentRuns holds the launched runs of one agent.
type agentRuns struct {
	runs      ordered.Map[core.InstanceID, *launchedRun]
	longestMs core.Timestamp // duration of the longest run that has finished since the agent last had no runs
}

type launchedRun struct {
	instance  *core.Instance
	resources core.Resources // zero until expectedFromRuns needs it
}

// count returns the number of runs. The receiver may be nil.
func (a *agentRuns) count() int {
	if a == nil {
		return 0
	}
	return ordered.Len(&a.runs)
}

// countRun updates the runs of an agent after an instance has changed or has been removed.
func (q *Queue) countRun(inst *core.Instance, isLaunched bool) {
	if !inst.Spec.IsRun() {
		return
	}

	c := &q.runs
	agent, isCounted := c.agentOf[inst.ID]
	isOnAgent := isLaunched && inst.Agent != nil && len(inst.Tasks) > 0
	switch {
	case isCounted && !isLaunched:
		a := c.onAgent[agent]
		run, _ := ordered.Delete(&a.runs, inst.ID)
		a.longestMs = max(a.longestMs, q.planner.Now()-run.instance.Tasks[0].StagedAt)
		delete(c.agentOf, inst.ID)
		if a.count() == 0 {
			delete(c.onAgent, agent)
		}
	case !isCounted && isOnAgent:
		agent = inst.Agent.ID
		if c.onAgent[agent] == nil {
			c.onAgent[agent] = &agentRuns{}
		}
		c.agentOf[inst.ID] = agent
		ordered.Put(&c.onAgent[agent].runs, inst.ID, &launchedRun{instance: inst})
	}
}

// expectedFromRuns returns the resources of the runs on an agent that are expected to finish. A run that is twice as old
// as the longest finished run may never finish, and waiting for it would block all other jobs.
func (q *Queue) expectedFromRuns(agent string) (sum core.Resources) {
	a := q.runs.onAgent[agent]
	if a == nil {
		return sum
	}

	oldest := q.planner.Now() - max(minRunPatienceMs, 2*a.longestMs)
	for _, run := range ordered.All(&a.runs) {
		if run.instance.Tasks[0].StagedAt < oldest {
			continue
		}

		if run.resources == (core.Resources{}) {
			spec, _ := q.planner.Spec(run.instance)
			run.resources = core.RequestedResources(spec)
		}
		sum = sum.Plus(run.resources)
	}
	return sum
}
