package status

import (
	"fmt"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

func readerOf(visible core.PathID, apps ...*core.App) *Reader {
	st := state.New()
	for _, app := range apps {
		st.PutSpec(app)
	}
	canView := func(id core.PathID) bool { return id.IsWithin(visible) }
	return &Reader{View: &st.View, CanView: canView, CanViewBelow: canView}
}

func TestDependencyGraphHidesOtherTeams(t *testing.T) {
	r := readerOf("/a", &core.App{ID: "/a/web", Dependencies: []core.PathID{"/b/db"}},
		&core.App{ID: "/b/db", Dependencies: []core.PathID{"/b/secret"}})
	nodes := r.dependencyGraph(core.Root).Nodes
	if len(nodes) != 2 || nodes[0].ID != "/b/db" || nodes[0].Kind != types.KindNone || nodes[0].Status != "" {
		t.Errorf("nodes = %+v, want /a/web and only the ID of its dependency", nodes)
	}
}

func TestDependencyGraphIsLimited(t *testing.T) {
	app := &core.App{ID: "/web"}
	for n := range 2 * maxDependencyNodes {
		app.Dependencies = append(app.Dependencies, core.PathID(fmt.Sprint("/db", n)))
	}
	if g := readerOf(core.Root, app).dependencyGraph(core.Root); len(g.Nodes) > maxDependencyNodes || !g.Truncated {
		t.Errorf("the graph has %d nodes and Truncated = %v, want it to be truncated", len(g.Nodes), g.Truncated)
	}
}
