package core

import (
	"iter"
	"slices"
	"strings"
)

// Scope is the part of the tree in which a user may create or update apps, pods and jobs. Everything that is stored in
// that part counts against the user's share of the state budget. The string is a space-separated list of disjoint
// paths.
type Scope string

// WholeTree is the scope of administrators, and of all users of a server without a permissions file.
const WholeTree Scope = ""

// NewScope returns the scope that covers the given paths and everything below them.
func NewScope(paths []PathID) Scope {
	var outermost []string
	for _, p := range paths {
		if p == Root {
			return WholeTree
		}
		if !slices.ContainsFunc(paths, p.IsBelow) {
			outermost = append(outermost, string(p))
		}
	}

	slices.Sort(outermost)
	return Scope(strings.Join(slices.Compact(outermost), " "))
}

// Paths iterates over the paths of the scope.
func (s Scope) Paths() iter.Seq[PathID] {
	return func(yield func(PathID) bool) {
		if s == WholeTree {
			yield(Root)
			return
		}
		for p := range strings.SplitSeq(string(s), " ") {
			if !yield(PathID(p)) {
				return
			}
		}
	}
}
