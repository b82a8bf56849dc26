package status

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

const (
	// maxHistoryEvents is the maximum number of events in all pages of one history.
	maxHistoryEvents = 5000
	// maxGapSubjects is the number of apps, jobs or secrets that the description of a gap names.
	maxGapSubjects = 3
)

// timeline collects the newest events of a period, and the gaps in their records.
type timeline struct {
	since   core.Timestamp // events before it are ignored; it advances when there are too many events
	oldest  core.Timestamp // time of the oldest event that was offered, including those before since
	entries []timelineEntry
	isCut   bool
	gaps    []*gap
}

// timelineEntry is an event whose description is built only if it is on the requested page. Comparing definitions is slow.
type timelineEntry struct {
	at    core.Timestamp
	build func() types.HistoryEvent
}

// gap is one kind of event whose older records have been dropped, for all subjects or for some.
type gap struct {
	noun     string
	subjects []string
	before   core.Timestamp
}

// admits notes that an event has happened at the given time, and reports whether the event should be added.
func (t *timeline) admits(at core.Timestamp) bool {
	if at != 0 && (t.oldest == 0 || at < t.oldest) {
		t.oldest = at
	}
	return at >= t.since
}

// add adds an event unless it is too old. Of events with the same time, the first one is listed first.
func (t *timeline) add(at core.Timestamp, build func() types.HistoryEvent) {
	if !t.admits(at) {
		return
	}

	t.entries = append(t.entries, timelineEntry{at, build})
	if len(t.entries) == 2*maxHistoryEvents {
		t.sortAndCut()
	}
}

func (t *timeline) addEvent(e types.HistoryEvent) {
	t.add(e.At, func() types.HistoryEvent { return e })
}

// sortAndCut sorts the events, newest first, and keeps at most maxHistoryEvents.
func (t *timeline) sortAndCut() {
	slices.SortStableFunc(t.entries, func(a, b timelineEntry) int { return cmp.Compare(b.at, a.at) })
	if len(t.entries) > maxHistoryEvents {
		t.entries = t.entries[:maxHistoryEvents]
		t.since = t.entries[maxHistoryEvents-1].at + 1
		t.isCut = true
	}
}

// addGap notes that events of one kind may be missing before a time. The subject is empty if that applies to all subjects.
func (t *timeline) addGap(noun, subject string, before core.Timestamp) {
	if before < t.since {
		return
	}

	n := slices.IndexFunc(t.gaps, func(g *gap) bool { return g.noun == noun })
	if n < 0 {
		n = len(t.gaps)
		t.gaps = append(t.gaps, &gap{noun: noun})
	}

	g := t.gaps[n]
	g.before = max(g.before, before)
	if subject != "" {
		g.subjects = append(g.subjects, subject)
	}
}

// page returns the page of the history that the client has requested.
func (t *timeline) page(r *Reader) *types.History {
	t.sortAndCut()
	entries, page := paginate(r, t.entries)

	h := &types.History{Page: page, Events: []types.HistoryEvent{}, Oldest: t.oldest}
	for _, e := range entries {
		h.Events = append(h.Events, e.build())
	}

	if t.isCut {
		h.Oldest = t.entries[len(t.entries)-1].at
		h.IsCut = true
	}

	for _, g := range t.gaps {
		if g.before < t.since {
			continue
		}

		events := g.noun
		if len(g.subjects) > 0 {
			slices.Sort(g.subjects)
			events += " of " + format.List(slices.Compact(g.subjects), maxGapSubjects)
		}
		h.Gaps = append(h.Gaps, types.HistoryGap{Events: events, Before: g.before})
	}
	return h
}
