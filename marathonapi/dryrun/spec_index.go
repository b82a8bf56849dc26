package dryrun

import (
	"maps"
	"slices"
	"sync"

	"stadion/core"
	"stadion/core/state"
)

// SpecIndex finds the apps and pods whose current definitions have a key, such as a route. It holds the definitions of one view, and
// reads only the changed ones when it is used with another view. It is safe for concurrent use.
type SpecIndex struct {
	keysOf func(core.RunSpec) []string

	mu      sync.Mutex
	changes state.ChangeLog // of the view that the index matches
	byID    map[core.PathID]indexedSpec
	byKey   map[string]map[core.PathID]bool
}

type indexedSpec struct {
	spec core.RunSpec
	keys []string
}

// NewSpecIndex returns an empty index by the keys that keysOf returns.
func NewSpecIndex(keysOf func(core.RunSpec) []string) *SpecIndex {
	return &SpecIndex{keysOf: keysOf, byID: map[core.PathID]indexedSpec{}, byKey: map[string]map[core.PathID]bool{}}
}

// Find returns the sorted IDs of the apps and pods that have any of the keys in a view.
func (x *SpecIndex) Find(view *state.View, keys ...string) (ids []core.PathID) {
	x.mu.Lock()
	defer x.mu.Unlock()

	changed := view.ChangedSince(x.changes, maps.Keys(x.byID))
	x.changes = view.Changes()

	for _, id := range changed {
		if spec, _ := view.Spec(id); spec != x.byID[id].spec {
			x.replace(id, spec)
		}
	}

	for _, key := range keys {
		ids = slices.AppendSeq(ids, maps.Keys(x.byKey[key]))
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// replace sets the definition of an app or pod, or removes it if spec is nil.
func (x *SpecIndex) replace(id core.PathID, spec core.RunSpec) {
	for _, key := range x.byID[id].keys {
		delete(x.byKey[key], id)
		if len(x.byKey[key]) == 0 {
			delete(x.byKey, key)
		}
	}
	if spec == nil {
		delete(x.byID, id)
		return
	}

	x.byID[id] = indexedSpec{spec: spec, keys: x.keysOf(spec)}
	for _, key := range x.byID[id].keys {
		if x.byKey[key] == nil {
			x.byKey[key] = map[core.PathID]bool{}
		}
		x.byKey[key][id] = true
	}
}
