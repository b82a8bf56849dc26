package state

import (
	"iter"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// Revision returns a number that increases whenever anything visible about a spec changes: its definition, instances,
// health, readiness, counters, last failure or deployment. A value is never reused within a term, so an encoded spec
// may be cached while its revision stays the same. Revisions are up to date only in snapshots. The result is 0 for an
// unknown spec.
func (v *View) Revision(spec core.PathID) uint64 {
	n, _ := ordered.Get(&v.revisions, spec)
	return n
}

// markChanged records that a spec needs a new revision. It must be cheap because it runs for every status update, so it
// only marks the spec. bumpRevisions assigns the revisions once per snapshot.
func (s *State) markChanged(spec core.PathID) { s.changed[spec] = struct{}{} }

// bumpRevisions assigns the next revision to all specs that have changed since the last snapshot. It deletes the
// revision of a spec that has neither a definition nor instances. If that spec is created again, it gets a higher
// revision, so no cached value is reused.
func (s *State) bumpRevisions() {
	if len(s.changed) == 0 {
		return
	}

	s.revision++
	for _, spec := range slices.Sorted(maps.Keys(s.changed)) { // sorting improves cache locality
		_, exists := ordered.Get(&s.counts, spec)
		if !exists {
			_, exists = ordered.Get(&s.specs, spec)
		}
		if exists {
			ordered.Put(&s.revisions, spec, s.revision)
		} else {
			ordered.Delete(&s.revisions, spec)
		}
	}
	clear(s.changed)
}

// SpecRevisions is like SpecsBelow, but also yields each spec's revision. It is faster than calling Revision for each
// spec.
func (v *View) SpecRevisions(group core.PathID) iter.Seq2[core.RunSpec, uint64] {
	return func(yield func(core.RunSpec, uint64) bool) {
		revisionOf := ordered.NewCursor(&v.revisions, core.PathID(groupPrefix(group)))
		for id, spec := range entriesWithPrefix(&v.specs, groupPrefix(group)) {
			if !yield(spec, revisionOf(id)) {
				return
			}
		}
	}
}
