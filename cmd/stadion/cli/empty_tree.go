package cli

import (
	"iter"

	"stadion/core"
)

// emptyTree is a core.Tree that contains only the root group. Files are validated against it when no server is used.
type emptyTree struct{}

func (emptyTree) TreeVersion() core.Timestamp { return 0 }

func (emptyTree) Spec(core.PathID) (core.RunSpec, bool) { return nil, false }

func (emptyTree) Group(id core.PathID) (core.Group, bool) {
	if id != core.Root {
		return core.Group{}, false
	}
	return core.Group{ID: core.Root}, true
}

func (emptyTree) SpecsBelow(core.PathID) iter.Seq[core.RunSpec] {
	return func(func(core.RunSpec) bool) {}
}

func (emptyTree) GroupsBelow(core.PathID) iter.Seq[core.Group] { return func(func(core.Group) bool) {} }

func (emptyTree) SpecAt(core.PathID, core.Timestamp) (core.RunSpec, bool) { return nil, false }

func (emptyTree) RootAt(core.Timestamp) (core.Tree, bool) { return nil, false }

func (emptyTree) Release(core.PathID) *core.Release { return nil }
