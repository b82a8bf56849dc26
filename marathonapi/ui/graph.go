package ui

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// The dimensions of a graph, in CSS pixels.
const (
	nodeHeight     = 56
	minNodeWidth   = 168
	laneHeight     = 4 // room for an edge that passes through a column
	rowGap         = 16
	columnGap      = 56
	graphMargin    = 4
	characterWidth = 8 // generous estimate for the font of a node's name
	nodePadding    = 28
)

// Limits on a graph. A graph with more nodes or edges is not drawn. Beyond maxLanes, edges pass behind the nodes.
const (
	maxGraphNodes = 100
	maxGraphEdges = 300
	maxLanes      = 300
	maxNodeName   = 32 // characters
)

// graph is a drawing of a directed acyclic graph. Its edges lead from left to right.
type graph struct {
	Label                                string // for screen readers
	Nodes                                []*graphNode
	Edges                                []graphEdge
	Width, Height, NodeWidth, NodeHeight int
}

// graphNode is a box with a name and a status.
type graphNode struct {
	ID, Name     string
	URL          string // empty if the node has no page
	Status, Tone string
	Detail       string
	After        []string // IDs of the nodes that come first; unknown IDs are ignored

	X, Y    int
	column  int
	height  int
	sources []*graphNode // the nodes or lanes from which edges lead here
}

// graphEdge is an arrow that has the tone of the node at which it starts.
type graphEdge struct{ Path, Tone string }

func (n *graphNode) centerY() int { return n.Y + n.height/2 }

// ShortName returns the name, shortened at the start if it is too long. Similar IDs usually differ at the end.
func (n *graphNode) ShortName() string {
	name := []rune(n.Name)
	if len(name) <= maxNodeName {
		return n.Name
	}
	return "…" + string(name[len(name)-maxNodeName+1:])
}

// newGraph lays out nodes in columns, so that each node is to the right of all nodes that come before it. It returns nil
// if there are no nodes or too many. The layout does not depend on statuses, so nodes do not move in a live update.
func newGraph(label string, nodes []*graphNode) *graph {
	g := &graph{Label: label, Nodes: nodes, NodeWidth: minNodeWidth, NodeHeight: nodeHeight}
	byID := map[string]*graphNode{}
	edges := 0
	for _, n := range nodes {
		byID[n.ID] = n
		n.height = nodeHeight
		edges += len(n.After)
		g.NodeWidth = max(g.NodeWidth, len([]rune(n.ShortName()))*characterWidth+nodePadding)
	}
	if len(nodes) == 0 || len(nodes) > maxGraphNodes || edges > maxGraphEdges {
		return nil
	}

	columns := assignColumns(nodes, byID)

	// An edge that skips columns gets a lane in each of them, so that it does not cross a node.
	var routes [][]*graphNode
	lanes := 0
	for _, n := range nodes {
		for _, id := range n.After {
			from := byID[id]
			if from == nil || from.column >= n.column {
				continue
			}
			route := []*graphNode{from}
			for column := from.column + 1; column < n.column && lanes < maxLanes; column++ {
				lane := &graphNode{column: column, height: laneHeight, sources: []*graphNode{route[len(route)-1]}}
				columns[column] = append(columns[column], lane)
				route = append(route, lane)
				lanes++
			}
			n.sources = append(n.sources, route[len(route)-1])
			routes = append(routes, append(route, n))
		}
	}

	g.placeNodes(columns)
	for _, route := range routes {
		g.Edges = append(g.Edges, graphEdge{g.edgePath(route), route[0].Tone})
	}
	return g
}

// assignColumns puts each node in the column after its last predecessor. It ignores an edge that closes a cycle.
func assignColumns(nodes []*graphNode, byID map[string]*graphNode) [][]*graphNode {
	var columns [][]*graphNode
	isVisited := map[*graphNode]bool{}
	isDone := map[*graphNode]bool{}
	var visit func(*graphNode)
	visit = func(n *graphNode) {
		if n == nil || isVisited[n] {
			return
		}

		isVisited[n] = true
		for _, id := range n.After {
			visit(byID[id])
			if isDone[byID[id]] {
				n.column = max(n.column, byID[id].column+1)
			}
		}

		isDone[n] = true
		if n.column == len(columns) {
			columns = append(columns, nil)
		}
		columns[n.column] = append(columns[n.column], n)
	}

	for _, n := range nodes {
		visit(n)
	}
	return columns
}

// placeNodes sets the positions of the nodes and the size of the graph. Each node is placed as close as possible to the
// average height of its sources, which keeps edges short and avoids most crossings.
func (g *graph) placeNodes(columns [][]*graphNode) {
	idealCenter := func(n *graphNode) int {
		sum := 0
		for _, source := range n.sources {
			sum += source.centerY()
		}
		return sum / max(1, len(n.sources))
	}

	for c, column := range columns {
		slices.SortStableFunc(column, func(a, b *graphNode) int { return idealCenter(a) - idealCenter(b) })
		free := graphMargin
		for _, n := range column {
			n.X = graphMargin + c*(g.NodeWidth+columnGap)
			n.Y = max(free, idealCenter(n)-n.height/2)
			free = n.Y + n.height + rowGap
			g.Width = n.X + g.NodeWidth + graphMargin
			g.Height = max(g.Height, n.Y+n.height+graphMargin)
		}
	}
}

// edgePath returns the SVG path of an edge that starts at the first node of route and passes through its lanes.
func (g *graph) edgePath(route []*graphNode) string {
	var path strings.Builder
	fmt.Fprintf(&path, "M%d %d", route[0].X+g.NodeWidth, route[0].centerY())
	for n, to := range route[1:] {
		from := route[n]
		middle := to.X - columnGap/2
		if n > 0 {
			fmt.Fprintf(&path, "h%d", g.NodeWidth)
		}
		fmt.Fprintf(&path, "C%d %d %d %d %d %d", middle, from.centerY(), middle, to.centerY(), to.X-8, to.centerY())
		path.WriteString("h8")
	}
	return path.String() + "m-6-4l6 4-6 4" // the arrowhead
}

// dependencyGraph draws the dependencies within a group. It returns nil if there are none.
func dependencyGraph(group core.PathID, dependencies *types.DependencyGraph) *graph {
	if dependencies == nil {
		return nil
	}

	var nodes []*graphNode
	for _, d := range dependencies.Nodes {
		n := &graphNode{ID: string(d.ID), Name: strings.TrimPrefix(string(d.ID), string(group)+"/"), Status: "Not found"}
		if d.Kind != types.KindNone {
			n.URL = "/ui/apps" + escapePath(n.ID)
			n.Status = cmp.Or(string(d.Status), "Empty")
			n.Tone = string(d.Tone())
			n.Detail = fmt.Sprintf("%d of %d", d.Serving, d.Desired)
		}
		if d.Kind == types.KindGroup {
			n.Name += "/"
			n.Detail = format.Count(d.Apps, "app")
		}
		for _, id := range d.DependsOn {
			n.After = append(n.After, string(id))
		}
		nodes = append(nodes, n)
	}
	return newGraph("Dependencies", nodes)
}

// runGraph draws the steps of a workflow run. Each step links to its entry on the run's page, which is at runURL.
func runGraph(steps []types.RunStep, runURL string) *graph {
	var nodes []*graphNode
	for _, step := range steps {
		n := &graphNode{ID: step.ID, Name: step.ID, After: step.After, Status: runLabel(stepState(step)), Tone: stepClass(step)}
		if step.State != "" {
			n.URL = runURL + "#step-" + step.ID
		}
		if step.Total > 1 {
			n.Detail = fmt.Sprintf("%d of %d", step.Succeeded, step.Total)
		}
		nodes = append(nodes, n)
	}
	return newGraph("Steps", nodes)
}

// workflowGraph draws the steps of a workflow's current definition, with their states in a run. The run may have an
// older definition, or no steps if the workflow has not run yet.
func workflowGraph(definition []byte, run types.Run, runURL string) *graph {
	inRun := map[string]types.RunStep{}
	for _, step := range run.Steps {
		inRun[step.ID] = step
	}

	var steps []types.RunStep
	for _, defined := range gjson.GetBytes(definition, "steps").Array() {
		step := inRun[defined.Get("id").Str]
		step.ID = defined.Get("id").Str
		step.After = nil
		for _, id := range defined.Get("after").Array() {
			step.After = append(step.After, id.Str)
		}
		steps = append(steps, step)
	}
	return runGraph(steps, runURL)
}
