package deployments

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"stadion/core"
)

// overlay is the target tree, represented as a base tree with a change on top. Its size is proportional to the change
// and not to the tree. After Prepare returns, it is immutable and may be shared.
type overlay struct {
	base    core.Tree
	version core.Timestamp
	specs   map[core.PathID]core.RunSpec // changed specs; nil if removed
	groups  map[core.PathID]*core.Group  // changed groups; nil if removed

	specIDs, groupIDs []core.PathID // keys of the specs and groups maps, sorted by sortIDs
}

func newOverlay(base core.Tree, version core.Timestamp) *overlay {
	return &overlay{
		base:    base,
		version: version,
		specs:   make(map[core.PathID]core.RunSpec),
		groups:  make(map[core.PathID]*core.Group),
	}
}

// sortIDs sorts the changed IDs, so that iteration is deterministic. It must be called after each series of changes.
func (o *overlay) sortIDs() {
	o.specIDs = slices.Sorted(maps.Keys(o.specs))
	o.groupIDs = slices.Sorted(maps.Keys(o.groups))
}

// TreeVersion returns the version of the change.
func (o *overlay) TreeVersion() core.Timestamp { return o.version }

// Spec returns a spec from the change or, if it is unchanged, from the base.
func (o *overlay) Spec(id core.PathID) (core.RunSpec, bool) {
	if s, changed := o.specs[id]; changed {
		return s, s != nil
	}
	return o.base.Spec(id)
}

// Group returns a group from the change or, if it is unchanged, from the base.
func (o *overlay) Group(id core.PathID) (core.Group, bool) {
	g, changed := o.groups[id]
	switch {
	case !changed:
		return o.base.Group(id)
	case g == nil:
		return core.Group{}, false
	}
	return *g, true
}

// SpecsBelow merges the specs of the base with the changed specs, ordered by ID.
func (o *overlay) SpecsBelow(group core.PathID) iter.Seq[core.RunSpec] {
	return mergeSorted(o.base.SpecsBelow(group), core.RunSpec.SpecID, idsBelow(o.specIDs, group), o.Spec)
}

// GroupsBelow merges the groups of the base with the changed groups, ordered by ID.
func (o *overlay) GroupsBelow(group core.PathID) iter.Seq[core.Group] {
	idOf := func(g core.Group) core.PathID { return g.ID }
	return mergeSorted(o.base.GroupsBelow(group), idOf, idsBelow(o.groupIDs, group), o.Group)
}

// SpecAt returns a version that is either created by the change or already stored.
func (o *overlay) SpecAt(id core.PathID, version core.Timestamp) (core.RunSpec, bool) {
	if s := o.specs[id]; s != nil && s.SpecVersion() == version {
		return s, true
	}
	return o.base.SpecAt(id, version)
}

// RootAt returns the overlay itself for its own version, and delegates other versions to the base.
func (o *overlay) RootAt(version core.Timestamp) (core.Tree, bool) {
	if version == o.version {
		return o, true
	}
	return o.base.RootAt(version)
}

// Release returns nil, because Update.Releases holds the planned releases.
func (o *overlay) Release(core.PathID) *core.Release { return nil }

// idsBelow returns the subslice of the sorted ids that lie strictly below a group.
func idsBelow(ids []core.PathID, group core.PathID) []core.PathID {
	if group == core.Root {
		if len(ids) > 0 && ids[0] == core.Root {
			return ids[1:]
		}
		return ids
	}

	from, _ := slices.BinarySearch(ids, group+"/")
	to := from
	for to < len(ids) && ids[to].IsBelow(group) {
		to++
	}
	return ids[from:to]
}

// mergeSorted merges the base entries with the changed IDs and iterates over the result. Both inputs must be sorted by
// ID. A changed entry replaces the base entry with the same ID. The get function returns the value for a changed ID, or
// false if the entry was removed.
func mergeSorted[V any](base iter.Seq[V], idOf func(V) core.PathID, changed []core.PathID,
	get func(core.PathID) (V, bool)) iter.Seq[V] {
	var merged []V
	for v := range base {
		if _, isChanged := slices.BinarySearch(changed, idOf(v)); !isChanged {
			merged = append(merged, v)
		}
	}

	for _, id := range changed {
		if v, exists := get(id); exists {
			merged = append(merged, v)
		}
	}

	slices.SortFunc(merged, func(a, b V) int { return cmp.Compare(idOf(a), idOf(b)) })
	return slices.Values(merged)
}
