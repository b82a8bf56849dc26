package logs

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
)

const (
	maxNamedSources = 3 // in one note
	maxFailureNotes = 5
	// firstLineDelay is the time after the start of a task within which its first line shows that its log is complete.
	firstLineDelay = 2 * time.Second
)

// NoteKind classifies a Note, so that each interface can add its own remedy.
type NoteKind int

// The kinds of notes.
const (
	Unordered  NoteKind = iota // the order or the period is uncertain
	Unread                     // a log could not be read
	Shortened                  // earlier lines exceed the requested number or size
	Truncated                  // the end of a line or stack trace exceeds the memory limit
	Unsearched                 // only the end of a log was examined
	Terminated                 // the logs of terminated tasks were not selected
	TooMany                    // more tasks exist than can be read at once
)

// Note says in which way a merged log is incomplete or out of order.
type Note struct {
	Kind NoteKind
	Text string // full sentences
	// Time is the time that Text states in UTC, or zero. The web UI converts it to the browser's zone.
	Time core.Timestamp
}

func notef(kind NoteKind, text string, args ...any) Note {
	return Note{Kind: kind, Text: fmt.Sprintf(text, args...)}
}

// listNames returns the first names of a list, and the number of the others.
func listNames(names []string) string {
	if len(names) <= maxNamedSources {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedSources], ", "), len(names)-maxNamedSources)
}

// ListSources returns the names of the first sources, and the number of the others.
func ListSources(sources []*Source) string {
	var names []string
	for _, s := range sources {
		names = append(names, s.Name)
	}
	if names = slices.Compact(names); len(names) <= maxNamedSources {
		return listNames(names)
	}

	// In a group, the tasks of one app must not keep the other apps from being named.
	var owners []string
	counts := map[string]int{}
	for _, name := range names {
		owner, _, _ := strings.Cut(name, " ")
		if !strings.HasPrefix(owner, "/") {
			return listNames(names)
		}
		if counts[owner]++; counts[owner] == 1 {
			owners = append(owners, owner)
		}
	}

	for n, owner := range owners {
		owners[n] = format.Count(counts[owner], "task") + " of " + owner
	}
	return listNames(owners)
}

// nameSources lists the tasks of the streams that satisfy a condition. It returns "" if there are none.
func nameSources(streams []*stream, isAffected func(*stream) bool) string {
	var sources []*Source
	for _, s := range streams {
		if isAffected(s) {
			sources = append(sources, s.source)
		}
	}
	return ListSources(sources)
}

// describeFailures returns a note for each reason why logs could not be read.
func describeFailures(sources []*Source, results []sourceLog) (notes []Note) {
	var reasons []string
	names := map[string][]string{}
	for n, result := range results {
		if result.err == nil {
			continue
		}

		reason := format.Sentence(result.err.Error())
		if names[reason] == nil && len(reasons) >= maxFailureNotes {
			reason = "The reasons differ."
		}
		if names[reason] == nil {
			reasons = append(reasons, reason)
		}
		names[reason] = append(names[reason], sources[n].Name)
	}

	for _, reason := range reasons {
		notes = append(notes, notef(Unread, "Cannot read the log of %s. %s", listNames(names[reason]), reason))
	}
	return notes
}

// describeCuts returns the notes about lines that are missing or truncated.
func describeCuts(streams []*stream, q *Query) (notes []Note) {
	// A busy stream is cut at a later time than a quiet one, so the merged log has gaps before the latest cut.
	var completeFrom time.Time
	isKnown := true
	isShortened := func(s *stream) bool { return s.isShortened || (s.isPartlyRead && !q.IsFiltered()) }
	for _, s := range streams {
		if !isShortened(s) || len(s.entries) == 0 {
			continue
		}
		isKnown = isKnown && s.hasTimes()
		if s.entries[0].order.After(completeFrom) {
			completeFrom = s.entries[0].order
		}
	}

	if names := nameSources(streams, isShortened); names != "" {
		note := notef(Shortened, "Earlier lines of %s are omitted.", names)
		if isKnown && !completeFrom.IsZero() {
			at := core.NewTimestamp(completeFrom)
			note = Note{Kind: Shortened, Text: fmt.Sprintf("Some lines of %s before %s UTC are omitted.", names, format.Time(at)), Time: at}
		}
		notes = append(notes, note)
	}

	if names := nameSources(streams, func(s *stream) bool { return s.isTruncated }); names != "" {
		notes = append(notes, notef(Truncated, "A line or stack trace of %s is too long, so its end is omitted.", names))
	}

	isUnsearched := func(s *stream) bool {
		coversPeriod := q.isBeforePeriod(stamp{Time: s.first})
		return s.isPartlyRead && q.IsFiltered() && !coversPeriod
	}
	if names := nameSources(streams, isUnsearched); names != "" {
		notes = append(notes, notef(Unsearched, "The log of %s is long, so only its end was searched.", names))
	}
	return append(notes, describeRotations(streams, q)...)
}

// describeRotations returns the notes about streams whose beginning may be lost.
func describeRotations(streams []*stream, q *Query) (notes []Note) {
	add := func(text string, isAffected func(*stream) bool) {
		var affected []*Source
		var reach time.Time // all affected streams have been read back to this time
		isKnown := true
		for _, s := range streams {
			if !isAffected(s) || s.isPartlyRead || q.isBeforePeriod(stamp{Time: s.first}) {
				continue
			}
			affected = append(affected, s.source)
			isKnown = isKnown && s.hasTimes()
			if s.first.After(reach) {
				reach = s.first
			}
		}
		if len(affected) == 0 {
			return
		}

		note := notef(Unread, text, ListSources(affected), "earlier lines")
		if isKnown {
			note.Time = core.NewTimestamp(reach)
			note.Text = fmt.Sprintf(text, ListSources(affected), "lines before "+format.Time(note.Time)+" UTC")
		}
		notes = append(notes, note)
	}

	add("The log of %s has been rotated, and compressed or deleted files cannot be read, so %s may be missing.",
		func(s *stream) bool { return s.isRotated })

	// Kubernetes does not say whether it has rotated a log.
	add("Kubernetes serves only the newest file of the log of %s. If it has rotated that log, %s were not searched.", func(s *stream) bool {
		startsWithTask := s.hasTimes() && s.source.Started != 0 && s.first.Before(s.source.Started.Time().Add(firstLineDelay))
		return s.hasEngineTime && q.IsFiltered() && !startsWithTask
	})
	return notes
}

// describeOrder returns the notes about lines whose position or period is uncertain.
func describeOrder(streams []*stream, entries []*Entry, q *Query) (notes []Note) {
	withLines := slices.DeleteFunc(slices.Clone(streams), func(s *stream) bool { return s.lines == 0 })

	// The two streams of one task are not expected to be in order, unless a search follows a request through them.
	hasSeveralTasks := slices.ContainsFunc(withLines, func(s *stream) bool { return s.source != withLines[0].source })
	isMerged := hasSeveralTasks || (len(withLines) > 1 && q.IsFiltered())
	if !isMerged && !q.hasPeriod() {
		return nil
	}

	consequence := "may be out of order"
	if q.hasPeriod() {
		consequence += " or outside the period"
	}

	hasUntimedEntry := func(s *stream) bool {
		return slices.ContainsFunc(s.entries, func(e *Entry) bool { return e.stamp.IsZero() || s.mayLeavePeriod(e) })
	}
	if names := nameSources(withLines, hasUntimedEntry); names != "" {
		notes = append(notes, notef(Unordered, "Lines of %s have no timestamps, so they %s.", names, consequence))
	}

	// A wrong zone can move all lines of a stream out of the period, so streams without selected lines count too.
	if !q.hasPeriod() {
		streams = withLines
	}
	if names := nameSources(streams, func(s *stream) bool { return s.isTimeDoubted }); names != "" {
		notes = append(notes, notef(Unordered, "Timestamps of %s lie outside the life of the task, so its lines %s. "+
			"Check its time zone and clock.", names, consequence))
	}
	if names := nameAssumedZones(streams, q); names != "" {
		notes = append(notes, notef(Unordered, "Timestamps of %s have no time zone and are read as UTC.", names))
	}

	if q.IsFiltered() && hasTies(entries) {
		notes = append(notes, notef(Unordered, "Some timestamps have only whole seconds, so lines within a second may be out of order."))
	}
	return notes
}

// nameAssumedZones lists the tasks whose missing time zone can change the result. Streams that all lack it keep their order.
func nameAssumedZones(streams []*stream, q *Query) string {
	hasKnownZone := slices.ContainsFunc(streams, func(s *stream) bool { return s.hasTimes() && !s.isZoneAssumed })
	if !hasKnownZone && !q.hasPeriod() {
		return ""
	}
	return nameSources(streams, func(s *stream) bool { return s.isZoneAssumed && !s.isTimeDoubted })
}

// hasTies reports whether the timestamps of neighboring entries from different streams are too coarse to order them.
func hasTies(entries []*Entry) bool {
	for n := 1; n < len(entries); n++ {
		a, b := entries[n-1], entries[n]
		isSameStream := a.Source == b.Source && a.Stream == b.Stream
		isCoarse := a.stamp.isCoarse || b.stamp.isCoarse
		if !isSameStream && isCoarse && a.stamp.Unix() == b.stamp.Unix() {
			return true
		}
	}
	return false
}
