package logs

import (
	"bufio"
	"bytes"
	"cmp"
	"io"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/lazyregexp"
)

const (
	maxLineBytes  = 16 << 20 // longer lines are split to limit memory use
	maxEntryBytes = 1 << 20  // a longer stack trace continues in a new entry
	minEntryBytes = 4 << 10  // the least that a memory limit leaves of an entry
	lineOverhead  = 160      // bytes of memory that a line needs in addition to its text
	// clockTolerance is the time by which a line may lie outside the life of its task before its timestamp is doubted.
	clockTolerance = 10 * time.Minute
)

// Entry is a line together with the lines that continue it, such as a stack trace.
type Entry struct {
	Source *Source
	Stream string   // stdout or stderr; empty on Kubernetes, which keeps one log
	Lines  []string // with their line breaks; the last line of a log may have none

	stamp   stamp
	end     stamp     // the latest time at which the last line can have been written; zero while nothing limits that time
	order   time.Time // the position in the merged log; it never decreases within a stream
	arrival time.Time // when Follow received the first line
	size    int       // bytes of memory
	isMatch bool
}

// Time returns the time at which the entry was written, or zero if the time is unknown.
func (e *Entry) Time() core.Timestamp {
	if e.stamp.IsZero() {
		return 0
	}
	return core.NewTimestamp(e.stamp.Time)
}

// stream groups the lines of one stream of a task into entries, and keeps those that the query selects.
type stream struct {
	query         *Query
	source        *Source
	name          string
	hasEngineTime bool // each line begins with the time that the engine has recorded

	entries     []*Entry // complete and selected
	lines, size int      // of entries
	current     *Entry   // the entry that the next line may continue

	first, latest time.Time // of all timestamps, including those of entries that are not selected
	isZoneAssumed bool
	isTimeDoubted bool // a timestamp lies outside the life of the task
	isShortened   bool // selected entries have been dropped
	isTruncated   bool // the end of a selected entry has been dropped
	isPartlyRead  bool // the beginning of the stream has not been read
	isRotated     bool // the beginning of the stream may be in a file that cannot be read
}

var (
	// continuationPattern matches a line that belongs to the previous one: an indented or empty line, or a part of a stack trace of
	// Java, Python, Node, PHP or Go.
	continuationPattern = lazyregexp.New(`^(?:\s|[\]})][,;]?\s*$|Caused by: |Traceback \(|During handling of |` +
		`The above exception |[\w.$]*(?:Error|Exception)\b|Stack trace:|#\d+ |goroutine \d+ |\[signal |created by |` +
		`[\w./*()\[\]-]+\(.*\)\s*$)`)
	// pythonFramePattern matches the start of a stack trace that ends with the exception, whose class can have any name.
	pythonFramePattern = lazyregexp.New(`^\s+File "`)
)

// add processes the next line of the stream.
func (s *stream) add(line string, now time.Time) {
	var recorded stamp
	if s.hasEngineTime {
		prefix, rest, _ := strings.Cut(line, " ")
		if t, err := time.Parse(time.RFC3339Nano, prefix); err == nil {
			recorded, line = stamp{Time: t}, cmp.Or(rest, "\n")
		}
	}

	written := parseStamp(line, now)
	if !written.IsZero() || !s.isContinuedBy(line, recorded) {
		s.finishEntry()
		s.startEntry(cmp.Or(recorded, written), now)
	}

	e := s.current
	e.Lines, e.end = append(e.Lines, line), cmp.Or(recorded, written)
	e.size += len(line) + lineOverhead
	e.isMatch = e.isMatch || s.query.Search == "" || s.query.Matches(line)
}

// isContinuedBy reports whether a line without a timestamp of its own belongs to the current entry.
func (s *stream) isContinuedBy(line string, recorded stamp) bool {
	e := s.current
	if e == nil || e.size >= maxEntryBytes {
		return false
	}
	if isLater := !recorded.IsZero() && recorded.Sub(e.stamp.Time) > time.Second; isLater {
		return false
	}
	if continuationPattern.MatchString(line) {
		return true
	}

	// A frame of Python has up to three lines: the file, the code and a marker.
	lastFrame := e.Lines[max(0, len(e.Lines)-3):]
	followsIndentedLine := len(lastFrame) > 0 && strings.HasPrefix(lastFrame[len(lastFrame)-1], " ")
	return followsIndentedLine && slices.ContainsFunc(lastFrame, pythonFramePattern.MatchString)
}

func (s *stream) startEntry(at stamp, now time.Time) {
	if !at.IsZero() {
		s.recordTime(at, now)
	}

	// An entry without a timestamp stays behind the previous one.
	s.current = &Entry{Source: s.source, Stream: s.name, stamp: at, order: s.latest, arrival: now}
}

func (s *stream) recordTime(at stamp, now time.Time) {
	s.first = cmp.Or(s.first, at.Time)
	if at.After(s.latest) {
		s.latest = at.Time
	}

	isTooEarly := s.source.Started != 0 && at.Before(s.source.Started.Time().Add(-clockTolerance))
	s.isTimeDoubted = s.isTimeDoubted || isTooEarly || at.After(now.Add(clockTolerance))
	s.isZoneAssumed = s.isZoneAssumed || at.isZoneAssumed

	s.limitLastEntries(at)
}

// limitLastEntries records that the last lines without timestamps were written by the given time. It drops their entries if that
// shows them to precede the period.
func (s *stream) limitLastEntries(end stamp) {
	for n := len(s.entries) - 1; n >= 0 && s.entries[n].end.IsZero(); n-- {
		e := s.entries[n]
		if e.end = end; !s.isSelected(e) {
			s.count(e, -1)
			s.entries = slices.Delete(s.entries, n, n+1)
		}
	}
}

// finishEntry keeps the current entry if the query selects it.
func (s *stream) finishEntry() {
	e := s.current
	s.current = nil
	if e != nil && s.isSelected(e) {
		s.keep(e)
	}
}

// finish ends the stream.
func (s *stream) finish() {
	s.finishEntry()
	if s.source.Ended != 0 {
		s.limitLastEntries(stamp{Time: s.source.Ended.Time()})
	}
}

// isSelected reports whether an entry matches the search and may lie in the period. A line without a timestamp can have been written
// at any time between the timestamps around it. For example, the stack trace of a crash can follow a line that is hours older.
func (s *stream) isSelected(e *Entry) bool {
	earliest := cmp.Or(e.stamp.Time, e.order)
	isAfterPeriod := s.query.Until != 0 && earliest.After(s.query.Until.Time())

	// The end can precede the entry's own timestamp if a clock has gone back.
	isBeforePeriod := s.query.isBeforePeriod(e.end) && (e.stamp.IsZero() || s.query.isBeforePeriod(e.stamp))
	return e.isMatch && len(e.Lines) > 0 && !isAfterPeriod && !isBeforePeriod
}

// mayLeavePeriod reports whether some lines of a selected entry may have been written outside the period.
func (s *stream) mayLeavePeriod(e *Entry) bool {
	mayEndLater := s.query.Until != 0 && (e.end.IsZero() || e.end.After(s.query.Until.Time()))
	return mayEndLater || s.query.isBeforePeriod(e.stamp)
}

func (s *stream) keep(e *Entry) {
	s.entries = append(s.entries, e)
	s.count(e, 1)
}

func (s *stream) count(e *Entry, sign int) {
	s.lines += sign * len(e.Lines)
	s.size += sign * e.size
}

// dropFirst removes the oldest entry.
func (s *stream) dropFirst() {
	s.count(s.entries[0], -1)
	s.entries[0] = nil
	s.entries = s.entries[1:]
}

// keepLastLines drops the oldest entries until at most limit lines remain. It shortens a stack trace that crosses the limit.
func (s *stream) keepLastLines(limit int) {
	for s.lines > limit {
		s.isShortened = true
		excess, e := s.lines-limit, s.entries[0]
		if excess >= len(e.Lines) {
			s.dropFirst()
			continue
		}
		e.Lines = e.Lines[excess:]
		s.lines = limit
	}
}

// truncateEntry drops the text of an entry that follows its first maxBytes bytes of memory.
func (s *stream) truncateEntry(e *Entry, maxBytes int) {
	var kept []string
	size := 0
	for _, line := range e.Lines {
		room := maxBytes - size - lineOverhead
		if room <= 1 {
			s.isTruncated = true
			break
		}

		// The concatenation copies the string, which frees the long line.
		if len(line) > room {
			line, s.isTruncated = line[:room-1]+"\n", true
		}
		kept = append(kept, line)
		size += len(line) + lineOverhead
	}

	s.count(e, -1)
	e.Lines, e.size = kept, size
	s.count(e, 1)
}

func (s *stream) hasTimes() bool { return !s.first.IsZero() }

// merge returns the entries of all streams in the order of time. The entries before a stream's first timestamp are placed at that
// time. A stream without timestamps is placed as a whole at the end of its task, or else at the end of the log.
func merge(streams []*stream, now time.Time) (entries []*Entry) {
	for _, s := range streams {
		fallback := now.Add(maxZoneOffset)
		if s.source.Ended != 0 {
			fallback = s.source.Ended.Time()
		}
		for _, e := range s.entries {
			e.order = cmp.Or(e.order, s.first, fallback)
		}
		entries = append(entries, s.entries...)
	}

	slices.SortStableFunc(entries, func(a, b *Entry) int { return a.order.Compare(b.order) })
	return entries
}

// ForEachLine calls f with each line of r, including its line break. It splits lines that exceed 16 MiB.
func ForEachLine(r io.Reader, f func(line string) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLineBytes)
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		length := bytes.IndexByte(data, '\n') + 1
		if length == 0 && (atEOF || len(data) >= maxLineBytes) {
			length = len(data)
		}
		if length == 0 {
			return 0, nil, nil
		}
		return length, data[:length], nil
	})

	for lines.Scan() {
		if err := f(lines.Text()); err != nil {
			return err
		}
	}
	return lines.Err()
}
