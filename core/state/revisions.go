package state

import (
	"iter"
	"maps"
	"slices"

	"stadion/core"
)

// Revision is the revision of everything that readers see of one spec: its definition, instances, health, readiness,
// counters, last failure and the deployment that holds it. It moves whenever any of that does and never comes back
// within a term, so an encoded spec may be kept for as long as its revision stays. Only snapshots know it; 0 stands for
// a spec that never was.
func (v *View) Revision(spec core.PathID) uint64 {
	n, _ := v.revisions.Get(spec)
	return n
}

// markChanged notes that something of a spec changed. It runs with every status update, so it only notes the spec; what
// it costs to give revisions is paid once per snapshot.
func (s *State) markChanged(spec core.PathID) { s.changed[spec] = struct{}{} }

// bumpRevisions gives all specs that changed since the last snapshot the next revision. A spec of which nothing is left
// is forgotten: revisions only grow, so it cannot meet its old one again.
func (s *State) bumpRevisions() {
	if len(s.changed) == 0 {
		return
	}
	s.revision++
	for _, spec := range slices.Sorted(maps.Keys(s.changed)) { // neighbours find the nodes of the tables in the cache
		_, exists := s.counts.Get(spec)
		if !exists {
			_, exists = s.specs.Get(spec)
		}
		if exists {
			s.revisions.Set(spec, s.revision)
		} else {
			s.revisions.Delete(spec)
		}
	}
	clear(s.changed)
}

// SpecRevisions is SpecsBelow with the revision of each, for little more than the walk itself.
func (v *View) SpecRevisions(group core.PathID) iter.Seq2[core.RunSpec, uint64] {
	return func(yield func(core.RunSpec, uint64) bool) {
		at := v.revisions.Iter()
		more := at.Seek(core.PathID(below(group)))
		for id, spec := range prefixed(&v.specs, below(group)) {
			for more && at.Key() < id {
				more = at.Next()
			}
			revision := uint64(0)
			if more && at.Key() == id {
				revision = at.Value()
			}
			if !yield(spec, revision) {
				return
			}
		}
	}
}
