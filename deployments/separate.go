package deployments

import (
	"cmp"

	"stadion/core"
)

// MaxParts is the maximum number of deployments into which Separate divides a plan.
const MaxParts = 256

// Separate divides a deployment that has not started into deployments that can run, fail and be rolled back
// independently. Two changed specs stay together if one depends on the other in the target tree, whether directly,
// through a group, through a binding or through unchanged apps. If there are more than MaxParts independent sets of specs,
// some sets share a deployment. The results are copies of d, including its ID, ordered by their first spec. A deployment
// that removes specs is not divided.
func Separate(d *core.Deployment, target core.Tree) []*core.Deployment {
	sets := &dependentSets{
		tree:    target,
		parent:  make(map[core.PathID]core.PathID),
		reached: make(map[core.PathID]core.PathID),
	}
	for _, c := range d.Specs {
		if c.To == 0 {
			return []*core.Deployment{d}
		}
		sets.parent[c.ID] = c.ID
	}
	for _, c := range d.Specs {
		sets.visit(c.ID)
	}

	partOfSet := make(map[core.PathID]int) // counted from 1
	for _, c := range d.Specs {
		set := sets.find(c.ID)
		partOfSet[set] = cmp.Or(partOfSet[set], 1+len(partOfSet)%MaxParts)
	}
	if len(partOfSet) < 2 {
		return []*core.Deployment{d}
	}

	parts := make([]*core.Deployment, min(len(partOfSet), MaxParts))
	for n := range parts {
		parts[n] = Restrict(d, func(id core.PathID) bool { return partOfSet[sets.find(id)] == n+1 })
		parts[n].Groups = changedAncestors(d.Groups, parts[n].Specs)
	}
	return parts
}

// changedAncestors returns the changes of the groups that contain one of the specs. A new group is therefore removed by
// the rollback that leaves it empty.
func changedAncestors(groups []core.GroupChange, specs []core.SpecChange) (changes []core.GroupChange) {
	isAncestor := make(map[core.PathID]bool)
	for _, c := range specs {
		for id := c.ID; id != core.Root; id = id.Parent() {
			isAncestor[id.Parent()] = true
		}
	}

	for _, g := range groups {
		if isAncestor[g.ID] {
			changes = append(changes, g)
		}
	}
	return changes
}

// dependentSets joins changed specs that depend on each other into disjoint sets.
type dependentSets struct {
	tree   core.Tree
	parent map[core.PathID]core.PathID // for each changed spec, another member of its set, or itself for the set's root
	// reached holds, for each visited spec or group, one of the changed specs that it is or depends on, or "" if there is
	// none. Every visit starts at a changed spec, so all of those specs belong to one set.
	reached map[core.PathID]core.PathID
}

// find returns the root of the set of a changed spec.
func (s *dependentSets) find(id core.PathID) core.PathID {
	for s.parent[id] != id {
		s.parent[id] = s.parent[s.parent[id]]
		id = s.parent[id]
	}
	return id
}

// visit joins the changed specs that a spec or group is or depends on, and returns one of them, or "".
func (s *dependentSets) visit(id core.PathID) core.PathID {
	if member, isVisited := s.reached[id]; isVisited {
		return member
	}

	s.reached[id] = s.parent[id]
	for _, dependency := range dependenciesOf(s.tree, id) {
		member := s.visit(dependency)
		if member == "" {
			continue
		}

		if s.reached[id] == "" {
			s.reached[id] = member
		} else {
			s.parent[s.find(member)] = s.find(s.reached[id])
		}
	}
	return s.reached[id]
}
