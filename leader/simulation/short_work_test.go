package simulation

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

// dedicatedAttribute marks the agents that are dedicated to runs in worlds with Options.ShortWork.
var dedicatedAttribute = core.Attribute{Name: "pool", Value: "batch"}

// dedicatedAgents is the number of dedicated agents of each engine. They are part of Options.Agents.
const dedicatedAgents = 2

const seenDedicatedRun = "runs on dedicated agents"

// shortWorkAgents returns the world's value of --short_work_agents.
func (w *World) shortWorkAgents() offers.ShortWorkAgents {
	if !w.opt.ShortWork {
		return offers.ShortWorkAgents{}
	}
	return offers.ShortWorkAgents(dedicatedAttribute)
}

// attributesOfNewAgent returns the attributes of the next agent. It replaces the dedicated agents that are gone.
func (m *master) attributesOfNewAgent() []core.Attribute {
	n := 0
	for _, a := range m.agents {
		if !a.gone && slices.Contains(a.info.Attributes, dedicatedAttribute) {
			n++
		}
	}
	if !m.w.opt.ShortWork || n >= dedicatedAgents {
		return nil
	}
	return []core.Attribute{dedicatedAttribute}
}

// checkSeparation checks that runs are launched only on dedicated agents, and that nothing else is launched there.
func (j *checker) checkSeparation(t *Task) {
	if !j.w.opt.ShortWork {
		return
	}
	isRun, isDedicated := t.Name.Spec.IsRun(), slices.Contains(t.agent.info.Attributes, dedicatedAttribute)
	switch {
	case isRun && isDedicated:
		j.w.Seen[seenDedicatedRun]++
	case isRun:
		j.w.fail("the run %s is launched on %s, which is not dedicated", t.ID, t.agent.info.ID)
	case isDedicated:
		j.w.fail("%s is launched on the dedicated agent %s", t.ID, t.agent.info.ID)
	default:
		j.w.Seen["instances on other agents"]++
	}
}
