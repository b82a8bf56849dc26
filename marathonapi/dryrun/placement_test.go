package dryrun

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/offers/inspect"
)

func TestResizeBeyondTheAgentCausesAWarning(t *testing.T) {
	app := &core.App{ID: "/db", Instances: 3, Mem: 4096,
		Container: &core.Container{Volumes: []core.AppVolume{{Persistent: &core.PersistentVolume{Size: 1}}}}}
	var instances []*core.Instance
	var agents []inspect.Agent
	for name, mem := range map[string]float64{"unknown": 0, "large": 4096, "small": 512} {
		agent := &core.AgentInfo{ID: name, Host: name}
		instances = append(instances, &core.Instance{Agent: agent, Condition: core.Running, Reservation: &core.Reservation{}})
		agents = append(agents, inspect.Agent{AgentInfo: agent, Total: core.Resources{CPUs: 1, Mem: mem}})
	}

	w := checkResize(app, instances, agents)
	if w.Unplaced != 1 || !strings.Contains(w.Message, "agent small") || !strings.Contains(w.Message, "has 512") {
		t.Errorf("checkResize() = %+v, want one instance and the size of the small agent", w)
	}
}
