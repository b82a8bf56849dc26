package changes

import (
	"maps"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/status"
)

// resume builds the change that undoes the latest suspension among the selected apps and pods. A member of a group that was
// already suspended before stays suspended, because 0 was its earlier count.
func (c *Builder) resume(tree core.Tree) (core.Change, error) {
	ids, err := c.ParseIDs(auth.Update)
	if err != nil {
		return core.Change{}, err
	}

	counts := c.findEarlierCounts(ids)
	restoreCount := func(tree core.Tree, spec core.RunSpec) (core.RunSpec, error) {
		if err := c.checkPrecondition(tree, spec.SpecID()); err != nil {
			return nil, err
		}
		// Another request may have scaled the spec since the snapshot was taken.
		if spec.InstanceCount() > 0 {
			return spec, nil
		}
		return c.withInstances(tree, spec, counts[spec.SpecID()])
	}
	ch, err := c.editEach(restoreCount)(tree)
	if err == nil && len(counts) == 0 {
		return ch, core.Errorf(core.Conflict, "There is no suspended app or pod with an earlier instance count. Scale to a number instead.")
	}
	return ch, err
}

func (c *Builder) findEarlierCounts(ids []core.PathID) map[core.PathID]int {
	counts := map[core.PathID]int{}
	for _, id := range ids {
		maps.Copy(counts, status.CountsBeforeSuspension(&c.Request.Snap.View, id))
	}
	return counts
}

// describeStillSuspended returns a sentence with the members of the selected groups that resume leaves suspended, or nil.
func (c *Builder) describeStillSuspended() []string {
	ids, err := c.ParseIDs(auth.Update)
	if err != nil {
		return nil // resume reports the error.
	}

	counts := c.findEarlierCounts(ids)
	var names []string
	for _, id := range ids {
		for spec := range c.Request.Snap.SpecsBelow(id) {
			if spec.InstanceCount() == 0 && counts[spec.SpecID()] == 0 && c.Request.MayView(spec.SpecID()) {
				names = append(names, string(spec.SpecID()))
			}
		}
	}

	if len(names) == 0 {
		return nil
	}
	return []string{"Keeps " + format.List(names, maxNamedMembers) + " suspended, because only the latest suspension is undone."}
}
