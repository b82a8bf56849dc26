package logs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/offers/inspect"
)

const (
	parallelReads = 16
	// SearchedLines is the number of lines that a search examines at the end of each stream. On Mesos, inspect.MaxTailBytes also applies.
	SearchedLines = 100_000
	maxReadBytes  = 64 << 20 // of one stream, unless the query reads whole logs
	// extraLines are requested in addition to the wanted lines. They replace the lines of Mesos, and show whether a log has more.
	extraLines = 100
	// minUnorderedLines is the least number of lines that Query.MaxLines leaves of a stream without timestamps.
	minUnorderedLines = 15
)

// ErrTooLarge is returned by Read if whole logs were requested without a filter and do not fit into Query.MaxBytes.
var ErrTooLarge = errors.New("the logs are too large to merge")

// Query selects lines. The end of each stream is examined, unless ReadsAll is set.
type Query struct {
	Search       string         // selects the entries that contain this string, in any case
	Since, Until core.Timestamp // select the entries that may lie in this period; zero leaves that end open
	Stream       string         // stdout or stderr, including the lines of Mesos; empty for both, without those lines
	Tail         int            // selected lines to keep of each stream; 0 for no limit, negative for none (use with Follow)
	ReadsAll     bool           // examine each stream from its beginning

	MaxLines int           // lines with a known time that Read returns in all; 0 for no limit
	MaxBytes int           // memory for the entries of Read
	Timeout  time.Duration // for reading the log of one task; 0 for none

	Now func() core.Timestamp // the server's clock
}

// IsFiltered reports whether the query has a search or a period.
func (q *Query) IsFiltered() bool { return q.Search != "" || q.hasPeriod() }

// Matches reports whether a line contains the string that is searched for.
func (q *Query) Matches(line string) bool {
	// Such a line has fewer characters than the search string, whose conversion would cost more than the line warrants.
	if len(q.Search) > utf8.UTFMax*len(line) {
		return false
	}
	return q.Search != "" && strings.Contains(strings.ToLower(line), strings.ToLower(q.Search))
}

func (q *Query) hasPeriod() bool { return q.Since != 0 || q.Until != 0 }

func (q *Query) isBeforePeriod(s stamp) bool {
	if q.Since == 0 || s.IsZero() {
		return false
	}
	if s.isCoarse { // The line was written at any time within its second.
		return s.Before(q.Since.Time().Truncate(time.Second))
	}
	return s.Before(q.Since.Time())
}

// examinedLines returns the number of lines to request from the end of each stream, or 0 for all lines.
func (q *Query) examinedLines() int {
	switch {
	case q.ReadsAll:
		return 0
	case q.IsFiltered() || q.Tail == 0:
		return max(SearchedLines, q.Tail)
	}
	return q.Tail
}

// Log is the result of Read.
type Log struct {
	Entries []*Entry // oldest first
	Notes   []Note
	Empty   []*Source // the tasks that were read and have no selected line
	Failed  int       // the number of tasks whose logs could not be read completely
	// Err is the first reason for such a failure. The logs of terminated tasks are removed in the course of time, so their failures
	// count only if no log could be read.
	Err error
}

// sourceLog is the outcome of reading one task.
type sourceLog struct {
	streams []*stream
	err     error
}

// Read returns the merged logs of the sources. A log that cannot be read does not hide the others, and is reported in the result.
// The only errors are ErrTooLarge and the cancellation of ctx. If ctx has a deadline, the logs that miss it count as failed.
func Read(ctx context.Context, api *client.Client, sources []*Source, q Query) (*Log, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	results := make([]sourceLog, len(sources))
	slots := make(chan struct{}, parallelReads)
	var reads sync.WaitGroup
	for n, source := range sources {
		slots <- struct{}{}
		reads.Go(func() {
			defer func() { <-slots }()
			results[n] = readSource(ctx, api, source, &q, q.MaxBytes/(2*len(sources)))
			if errors.Is(results[n].err, ErrTooLarge) {
				cancel(ErrTooLarge)
			}
		})
	}
	reads.Wait()

	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, context.Cause(ctx)
	}
	return newLog(sources, results, &q), nil
}

func newLog(sources []*Source, results []sourceLog, q *Query) *Log {
	log := &Log{}
	var streams []*stream
	var firstErr error
	for n, result := range results {
		streams = append(streams, result.streams...)
		hasLines := slices.ContainsFunc(result.streams, func(s *stream) bool { return s.lines > 0 })
		if result.err == nil {
			if !hasLines {
				log.Empty = append(log.Empty, sources[n])
			}
			continue
		}

		log.Failed++
		firstErr = cmp.Or(firstErr, result.err)
		if sources[n].Ended == 0 {
			log.Err = cmp.Or(log.Err, result.err)
		}
	}
	if log.Failed == len(sources) {
		log.Err = firstErr
	}

	now := q.Now().Time()
	if q.MaxLines > 0 {
		limitLines(streams, q.MaxLines, now)
	}
	log.Entries = merge(streams, now)
	log.Notes = slices.Concat(describeFailures(sources, results), describeCuts(streams, q), describeOrder(streams, log.Entries, q))
	return log
}

// limitLines keeps the newest lines of the merged log. Nothing says which lines of different streams without timestamps are the
// newest, so each of those streams keeps an equal share.
func limitLines(streams []*stream, limit int, now time.Time) {
	unordered := slices.DeleteFunc(slices.Clone(streams), func(s *stream) bool { return s.hasTimes() || s.lines == 0 })
	for _, s := range unordered {
		s.keepLastLines(max(minUnorderedLines, limit/len(unordered)))
	}

	ordered := slices.DeleteFunc(slices.Clone(streams), func(s *stream) bool { return !s.hasTimes() })
	isKept := map[*Entry]bool{}
	var keptFrom time.Time
	for _, e := range slices.Backward(merge(ordered, now)) {
		if limit <= 0 {
			break
		}
		isKept[e], keptFrom = true, e.order
		limit -= len(e.Lines)
	}

	for _, s := range ordered {
		for len(s.entries) > 0 && !isKept[s.entries[0]] && !s.mayEndAfter(keptFrom) {
			s.dropFirst()
			s.isShortened = true
		}
	}
}

// mayEndAfter reports whether only the last lines of a stream remain, and may have been written after the given time. They are ordered
// by an earlier timestamp if they have none, as the last words of a crash often do. The stream must have entries.
func (s *stream) mayEndAfter(at time.Time) bool {
	end := s.entries[0].end
	return (len(s.entries) == 1 || s.lines <= minUnorderedLines) && (end.IsZero() || end.After(at))
}

func readSource(ctx context.Context, api *client.Client, source *Source, q *Query, bytesPerStream int) (result sourceLog) {
	if q.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, q.Timeout)
		defer cancel()
	}

	o := client.LogOptions{Tail: q.examinedLines()}
	if o.Tail > 0 {
		o.Tail += extraLines
	}

	result.err = openStreams(ctx, api, source, q, o, func(s *stream, body io.ReadCloser) error {
		defer body.Close()
		result.streams = append(result.streams, s)
		return s.read(body, o.Tail, bytesPerStream)
	})
	if result.err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		result.err = core.Errorf(core.Unavailable, "The log did not arrive in time.")
	}
	return result
}

// openStreams opens each selected stream of a task and passes it to use, which must close the body.
func openStreams(ctx context.Context, api *client.Client, source *Source, q *Query, o client.LogOptions,
	use func(*stream, io.ReadCloser) error) error {
	names := []string{"stdout", "stderr"}
	if q.Stream != "" {
		names = []string{q.Stream}
	}

	o.Timestamps = true
	for _, name := range names {
		o.Stream = name
		body, err := api.Logs(ctx, source.Task, o)
		if err != nil {
			return err
		}

		// Only Kubernetes has a combined log, and only Kubernetes records times.
		if client.IsCombinedLog(body) {
			return use(&stream{query: q, source: source, hasEngineTime: true}, body)
		}
		if err := use(&stream{query: q, source: source, name: name, isRotated: client.IsRotatedLog(body)}, body); err != nil {
			return err
		}
	}
	return nil
}

// forEachLine calls f with each line of a stream's body that the task has written.
func (s *stream) forEachLine(body io.Reader, f func(line string) error) error {
	if s.query.Stream == "" {
		body = client.WithoutMesosLines(body)
	}
	return ForEachLine(body, f)
}

// read adds the lines of body, which holds at most requestedLines lines unless that number is 0.
func (s *stream) read(body io.Reader, requestedLines, maxBytes int) error {
	q := s.query
	now := q.Now().Time()
	received := &counter{}

	err := s.forEachLine(io.TeeReader(body, received), func(line string) error {
		if !q.ReadsAll && received.bytes > maxReadBytes {
			return fmt.Errorf("its last lines exceed %d MiB", maxReadBytes>>20)
		}
		s.add(line, now)
		return s.enforceLimits(maxBytes)
	})
	s.finish()

	reachesByteLimit := !s.hasEngineTime && received.bytes >= inspect.MaxTailBytes
	s.isPartlyRead = requestedLines > 0 && (received.lines+1 >= requestedLines || reachesByteLimit) // The last line may be open.
	return cmp.Or(err, s.enforceLimits(maxBytes))
}

func (s *stream) enforceLimits(maxBytes int) error {
	if s.query.Tail > 0 {
		s.keepLastLines(s.query.Tail)
	}
	if s.size > maxBytes && s.query.ReadsAll && !s.query.IsFiltered() {
		return ErrTooLarge
	}

	for s.size > maxBytes && len(s.entries) > 1 {
		s.dropFirst()
		s.isShortened = true
	}

	// One line can have megabytes, such as a progress bar that never ends its line.
	if limit := max(maxBytes, minEntryBytes); s.size > limit {
		s.truncateEntry(s.entries[0], limit)
	}
	return nil
}

// counter is an io.Writer that counts bytes and line breaks.
type counter struct{ bytes, lines int }

func (c *counter) Write(data []byte) (int, error) {
	c.bytes += len(data)
	c.lines += bytes.Count(data, []byte("\n"))
	return len(data), nil
}
