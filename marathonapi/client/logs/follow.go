package logs

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/marathonapi/client"
)

const (
	// holdTime is the time for which a line waits for earlier lines of other tasks. The server polls an agent four times a second.
	holdTime      = 600 * time.Millisecond
	flushInterval = 100 * time.Millisecond
	maxHeldBytes  = 16 << 20 // more lines are passed on without waiting
	findInterval  = time.Second
	// recentAge is the time for which a terminated task is still looked for. It is far longer than findInterval.
	recentAge = 10 * time.Second
)

// Follower passes on the lines of several tasks as they are written. It calls Emit and Notify from the goroutine of Follow.
type Follower struct {
	API   *client.Client
	Query Query
	// Selection, if set, is used to find the tasks that start later, whose logs are followed from their beginning. Without it, Follow
	// returns when the given tasks have terminated.
	Selection *Selection
	Emit      func(*Entry) error
	Notify    func(Note)

	start     core.Timestamp
	tasks     map[client.TaskRef]*followedTask
	streams   []*stream
	heldBytes int
	isNoted   map[Note]bool // the notes of the latest search for tasks

	hasNotedArrival, hasNotedZone bool // see noteOrder

	// The goroutines that read logs and find tasks send functions, so that only the goroutine of Follow changes the state.
	events  chan func() error
	workers sync.WaitGroup
}

type followedTask struct {
	source                               *Source
	isActive, isComplete, wasInterrupted bool
}

// Follow runs until ctx is canceled, Emit fails, or the server rejects a request. It reconnects if a log is interrupted.
func (f *Follower) Follow(ctx context.Context, sources []*Source, notes []Note) error {
	ctx, cancel := context.WithCancel(ctx)
	defer f.workers.Wait()
	defer cancel()

	f.start = f.Query.Now()
	f.tasks = map[client.TaskRef]*followedTask{}
	f.events = make(chan func() error)
	f.update(ctx, sources, notes)
	if f.Selection != nil {
		f.workers.Go(func() { f.findTasks(ctx) })
	}

	flushes := time.NewTicker(flushInterval)
	defer flushes.Stop()
	for f.Selection != nil || f.isReading() {
		var err error
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case event := <-f.events:
			err = event()
		case <-flushes.C:
			err = f.flush(holdTime)
		}
		if err != nil {
			return cmp.Or(f.flush(0), err)
		}
	}
	return f.flush(0)
}

func (f *Follower) isReading() bool {
	for _, t := range f.tasks {
		if t.isActive {
			return true
		}
	}
	return false
}

func (f *Follower) send(ctx context.Context, event func() error) error {
	select {
	case f.events <- event:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// findTasks looks for new tasks until ctx is canceled.
func (f *Follower) findTasks(ctx context.Context) {
	selection := *f.Selection
	selection.WithTerminated, selection.Since, selection.isFollowed = true, f.start, true
	for {
		if !ctxtime.Sleep(ctx, findInterval) {
			return
		}

		now := f.Query.Now()
		sources, notes, err := Find(ctx, f.API, selection)
		if err == nil {
			selection.Since = max(f.start, now.Add(-recentAge))
		} else {
			notes = []Note{notef(Unread, "Cannot look for new tasks, so their lines may be missing.")}
		}

		// The only error is the cancellation, which ends the loop.
		_ = f.send(ctx, func() error {
			if err == nil {
				f.forgetTasks(sources)
			}
			f.update(ctx, sources, notes)
			return nil
		})
	}
}

// forgetTasks drops the records of the tasks that have been read completely and are no longer listed.
func (f *Follower) forgetTasks(listed []*Source) {
	maps.DeleteFunc(f.tasks, func(ref client.TaskRef, t *followedTask) bool {
		isOld := t.source.Ended != 0 && t.source.Ended < f.Query.Now().Add(-2*recentAge)
		return !t.isActive && isOld && !slices.ContainsFunc(listed, func(s *Source) bool { return s.Task == ref })
	})
}

// update starts to read the sources that are not being read, and passes on the notes that are new.
func (f *Follower) update(ctx context.Context, sources []*Source, notes []Note) {
	active := 0
	for _, t := range f.tasks {
		if t.isActive {
			active++
		}
	}

	for _, source := range sources {
		t := f.tasks[source.Task]
		if t == nil {
			t = &followedTask{source: source}
			f.tasks[source.Task] = t
		}

		// A followed log can outlast the promotion of its canary.
		if t.source.Ended = source.Ended; source.Ended == 0 {
			t.source.Name = source.Name
		}

		switch {
		case t.isActive || t.isComplete:
		case f.Selection != nil && active >= f.Selection.Limit:
			notes = append(notes, notef(TooMany, "The limit of %d followed tasks is reached, so others are omitted.", f.Selection.Limit))
		default:
			active++
			f.startTask(ctx, t)
		}
	}

	current := map[Note]bool{}
	for _, note := range notes {
		if !f.isNoted[note] && !current[note] {
			f.Notify(note)
		}
		current[note] = true
	}
	f.isNoted = current
}

func (f *Follower) startTask(ctx context.Context, t *followedTask) {
	o := client.LogOptions{Follow: true, Tail: f.Query.examinedLines()}
	switch {
	case t.wasInterrupted:
		o.Tail = -1
	case max(t.source.Started, t.source.Ended) > f.start:
		o.Tail = 0
	case f.Query.Tail != 0:
		o.Tail = f.Query.Tail
	}

	t.isActive = true
	f.workers.Go(func() {
		err := f.readTask(ctx, t.source, o)
		_ = f.send(ctx, func() error { return f.finishTask(t, err) }) // After a cancellation, the result does not matter.
	})
}

// readTask sends the lines of a task's streams until all have ended or one has failed.
func (f *Follower) readTask(parent context.Context, source *Source, o client.LogOptions) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)

	var reads sync.WaitGroup
	err := openStreams(ctx, f.API, source, &f.Query, o, func(s *stream, body io.ReadCloser) error {
		reads.Go(func() {
			defer body.Close()
			err := s.forEachLine(body, func(line string) error {
				return f.send(ctx, func() error { return f.add(s, line) })
			})
			if err != nil {
				cancel(err)
			}
		})
		return nil
	})
	if err != nil {
		cancel(err)
	}

	reads.Wait()
	return context.Cause(ctx)
}

func (f *Follower) finishTask(t *followedTask, err error) error {
	t.isActive, t.isComplete = false, err == nil
	if err == nil || f.Selection == nil {
		return err
	}

	kind := core.Unavailable
	if e, ok := errors.AsType[*core.Error](err); ok {
		kind = e.Kind
	}

	switch {
	case slices.Contains([]core.ErrorKind{core.Unauthorized, core.Forbidden, core.BadRequest, core.Invalid}, kind):
		return err
	case kind == core.NotFound && t.source.Ended == 0: // An instance that has just been placed has no log yet.
	case kind == core.NotFound:
		t.isComplete = true
		f.Notify(describeFailures([]*Source{t.source}, []sourceLog{{err: err}})[0])
	case !t.wasInterrupted:
		t.wasInterrupted = true
		f.Notify(notef(Unread, "The log of %s was interrupted, so lines may be missing: %v", t.source.Name, err))
	}
	return nil
}

func (f *Follower) add(s *stream, line string) error {
	if !slices.Contains(f.streams, s) {
		f.streams = append(f.streams, s)
	}
	s.add(line, f.Query.Now().Time())

	if f.heldBytes += len(line) + lineOverhead; f.heldBytes > maxHeldBytes {
		return f.flush(0)
	}
	return nil
}

// flush emits the entries that have waited for minAge, together with all entries that precede them in time.
func (f *Follower) flush(minAge time.Duration) error {
	now := f.Query.Now().Time()
	isDue := func(e *Entry) bool { return minAge == 0 || now.Sub(e.arrival) >= minAge }

	for _, s := range f.streams {
		if s.hasOpenEntry() && isDue(s.current) {
			s.closeEntry()
		}

		for _, e := range s.entries {
			if !s.hasTimes() {
				e.order = e.arrival
			}
		}
	}
	f.noteOrder()

	entries := f.heldEntries(now)
	for len(entries) > 0 && !isDue(entries[len(entries)-1]) {
		entries = entries[:len(entries)-1]
	}

	isEmitted := map[*Entry]bool{}
	for _, e := range entries {
		if err := f.Emit(e); err != nil {
			return err
		}
		isEmitted[e] = true
	}

	f.heldBytes = 0
	for _, s := range f.streams {
		if isEmitted[s.current] {
			s.closeEntry()
		}
		for len(s.entries) > 0 && isEmitted[s.entries[0]] {
			s.dropFirst()
		}
		f.heldBytes += s.size
	}

	// A stream is added again with its next line.
	f.streams = slices.DeleteFunc(f.streams, func(s *stream) bool { return len(s.entries) == 0 && !s.hasOpenEntry() })
	return nil
}

// heldEntries returns the selected entries in the order of time. It includes those that may still be continued.
func (f *Follower) heldEntries(now time.Time) []*Entry {
	var views []*stream
	for _, s := range f.streams {
		view := *s
		if s.hasOpenEntry() && s.hasTimes() && s.isSelected(s.current) {
			view.entries = append(slices.Clip(s.entries), s.current)
		}
		views = append(views, &view)
	}
	return merge(views, now)
}

func (s *stream) hasOpenEntry() bool { return s.current != nil && len(s.current.Lines) > 0 }

// closeEntry completes the current entry. The rest of its stack trace may still arrive, and is then selected like its beginning.
func (s *stream) closeEntry() {
	rest := *s.current
	rest.Lines, rest.size = nil, 0
	s.finishEntry()
	s.current = &rest
}

// noteOrder reports each reason for an uncertain order or period once.
func (f *Follower) noteOrder() {
	if len(f.tasks) < 2 && !f.Query.hasPeriod() {
		return
	}

	if names := nameSources(f.streams, func(s *stream) bool { return s.lines > 0 && !s.hasTimes() }); names != "" && !f.hasNotedArrival {
		f.hasNotedArrival = true
		f.Notify(notef(Unordered, "Lines without timestamps, such as those of %s, appear in the order of their arrival.", names))
	}
	if names := nameAssumedZones(f.streams, &f.Query); names != "" && !f.hasNotedZone {
		f.hasNotedZone = true
		f.Notify(notef(Unordered, "Timestamps without a time zone, such as those of %s, are read as UTC.", names))
	}
}
