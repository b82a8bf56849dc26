package handlers

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/offers"
)

func TestResizeBeyondTheAgentCausesAWarning(t *testing.T) {
	app := &core.App{ID: "/db", Instances: 3, Mem: 4096,
		Container: &core.Container{Volumes: []core.AppVolume{{Persistent: &core.PersistentVolume{Size: 1}}}}}
	p := &placement{totals: map[string]core.Resources{"large": {CPUs: 1, Mem: 4096}, "small": {CPUs: 1, Mem: 512}}}
	var kept []offers.Placed
	for _, name := range []string{"unknown", "large", "small"} {
		kept = append(kept, offers.Placed{Agent: &core.AgentInfo{ID: name, Host: name}})
	}

	w := p.checkResize(app, kept)
	if w.Unplaced != 1 || !strings.Contains(w.Message, "agent small") || !strings.Contains(w.Message, "has 512") {
		t.Errorf("checkResize() = %+v, want one instance and the size of the small agent", w)
	}
}
