package admission

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// ReadSet wraps a tree and records every read, for optimistic concurrency control. A change that was computed from the
// tree remains valid on any later tree in which the recorded reads return the same results. The scheduler loop
// therefore does not have to decode the request again if an unrelated change was committed in the meantime.
type ReadSet struct {
	Tree  core.Tree
	reads map[treeRead]struct{}
	// checks holds the checks that have passed on the whole state. Repeating them is cheaper than computing the change again.
	checks []func(*state.View) error
}

// treeRead identifies one read from a tree.
type treeRead struct {
	kind readKind
	id   core.PathID
}

type readKind int8

const (
	readSpec readKind = iota
	readGroup
	readSpecsBelow
	readGroupsBelow
	readHistory // a read of the tree version or of an old version; any change may invalidate it
)

// NewReadSet returns a tree that records its reads from the given one.
func NewReadSet(tree core.Tree) *ReadSet { return &ReadSet{Tree: tree, reads: map[treeRead]struct{}{}} }

// IsValidOn reports whether all recorded reads return the same results on a later tree, and all checks still pass.
func (s *ReadSet) IsValidOn(later core.Tree) bool {
	for r := range s.reads {
		if r.kind == readHistory || !slices.Equal(r.result(s.Tree), r.result(later)) {
			return false
		}
	}
	return !slices.ContainsFunc(s.checks, func(check func(*state.View) error) bool { return check(viewOf(later)) != nil })
}

// checkWholeState runs a check on the state behind a tree that an admissionCheck receives. The check is repeated in the scheduler
// loop after any concurrent change of the tree, so two requests cannot both take a free name.
func checkWholeState(tree core.Tree, check func(*state.View) error) error {
	if reads, isReadSet := tree.(*ReadSet); isReadSet {
		reads.checks = append(reads.checks, check)
	}
	return check(viewOf(tree))
}

// viewOf returns the state behind a tree. Reads from the result are not recorded.
func viewOf(tree core.Tree) *state.View {
	switch tree := tree.(type) {
	case *ReadSet:
		return viewOf(tree.Tree)
	case *state.Snapshot:
		return &tree.View
	}
	return tree.(*state.View)
}

// revision identifies one version of a spec or group. Comparing revisions is enough to detect changed content, because
// every change creates a new version.
type revision struct {
	id      core.PathID
	version core.Timestamp
}

func (r treeRead) result(tree core.Tree) (found []revision) {
	switch r.kind {
	case readSpec:
		if s, ok := tree.Spec(r.id); ok {
			found = append(found, revision{r.id, s.SpecVersion()})
		}
	case readGroup:
		if g, ok := tree.Group(r.id); ok {
			found = append(found, revision{r.id, g.Version})
		}
	case readSpecsBelow:
		for s := range tree.SpecsBelow(r.id) {
			found = append(found, revision{s.SpecID(), s.SpecVersion()})
		}
	case readGroupsBelow:
		for g := range tree.GroupsBelow(r.id) {
			found = append(found, revision{g.ID, g.Version})
		}
	}
	return found
}

// record records a read and returns the underlying tree.
func (s *ReadSet) record(kind readKind, id core.PathID) core.Tree {
	s.reads[treeRead{kind, id}] = struct{}{}
	return s.Tree
}

// Spec implements core.Tree.
func (s *ReadSet) Spec(id core.PathID) (core.RunSpec, bool) { return s.record(readSpec, id).Spec(id) }

// Group implements core.Tree.
func (s *ReadSet) Group(id core.PathID) (core.Group, bool) { return s.record(readGroup, id).Group(id) }

// SpecsBelow implements core.Tree.
func (s *ReadSet) SpecsBelow(group core.PathID) iter.Seq[core.RunSpec] {
	return s.record(readSpecsBelow, group).SpecsBelow(group)
}

// GroupsBelow implements core.Tree.
func (s *ReadSet) GroupsBelow(group core.PathID) iter.Seq[core.Group] {
	return s.record(readGroupsBelow, group).GroupsBelow(group)
}

// TreeVersion implements core.Tree.
func (s *ReadSet) TreeVersion() core.Timestamp { return s.record(readHistory, "").TreeVersion() }

// SpecAt implements core.Tree.
func (s *ReadSet) SpecAt(id core.PathID, version core.Timestamp) (core.RunSpec, bool) {
	return s.record(readHistory, "").SpecAt(id, version)
}

// RootAt implements core.Tree.
func (s *ReadSet) RootAt(version core.Timestamp) (core.Tree, bool) {
	return s.record(readHistory, "").RootAt(version)
}

// Release implements core.Tree.
func (s *ReadSet) Release(id core.PathID) *core.Release { return s.record(readSpec, id).Release(id) }
