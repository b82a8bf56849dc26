package cli

import (
	"bufio"
	"cmp"
	"errors"
	"strings"
	"time"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client/logs"
)

const (
	maxMergedLogs    = 50  // the maximum number of tasks to read at once
	maxSearchedLogs  = 200 // the same for a search or a period, which also covers terminated tasks
	maxMergedBytes   = 256 << 20
	mergedLogTimeout = time.Minute // for the log of one task, unless all of it is read
)

// query returns the lines that the flags select.
func (r *logReader) query() logs.Query {
	q := logs.Query{
		Search: r.search, Since: r.sinceTime, Until: r.untilTime, Stream: r.stream,
		Tail: int(r.tail), ReadsAll: r.tail == allLines, MaxBytes: maxMergedBytes, Now: r.now,
	}

	// The default of --tail must not hide matches.
	if (q.IsFiltered() || r.feedsSearch()) && !r.command.Flags().Changed("tail") {
		q.Tail = 0
	}
	if !q.ReadsAll {
		q.Timeout = mergedLogTimeout
	}
	return q
}

// feedsSearch reports whether the log of a group goes to a pipe or a file. Its reader probably searches it, as in
// "stadion logs /shop | grep ID", so it covers the same tasks and lines as --grep does.
func (r *logReader) feedsSearch() bool {
	return r.isGroup && !r.out.IsTerminal() && !r.followLogs && !r.command.Flags().Changed("tail")
}

// printSelection prints or follows the merged log of an app, pod or group.
func (r *logReader) printSelection(s logs.Selection) error {
	r.isGroup = s.IsGroup
	s.Limit, s.Since = maxMergedLogs, r.sinceTime
	if (r.isFiltered() && !r.followLogs) || r.feedsSearch() {
		s.Limit, s.WithTerminated = maxSearchedLogs, true
	}

	sources, notes, err := logs.Find(r.ctx, r.api, s)
	if err != nil {
		return err
	}

	r.hasPrefixes = s.IsGroup || r.followLogs || len(sources) > 1
	switch {
	case r.followLogs:
		return r.follow(sources, notes, &s)
	case len(sources) > 0:
		return r.printMerged(sources, notes)
	case len(notes) > 0:
		r.printNotes(notes)
		return exitErrorf(exitFailed, "No log of %s can be read.", s.ID).withHint("Find out why: %s", r.commandf("why %s", s.ID))
	case r.sinceTime != 0:
		r.log.PrintLine("Nothing in %s has run in that period.", s.ID)
		r.printPeriod()
		return nil
	}
	return exitErrorf(exitFailed, "Nothing in %s has run yet.", s.ID).withHint("Find out why: %s", r.commandf("why %s", s.ID))
}

// printTask prints or follows the log of one task.
func (r *logReader) printTask(source *logs.Source) error {
	sources := []*logs.Source{source}
	switch {
	case r.isFiltered() && r.followLogs:
		return r.follow(sources, nil, nil)
	case r.followLogs: // A prompt or a progress bar must not wait for the end of its line.
		r.noteStartOfFollowing()
		return r.copyLog(source, r.tail)
	}
	return r.printMerged(sources, nil)
}

// printMerged prints the lines that the sources have written so far. The notes follow on stderr, where a pipe does not hide them.
func (r *logReader) printMerged(sources []*logs.Source, notes []logs.Note) error {
	if r.tail == noLines {
		return nil
	}

	// A whole stream of one task needs no merging, and may be a dump of any size.
	if len(sources) == 1 && r.stream != "" && r.tail == allLines && !r.isFiltered() {
		return r.copyLogs(sources, notes)
	}

	log, err := logs.Read(r.ctx, r.api, sources, r.query())
	if errors.Is(err, logs.ErrTooLarge) {
		return r.copyLogs(sources, append(notes, logs.Note{Text: "The logs are too large to merge, so they are not ordered by time."}))
	}
	if err != nil {
		return err
	}

	if err := r.printEntries(log.Entries); err != nil {
		return err
	}
	if len(sources) == 1 && log.Err != nil { // The error says the same as its note.
		r.printNotes(notes)
		return log.Err
	}

	switch {
	case r.isFiltered() && len(log.Entries) == 0 && r.search != "":
		r.log.PrintLine("No line matches %q.", r.search)
	case r.isFiltered() && len(log.Entries) == 0:
		r.log.PrintLine("The log has no lines in that period.")
	case !r.isFiltered() && !r.isGroup:
		for _, source := range firstN(log.Empty, maxLogs) {
			r.reportEmptyLog(source.Instance)
		}
	}

	if len(log.Entries) == 0 {
		r.printPeriod()
	}
	r.printNotes(append(log.Notes, notes...))
	return log.Err
}

// printPeriod says how --since and --until were understood, because a wrong day or zone looks like an empty log.
func (r *logReader) printPeriod() {
	var bounds []string
	if r.sinceTime != 0 {
		bounds = append(bounds, "begins at "+formatClock(r.sinceTime))
	}
	if r.untilTime != 0 {
		bounds = append(bounds, "ends at "+formatClock(r.untilTime))
	}
	if len(bounds) > 0 {
		r.log.PrintLine("The period %s.", strings.Join(bounds, " and "))
	}
}

// copyLogs prints one log after the other. It continues after an error, so that one unresponsive agent does not hide the other logs.
func (r *logReader) copyLogs(sources []*logs.Source, notes []logs.Note) (err error) {
	for _, source := range sources {
		err = cmp.Or(r.copyLog(source, r.tail), err)
	}
	r.printNotes(notes)
	return err
}

func (r *logReader) printEntries(entries []*logs.Entry) error {
	buffer := bufio.NewWriter(r.out.Writer)
	out := *r.out
	if !out.IsTerminal() { // A terminal gets each line at once.
		out.Writer = buffer
	}

	for n, e := range entries {
		// Only the last line of the output may lack its line break, as it does in the log.
		if err := r.printLines(&out, e.Source, e.Lines, n < len(entries)-1 || r.followLogs); err != nil {
			return err
		}
	}
	return buffer.Flush()
}

// printLines writes lines of a task, after the task's name if several tasks are shown.
func (r *logReader) printLines(out *terminal.Stream, source *logs.Source, lines []string, needsLineBreak bool) error {
	var text strings.Builder
	for _, line := range lines {
		if r.hasPrefixes {
			line = source.Name + " " + strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r") + "\n"
		}
		text.WriteString(line)
	}

	if needsLineBreak && !strings.HasSuffix(text.String(), "\n") {
		text.WriteString("\n")
	}
	return out.CopyUntrusted(strings.NewReader(text.String()))
}

// follow prints new lines until the user presses Ctrl-C. Without a selection, it also ends with its tasks.
func (r *logReader) follow(sources []*logs.Source, notes []logs.Note, selection *logs.Selection) error {
	if len(sources) > 0 {
		r.noteStartOfFollowing()
	}

	f := &logs.Follower{
		API: r.api, Query: r.query(), Selection: selection,
		Emit:   func(e *logs.Entry) error { return r.printLines(r.out, e.Source, e.Lines, true) },
		Notify: func(note logs.Note) { r.log.PrintLine("%s", note.Text) },
	}
	err := f.Follow(r.ctx, sources, notes)
	if r.ctx.Err() != nil {
		return &Error{Code: exitInterrupt}
	}
	return err
}

// noteStartOfFollowing says where followed logs begin. A stream that stays open does not show whether it has earlier lines.
func (r *logReader) noteStartOfFollowing() {
	switch q := r.query(); {
	case q.Tail > 0:
		r.log.PrintLine("Starting with at most the last %s of each stream.", format.Count(q.Tail, "line"))
	case q.Tail == 0 && !q.ReadsAll:
		r.log.PrintLine("Of a long log, only the end is searched. Search all of it with --tail all.")
	}
}

func (r *logReader) printNotes(notes []logs.Note) {
	for _, note := range notes {
		if r.changesAnswer(note.Kind) {
			r.log.PrintLine("%s", joinWords(note.Text, r.remedyFor(note.Kind)))
		}
	}
}

// changesAnswer reports whether a note is about lines that the user may expect. A user who asks for the last lines expects no others.
func (r *logReader) changesAnswer(kind logs.NoteKind) bool {
	wantsLastLines := r.command.Flags().Changed("tail") && r.tail != allLines && !r.isFiltered()
	switch kind {
	case logs.Shortened:
		return !wantsLastLines
	case logs.Terminated: // The reader of a pipe probably searches the log.
		return !wantsLastLines && (!r.out.IsTerminal() || r.tail == allLines)
	}
	return true
}

// remedyFor names the flags that add the lines which a note reports as missing.
func (r *logReader) remedyFor(kind logs.NoteKind) string {
	switch {
	case kind == logs.Shortened && r.isFiltered():
		return "Narrow the search or the period, or raise --tail."
	case kind == logs.Shortened:
		return "Search them with --grep TEXT, or print them with --since 1h or --tail all."
	case kind == logs.Unsearched:
		return "Search all of it with --tail all."
	case kind == logs.Terminated:
		return "--grep and --since include terminated tasks."
	case kind == logs.TooMany:
		return "Name an app, a job or a task to read the others."
	}
	return ""
}

// parseSince returns the time that a value of --since names. The value is a timestamp, or a duration that ends now.
func parseSince(value string, now core.Timestamp) (core.Timestamp, error) {
	since, err := logs.ParseTime(value, now, time.Local)
	if err != nil {
		return 0, exitErrorf(exitUsage, "--since %v.", err)
	}
	return since, nil
}

// parsePeriod sets the times that --since and --until name.
func (o *logOptions) parsePeriod(now core.Timestamp) (err error) {
	if o.sinceTime, err = parseSince(o.since, now); err != nil {
		return err
	}

	o.untilTime, err = logs.ParseEnd(o.until, o.sinceTime, now, time.Local)
	if errors.Is(err, logs.ErrInvertedPeriod) {
		return exitErrorf(exitUsage, "--until must name a later time than --since, which is %s.", formatClock(o.sinceTime))
	}
	if err != nil {
		return exitErrorf(exitUsage, "--until %v.", err)
	}

	if o.until != "" && o.followLogs {
		return exitErrorf(exitUsage, "--until and --follow cannot be used together.")
	}
	return nil
}

func (o *logOptions) isFiltered() bool { return o.search != "" || o.since != "" || o.until != "" }
