package ui

import (
	"context"
	"fmt"
	"hash/crc32"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client/logs"
	"stadion/marathonapi/limits"
)

// The latest lines are read from the agents on every refresh, so they have lower limits than a search, which is not refreshed.
const (
	maxLiveTasks     = 30
	maxSearchedTasks = 100
	searchTimeout    = 15 * time.Second
	maxMergedBytes   = 32 << 20
)

// crashVisibility is the time for which the latest lines include those of a task that has failed.
const crashVisibility = 5 * time.Minute

// mergedLog is the template data for the log of an app, pod or group.
type mergedLog struct {
	Entries      []mergedEntry
	Notes        []template.HTML
	Problem      string // why the form cannot be used
	IsFiltered   bool
	HasTasks     bool
	Since, Until core.Timestamp // the period as it was understood
	MoreLines    string         // the value of the parameter "lines" that shows earlier lines; empty if it would show no more
}

// mergedEntry is a line of a mergedLog, together with its stack trace.
type mergedEntry struct {
	*logs.Entry
	Key   string // stays the same across refreshes
	Color int    // distinguishes the sources
	HTML  template.HTML
}

// URL returns the page of the task's own log, at this entry. The result of a search can lie far back, so that page looks for it.
func (e mergedEntry) URL(isFiltered bool) string {
	id, at := lineID(splitLines(e.Lines[0])[0]), ""
	if isFiltered {
		at = id
	}

	query := encodeQuery(url.Values{}, []string{"stream", e.Stream, "at", at})
	return escapePath("/ui/instances/"+e.Source.Task.ID+"/log") + query + "#" + id
}

// loadMergedLog reads the log of an app, pod or group, as the parameters of the page select it.
func (p *page) loadMergedLog(id core.PathID, isGroup bool) (*mergedLog, error) {
	q, err := p.logQuery()
	if err != nil {
		return &mergedLog{Problem: format.Sentence(err.Error()), IsFiltered: true}, nil
	}

	selection := logs.Selection{ID: id, IsGroup: isGroup, Limit: maxLiveTasks, Since: q.Since}
	selection.FailedSince = p.Cluster.Now.Add(-crashVisibility)
	if q.IsFiltered() {
		selection.Limit, selection.WithTerminated = maxSearchedTasks, true
	}

	ctx, cancel := context.WithTimeout(p.r.Context(), searchTimeout)
	defer cancel()
	sources, notes, err := logs.Find(ctx, p.api, selection)
	if err != nil {
		return nil, err
	}

	// The reads run in parallel, so the first one to finish would otherwise take back the page's turn.
	resume := limits.Pause(ctx)
	log, err := logs.Read(ctx, p.api, sources, q)
	resume()
	if err != nil {
		return nil, err
	}

	m := &mergedLog{IsFiltered: q.IsFiltered(), HasTasks: len(sources) > 0, Since: q.Since, Until: q.Until}
	isCut := m.addEntries(log.Entries, sources, &q)
	if isCut {
		notes = append(notes, logs.Note{Kind: logs.Shortened, Text: "Earlier lines are omitted, because the page would be too large."})
	}
	for _, note := range slices.Concat(log.Notes, notes) {
		if note.Kind == logs.Shortened && q.MaxLines < maxLogLines {
			m.MoreLines = strconv.Itoa(4 * q.MaxLines)
		}

		// Without a search, the page promises only the latest lines, and it has a link to earlier ones.
		isAboutEarlierLines := note.Kind == logs.Terminated || (note.Kind == logs.Shortened && m.MoreLines != "")
		if q.IsFiltered() || !isAboutEarlierLines {
			m.Notes = append(m.Notes, renderLogNote(note))
		}
	}

	// A silent canary would otherwise be invisible among the other instances.
	silent := slices.DeleteFunc(log.Empty, func(s *logs.Source) bool { return !s.Instance.IsCanary })
	if len(silent) > 0 && !q.IsFiltered() {
		m.Notes = append(m.Notes, renderLogNote(logs.Note{Text: "No lines from " + logs.ListSources(silent) + "."}))
	}
	return m, nil
}

// renderLogNote returns a note with its remedy. Its time is shown in the same zone as the times of the lines.
func renderLogNote(note logs.Note) template.HTML {
	html := template.HTMLEscapeString(strings.TrimSpace(note.Text + " " + logRemedies[note.Kind]))
	if note.Time != 0 {
		html = strings.Replace(html, format.Time(note.Time)+" UTC", string(exactTime(note.Time)), 1)
	}
	return template.HTML(html)
}

var logRemedies = map[logs.NoteKind]string{
	logs.Unsearched: `"stadion logs --tail all" searches whole logs.`,
	logs.TooMany:    "Open an app, a job or an instance to read the others.",
}

func (p *page) logQuery() (q logs.Query, err error) {
	lines, _ := strconv.Atoi(p.Query.Get("lines")) // An invalid number selects the default.
	lines = min(max(lines, defaultLogLines), maxLogLines)

	q = logs.Query{
		Search: strings.TrimSpace(p.Query.Get("find")), Stream: p.Query.Get("stream"), Tail: lines,
		MaxLines: lines, MaxBytes: maxMergedBytes, Timeout: agentTimeout, Now: func() core.Timestamp { return p.Cluster.Now },
	}

	// The script displays times in the browser's zone, and names it in the form. Without the script, the page displays UTC.
	zone, err := time.LoadLocation(p.Query.Get("zone"))
	if err != nil {
		zone = time.UTC
	}
	if q.Since, err = logs.ParseTime(p.Query.Get("since"), p.Cluster.Now, zone); err != nil {
		return q, fmt.Errorf("the start of the period %w", err)
	}
	if q.Until, err = logs.ParseEnd(p.Query.Get("until"), q.Since, p.Cluster.Now, zone); err != nil {
		return q, fmt.Errorf("the end of the period %w", err)
	}

	if q.IsFiltered() {
		q.Timeout = searchTimeout / 2
	}
	return q, nil
}

// addEntries renders the newest entries that fit into the page, and reports whether others are left.
func (m *mergedLog) addEntries(entries []*logs.Entry, sources []*logs.Source, q *logs.Query) (isCut bool) {
	const firstColor, colors = 2, 5 // The first color is red, which would suggest an error.
	budget := 2 * max(q.MaxLines, len(entries)) * bytesPerLine
	seen := map[uint32]int{}

	for _, e := range slices.Backward(entries) {
		if isCut = budget < 0; isCut {
			break
		}

		// Every entry of a search matches, so a mark is useful only within a stack trace.
		var lines []string
		for _, line := range splitLines(strings.Join(e.Lines, "")) {
			lines = append(lines, string(renderLogLine(line, q.Search, len(e.Lines) > 1)))
		}
		html := strings.Join(lines, "\n")
		budget -= len(html)

		hash := crc32.ChecksumIEEE([]byte(e.Source.Task.ID + html))
		seen[hash]++
		m.Entries = append(m.Entries, mergedEntry{
			Entry: e, Key: fmt.Sprintf("%x-%d", hash, seen[hash]), Color: firstColor + slices.Index(sources, e.Source)%colors,
			HTML: template.HTML(html),
		})
	}

	slices.Reverse(m.Entries)
	return isCut
}
