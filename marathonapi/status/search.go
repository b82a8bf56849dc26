package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
)

// Limits on a search.
const (
	maxSearchTerms       = 20
	maxSimilar           = 5
	maxSimilarNameLength = 64 // longest name for which similar names are suggested
)

// statusFilters maps the values of the "is:" filter to statuses. It includes the terms of Marathon's UI.
var statusFilters = func() map[string]core.Status {
	filters := map[string]core.Status{"delayed": core.StatusFailing, "healthy": core.StatusRunning}
	for _, s := range core.Statuses {
		filters[strings.ToLower(string(s))] = s
	}
	return filters
}()

// searchQuery is a parsed search query. A spec must match all words and all filters. If statuses is not empty, the spec
// must also have one of those statuses.
type searchQuery struct {
	words    []string
	filters  [][2]string
	statuses []core.Status
}

func parseSearch(text string) (q searchQuery, err error) {
	terms := strings.Fields(strings.ToLower(text))
	if len(terms) > maxSearchTerms {
		return q, badRequest(fmt.Sprintf("A search can have at most %d terms.", maxSearchTerms))
	}

	for _, word := range terms {
		key, value, isFilter := strings.Cut(word, ":")
		if !isFilter { // Also accept NAME=value, which is how the editor shows labels.
			key, value, isFilter = strings.Cut(word, "=")
		}

		status, known := statusFilters[value]
		switch {
		case !isFilter:
			q.words = append(q.words, word)
		case key == "is" && known:
			q.statuses = append(q.statuses, status)
		default:
			q.filters = append(q.filters, [2]string{key, value})
		}
	}
	return q, nil
}

// matchRank reports whether a spec matches the search, ignoring its status. A lower rank is a better match.
func (r *Reader) matchRank(q searchQuery, spec core.RunSpec) (rank int, ok bool) {
	id := spec.SpecID()
	for _, word := range q.words {
		switch {
		case id.Name() == word, string(id) == word:
			// An exact match adds nothing to the rank.
		case strings.HasPrefix(id.Name(), word):
			rank++
		case strings.Contains(string(id), word):
			rank += 2
		default:
			return 0, false
		}
	}
	return rank, !slices.ContainsFunc(q.filters, func(p [2]string) bool { return !r.matchesFilter(spec, p[0], p[1]) })
}

func (r *Reader) matchesFilter(spec core.RunSpec, key, value string) bool {
	contains := func(text string) bool { return strings.Contains(strings.ToLower(text), value) }
	switch key {
	case "is":
		if value == "resident" {
			return spec.IsResident()
		}
		return value == string(kindOf(spec))
	case "image":
		return slices.ContainsFunc(core.Images(spec), contains)
	case "by":
		return contains(spec.SpecVersionInfo().By.Name())
	case "host":
		for i := range r.View.InstancesOf(spec.SpecID()) {
			if i.Agent != nil && i.IsLaunched() && contains(i.Agent.Host) {
				return true
			}
		}
		return false
	}

	for name, text := range spec.SpecLabels() {
		if strings.EqualFold(name, key) && (value == "" || strings.EqualFold(text, value)) {
			return true
		}
	}
	return false
}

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
