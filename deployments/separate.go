package deployments

import "stadion/core"

// MaxParts is the maximum number of deployments into which Separate divides a plan.
const MaxParts = 256

// Separate divides a deployment that has not started into deployments that can run, fail and be rolled back
// independently. Two changed specs stay together if one depends on the other in the target tree, whether directly,
// through a group, through a binding or through unchanged apps. If there are more than MaxParts independent sets of specs,
// some sets share a deployment. The results are copies of d, including its ID, ordered by their first spec. A deployment
// that removes specs is not divided.
func Separate(d *core.Deployment, target core.Tree) []*core.Deployment {
	sets := &dependentSets{tree: target, parent: make(map[core.PathID]core.PathID), reached: make(map[core.PathID]core.PathID)}
	for _, c := range d.Specs {
		if c.To == 0 {
			return []*core.Deployment{d}
		}
		sets.parent[c.ID] = c.ID
	}
	for _, c := range d.Specs {
		sets.visit(c.ID)
	}
	var parts []*core.Deployment
	partOfSet := make(map[core.PathID]*core.Deployment)
	for _, c := range d.Specs {
		set := sets.find(c.ID)
		if partOfSet[set] == nil {
			if len(parts) < MaxParts {
				parts = append(parts, emptyCopy(d))
			}
			part := parts[len(partOfSet)%MaxParts]
			partOfSet[set] = part
		}
		partOfSet[set].Specs = append(partOfSet[set].Specs, c)
	}
	if len(parts) < 2 {
		return []*core.Deployment{d}
	}
	for _, step := range d.Steps {
		actions := make(map[*core.Deployment][]core.Action)
		for _, a := range step.Actions {
			part := partOfSet[sets.find(a.Spec)]
			actions[part] = append(actions[part], a)
		}
		for part, list := range actions {
			part.Steps = append(part.Steps, core.Step{Actions: list})
		}
	}
	for _, part := range parts {
		part.Groups = changedAncestors(d.Groups, part.Specs)
	}
	return parts
}

func emptyCopy(d *core.Deployment) *core.Deployment {
	part := *d
	part.Steps = nil
	part.Specs = nil
	return &part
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
		switch member := s.visit(dependency); {
		case member == "":
		case s.reached[id] == "":
			s.reached[id] = member
		default:
			s.parent[s.find(member)] = s.find(s.reached[id])
		}
	}
	return s.reached[id]
}
