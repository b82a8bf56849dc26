package ui

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// Nodes never overlap or leave the drawing, even if the input has cycles and unknown IDs. Without cycles, every edge is
// drawn and leads from left to right.
func TestGraphLayout(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		count := rapid.IntRange(1, 40).Draw(t, "count")
		allowCycles := rapid.Bool().Draw(t, "allowCycles")
		var nodes []*graphNode
		var edges [][2]int
		for n := range count {
			node := &graphNode{ID: fmt.Sprint(n)}
			for _, before := range rapid.SliceOfN(rapid.IntRange(0, count), 0, 4).Draw(t, "after") {
				if allowCycles || before > n && before < count {
					node.After = append(node.After, fmt.Sprint(before))
					edges = append(edges, [2]int{before, n})
				}
			}
			nodes = append(nodes, node)
		}
		g := newGraph("", nodes)
		for n, a := range nodes {
			if a.X+g.NodeWidth > g.Width || a.Y < 0 || a.Y+nodeHeight > g.Height {
				t.Fatalf("node %+v is outside of %d by %d", a, g.Width, g.Height)
			}
			for _, b := range nodes[:n] {
				if a.X == b.X && max(a.Y-b.Y, b.Y-a.Y) < nodeHeight {
					t.Fatalf("nodes %+v and %+v overlap", a, b)
				}
			}
		}
		if allowCycles {
			return
		}
		for _, e := range edges {
			if nodes[e[0]].X >= nodes[e[1]].X || len(g.Edges) != len(edges) {
				t.Fatalf("edge %v leads backward, or only %d of %d edges are drawn", e, len(g.Edges), len(edges))
			}
		}
	})
}

func TestOversizedGraphIsNotDrawn(t *testing.T) {
	var nodes []*graphNode
	for n := range maxGraphNodes + 1 {
		nodes = append(nodes, &graphNode{ID: fmt.Sprint(n)})
	}
	if newGraph("", nodes) != nil || newGraph("", []*graphNode{{After: make([]string, maxGraphEdges+1)}}) != nil {
		t.Error("a graph over the limits was drawn")
	}
}
