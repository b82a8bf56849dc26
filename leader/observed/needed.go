package observed

import (
	"maps"
	"slices"

	"stadion/core"
)

// NeededSpecs returns the obsolete apps and pods on which a remaining app, pod or group depends, directly or indirectly, each with
// one of its dependents. The specs in put take the place of those in the tree.
func NeededSpecs(tree core.Tree, put []core.RunSpec, obsolete []core.PathID) map[core.PathID]core.PathID {
	if len(obsolete) == 0 {
		return nil
	}

	// A dependency on a group needs the group's obsolete members only if it has no others.
	within := map[core.PathID][]core.PathID{}
	for _, id := range obsolete {
		for path := id; path != core.Root; path = path.Parent() {
			within[path] = append(within[path], id)
		}
	}

	needs := map[core.PathID][]core.PathID{}
	for g := range tree.GroupsBelow(core.Root) {
		needs[g.ID] = g.Dependencies
	}
	for _, spec := range append(slices.Collect(tree.SpecsBelow(core.Root)), put...) {
		id := spec.SpecID()
		needs[id] = spec.DependsOn()
		if target, isBound := core.TargetOf(spec); isBound {
			needs[id] = append(slices.Clone(needs[id]), target)
		}

		remains := !slices.Contains(within[id], id)
		for group := id.Parent(); remains && group != core.Root; group = group.Parent() {
			delete(within, group)
		}
	}

	for id, paths := range needs {
		needs[id] = nil
		for _, path := range paths {
			needs[id] = append(needs[id], within[path]...)
		}
	}
	return FindNeeded(needs, obsolete)
}

// FindNeeded returns the obsolete objects that a remaining one needs, directly or indirectly, each with one of its dependents. The
// argument needs holds the direct dependencies of all objects.
func FindNeeded[K ~string](needs map[K][]K, obsolete []K) map[K]K {
	isObsolete := map[K]bool{}
	for _, key := range obsolete {
		isObsolete[key] = true
	}

	neededBy := map[K]K{}
	remaining := slices.DeleteFunc(slices.Sorted(maps.Keys(needs)), func(key K) bool { return isObsolete[key] })
	for ; len(remaining) > 0; remaining = remaining[1:] {
		for _, key := range needs[remaining[0]] {
			if isObsolete[key] && neededBy[key] == "" {
				neededBy[key] = remaining[0]
				remaining = append(remaining, key)
			}
		}
	}
	return neededBy
}
