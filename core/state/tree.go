package state

import (
	"iter"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// oldTree is the tree at an earlier root version, represented as the current tree with all later changes undone.
type oldTree struct {
	current *View
	version core.Timestamp
	specs   map[core.PathID]core.Timestamp // earlier versions of changed specs; zero if the spec did not exist
	groups  map[core.PathID]*core.Group    // earlier values of changed groups; nil if the group did not exist
}

// VisibleVersion returns the version that clients see for a stored version of the tree. The two differ if the stored
// version amends an earlier version (see core.RootVersion.Amends).
func (v *View) VisibleVersion(version core.Timestamp) core.Timestamp {
	if r, ok := ordered.Get(&v.roots, ordered.KeyOf(version)); ok && r.Amends != 0 {
		return r.Amends
	}
	return version
}

// RootAt returns the tree at a stored root version, including the updates that amend that version. It is rebuilt by
// undoing every later update, newest first.
func (v *View) RootAt(version core.Timestamp) (core.Tree, bool) {
	if _, ok := ordered.Get(&v.roots, ordered.KeyOf(version)); !ok {
		return nil, false
	}
	return v.TreeAsOf(version), true
}

// TreeAsOf returns the tree as it was at a point in time. For a time before the oldest stored root version, it returns
// the tree from just before that version, with a zero TreeVersion.
func (v *View) TreeAsOf(time core.Timestamp) core.Tree {
	t := &oldTree{current: v, specs: map[core.PathID]core.Timestamp{}, groups: map[core.PathID]*core.Group{}}
	for _, r := range ordered.Backward(&v.roots) {
		at := r.Version
		if r.Amends != 0 && r.Amends <= time && at > time {
			at = r.Amends // the update counts as part of the version that it amends
		}
		if at <= time {
			t.version = at
			break
		}

		for _, c := range r.Specs {
			t.specs[c.ID] = c.From
		}
		for _, c := range r.Groups {
			t.groups[c.ID] = c.From
		}
	}
	return t
}

func (t *oldTree) TreeVersion() core.Timestamp { return t.version }

func (t *oldTree) Spec(id core.PathID) (core.RunSpec, bool) {
	if version, changed := t.specs[id]; changed {
		if version == 0 {
			return nil, false
		}
		return t.current.SpecAt(id, version)
	}
	return t.current.Spec(id)
}

func (t *oldTree) Group(id core.PathID) (core.Group, bool) {
	if g, changed := t.groups[id]; changed {
		if g == nil {
			return core.Group{}, id == core.Root
		}
		return *g, true
	}
	return t.current.Group(id)
}

func (t *oldTree) SpecsBelow(group core.PathID) iter.Seq[core.RunSpec] {
	ids := make(map[core.PathID]bool)
	for s := range t.current.SpecsBelow(group) {
		ids[s.SpecID()] = true
	}
	for id := range t.specs {
		if id.IsBelow(group) {
			ids[id] = true
		}
	}

	return func(yield func(core.RunSpec) bool) {
		for _, id := range sortedIDs(ids) {
			if s, ok := t.Spec(id); ok && !yield(s) {
				return
			}
		}
	}
}

func (t *oldTree) GroupsBelow(group core.PathID) iter.Seq[core.Group] {
	ids := make(map[core.PathID]bool)
	for g := range t.current.GroupsBelow(group) {
		ids[g.ID] = true
	}
	for id := range t.groups {
		if id.IsBelow(group) {
			ids[id] = true
		}
	}

	return func(yield func(core.Group) bool) {
		for _, id := range sortedIDs(ids) {
			if g, ok := t.Group(id); ok && !yield(g) {
				return
			}
		}
	}
}

func (t *oldTree) SpecAt(id core.PathID, version core.Timestamp) (core.RunSpec, bool) {
	return t.current.SpecAt(id, version)
}

func (t *oldTree) RootAt(version core.Timestamp) (core.Tree, bool) { return t.current.RootAt(version) }

func (t *oldTree) Release(core.PathID) *core.Release { return nil }

func sortedIDs(ids map[core.PathID]bool) []core.PathID {
	return slices.Sorted(maps.Keys(ids))
}
