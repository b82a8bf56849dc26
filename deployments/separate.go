package deployments

import (
	"cmp"

	"stadion/core"
)

// MaxParts is the maximum number of deployments into which Separate divides a plan.
const MaxParts = 256

// Separate divides a deployment that has not started into deployments that can run, fail and be rolled back
// independently. Two changed specs stay together if one depends on the other in the target tree, whether directly,
// through a group, through a binding or through unchanged apps. So do the members of a cohort. If there are more than MaxParts
// independent sets of specs, some sets share a deployment. The results are copies of d, including its ID, ordered by their first
// spec. A deployment that removes specs is not divided.
func Separate(d *core.Deployment, target core.Tree) []*core.Deployment {
	sets := &dependentSets{
		tree:    target,
		changed: disjointSets{},
		reached: make(map[core.PathID]core.PathID),
	}
	for _, c := range d.Specs {
		if c.To == 0 {
			return []*core.Deployment{d}
		}
		sets.changed.join(c.ID, cmp.Or(c.Cohort, c.ID))
	}
	for _, c := range d.Specs {
		sets.visit(c.ID)
	}

	partOfSet := make(map[core.PathID]int) // counted from 1
	for _, c := range d.Specs {
		set := sets.changed.find(c.ID)
		partOfSet[set] = cmp.Or(partOfSet[set], 1+len(partOfSet)%MaxParts)
	}
	if len(partOfSet) < 2 {
		return []*core.Deployment{d}
	}

	parts := partition(d, min(len(partOfSet), MaxParts), func(id core.PathID) (int, bool) {
		number, isChanged := partOfSet[sets.changed.find(id)]
		return number - 1, isChanged
	})
	for _, part := range parts {
		part.Groups = changedAncestors(d.Groups, part.Specs)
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
	tree    core.Tree
	changed disjointSets
	// reached holds, for each visited spec or group, one of the changed specs that it is or depends on, or "" if there is
	// none. Every visit starts at a changed spec, so all of those specs belong to one set.
	reached map[core.PathID]core.PathID
}

// visit joins the changed specs that a spec or group is or depends on, and returns one of them, or "".
func (s *dependentSets) visit(id core.PathID) core.PathID {
	if member, isVisited := s.reached[id]; isVisited {
		return member
	}

	s.reached[id] = s.changed[id]
	for _, dependency := range dependenciesOf(s.tree, id) {
		member := s.visit(dependency)
		if member == "" {
			continue
		}

		if s.reached[id] == "" {
			s.reached[id] = member
		} else {
			s.changed.join(member, s.reached[id])
		}
	}
	return s.reached[id]
}

// disjointSets maps each member of a set to another member. The lowest ID is the root of its set, and maps to itself.
type disjointSets map[core.PathID]core.PathID

// find returns the root of the set that contains an ID, or "" if there is none.
func (s disjointSets) find(id core.PathID) core.PathID {
	if s[id] == "" {
		return ""
	}

	for s[id] != id {
		s[id] = s[s[id]]
		id = s[id]
	}
	return id
}

// join puts two IDs and the other members of their sets into one set.
func (s disjointSets) join(a, b core.PathID) {
	a, b = cmp.Or(s.find(a), a), cmp.Or(s.find(b), b)
	s[a], s[b] = min(a, b), min(a, b)
}
