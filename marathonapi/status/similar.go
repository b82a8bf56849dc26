package status

import (
	"cmp"
	"slices"

	"stadion/core"
)

// Limits on the suggestions for a name that matches nothing.
const (
	maxSimilar           = 5
	maxSimilarNameLength = 64 // longest name for which similar names are suggested
)

// similarIDs returns the IDs whose last segment is within a small edit distance of name, closest first.
func (r *Reader) similarIDs(name string) []core.PathID {
	if len(name) > maxSimilarNameLength {
		return nil
	}

	var ids []core.PathID
	edits := map[core.PathID]int{}
	maxEdits := min(2, len(name)/2)
	consider := func(id core.PathID) {
		other := id.Name()
		lengthDifference := max(len(other)-len(name), len(name)-len(other))
		if lengthDifference > maxEdits {
			return
		}
		if n := core.EditDistance(name, other); n <= maxEdits {
			ids = append(ids, id)
			edits[id] = n
		}
	}

	for _, spec := range r.specsBelow(core.Root) {
		consider(spec.SpecID())
	}
	for g := range r.View.GroupsBelow(core.Root) {
		if r.CanViewBelow(g.ID) {
			consider(g.ID)
		}
	}

	slices.SortFunc(ids, func(a, b core.PathID) int { return cmp.Or(edits[a]-edits[b], cmp.Compare(a, b)) })
	return ids[:min(len(ids), maxSimilar)]
}
