package deployments

import (
	"stadion/core"
)

// layers computes the dependency layers of specs. It visits only the specs and groups that are reachable through
// dependencies, and caches the results so that each is visited once.
type layers struct {
	tree   core.Tree
	layers map[core.PathID]int // layer of each spec; 0 while the spec is being visited
	groups map[core.PathID]int // highest layer of the apps below each group; 0 if it has none
}

func newLayers(t core.Tree) *layers {
	return &layers{tree: t, layers: make(map[core.PathID]int), groups: make(map[core.PathID]int)}
}

// layer returns the number of specs on the longest dependency path that starts at s, which is 1 for a spec without
// dependencies. It returns an Invalid error if it finds a cycle.
func (w *layers) layer(s core.RunSpec) (int, error) {
	id := s.SpecID()
	if n, seen := w.layers[id]; seen {
		if n == 0 {
			return 0, core.NotValid("/", cycleText)
		}
		return n, nil
	}
	if s.IsPod() {
		return 1, nil // pods have no dependencies
	}
	w.layers[id] = 0
	deepest := 0
	for _, dep := range s.DependsOn() {
		n, err := w.named(dep)
		if err != nil {
			return 0, err
		}
		deepest = max(deepest, n)
	}
	for g := id; g != core.Root; {
		g = g.Parent()
		group, _ := w.tree.Group(g)
		for _, dep := range group.Dependencies {
			n, err := w.group(dep)
			if err != nil {
				return 0, err
			}
			deepest = max(deepest, n)
		}
	}
	w.layers[id] = deepest + 1
	return deepest + 1, nil
}

// named returns the layer of one dependency of an app, which is either another app or a group. It returns 0 for pods
// and unknown IDs.
func (w *layers) named(id core.PathID) (int, error) {
	if s, ok := w.tree.Spec(id); ok {
		if s.IsPod() {
			return 0, nil
		}
		return w.layer(s)
	}
	return w.group(id)
}

// group returns the highest layer of the apps below a group, or 0 if the group is unknown or has no apps.
func (w *layers) group(id core.PathID) (int, error) {
	if n, seen := w.groups[id]; seen {
		return n, nil
	}
	if _, ok := w.tree.Group(id); !ok {
		return 0, nil
	}
	highest := 0
	for s := range w.tree.SpecsBelow(id) {
		if s.IsPod() {
			continue
		}
		n, err := w.layer(s)
		if err != nil {
			return 0, err
		}
		highest = max(highest, n)
	}
	w.groups[id] = highest
	return highest, nil
}

// cyclic reports whether the dependencies contain a cycle. A new cycle must pass through something that changed, so the
// search starts at the changed specs and at the apps below changed groups that have dependencies.
func (p *preparer) cyclic(w *layers) bool {
	for _, id := range p.tree.specIDs {
		if s := p.tree.specs[id]; s != nil {
			if _, err := w.layer(s); err != nil {
				return true
			}
		}
	}
	for _, id := range p.tree.groupIDs {
		g := p.tree.groups[id]
		if g == nil || len(g.Dependencies) == 0 {
			continue
		}
		if _, err := w.group(id); err != nil {
			return true
		}
	}
	return false
}
