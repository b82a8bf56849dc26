package state

import (
	"cmp"
	"slices"

	"stadion/core"
)

// GroupDeletion is a running or finished deployment, restricted to the apps and pods below one group.
type GroupDeletion struct {
	Version core.Timestamp
	At      core.Timestamp
	By      core.Author
	Specs   []core.SpecChange
	Groups  []core.GroupChange // all changes of groups, including those outside the group

	isRollback bool
}

// DeletedGroup returns the deployment that deleted a group with its apps and pods. It returns false if the deployment is no longer
// in the history, or if anything else has happened in the group since, except for the restoration of apps and pods.
func (v *View) DeletedGroup(group core.PathID) (GroupDeletion, bool) {
	var all []GroupDeletion
	add := func(d GroupDeletion) {
		if d.Specs = changesBelow(d.Specs, group); len(d.Specs) > 0 {
			all = append(all, d)
		}
	}
	for d := range v.Deployments() {
		add(GroupDeletion{d.Version, d.StartedAt, d.By, d.Specs, d.Groups, d.Kind.RejectsCurrent()})
	}
	for d := range v.EndedDeployments() {
		add(GroupDeletion{d.Version, d.StartedAt, d.By, d.Specs, d.Groups, d.IsRollback})
	}
	slices.SortStableFunc(all, func(a, b GroupDeletion) int { return cmp.Compare(b.Version, a.Version) })

	for _, d := range all {
		onlyCreates := !slices.ContainsFunc(d.Specs, func(c core.SpecChange) bool { return c.From != 0 })
		if d.isRollback && onlyCreates {
			continue
		}

		// The list of groups may be truncated, but it begins with the outermost ones.
		removesGroup := slices.ContainsFunc(d.Groups, func(g core.GroupChange) bool { return g.To == nil && group.IsWithin(g.ID) })
		removesAll := !slices.ContainsFunc(d.Specs, func(c core.SpecChange) bool { return !c.HasRemoved() })
		return d, removesGroup && removesAll && !d.isRollback
	}
	return GroupDeletion{}, false
}

// changesBelow returns the part of a list of changes, which must be sorted by ID, that lies below a group.
func changesBelow(sorted []core.SpecChange, group core.PathID) []core.SpecChange {
	find := func(id string) int {
		n, _ := slices.BinarySearchFunc(sorted, id, func(c core.SpecChange, id string) int { return cmp.Compare(string(c.ID), id) })
		return n
	}
	prefix := groupPrefix(group)
	return sorted[find(prefix):find(prefix+"\xff")]
}
