package events

import (
	"errors"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/fair"
	"stadion/marathonapi/auth"
)

const (
	ringSize          = 16384 // events kept for replay (D-33 asks for at least 10,000)
	defaultMaxStreams = 4096
	defaultBacklog    = 1024
	maxWrite          = 64 << 10     // about how many bytes one write to a stream carries
	bufferSize        = 2 * maxWrite // bytes that a stream which takes nothing may keep from being freed (F27)
)

// Streams take turns, the one first that waits longest. Thousands that become ready to run at the same moment would
// keep everything else waiting, requests among them; and while they wait for their turn events gather, that go out
// together.
const (
	wokenAtOnce   = 20               // fewer streams never wait
	coalesceDelay = time.Millisecond // the writes of so many and what they wake cost about a fifth of it
)

const tooSlow = "overflow: reader is too slow"

var (
	errTooManyStreams = &core.Error{Kind: core.Unavailable, Message: "too many event streams"}
	errClosed         = &core.Error{Kind: core.Unavailable, Message: "the server is shutting down"}
)

// Config bounds what clients can make a hub hold.
type Config struct {
	MaxStreams int              // at once; 0: 4096
	Backlog    int              // events a stream may lag behind while one write is under way; 0: 1024
	Now        func() time.Time // nil: time.Now
}

// Hub keeps the newest events of the term in a ring, and the streams that read it.
type Hub struct {
	cfg                     Config
	keepAlive, writeTimeout time.Duration

	mu      sync.Mutex
	term    int64
	ring    []event
	next    uint64 // number of the next event of the ring; ring[next%len] will hold it
	first   uint64 // oldest event of this term that is still there
	seq     uint64 // of the newest event, as
	n       uint32
	late    error  // of events that were encoded after Publish, until the next one reports it
	buffer  []byte // frames stand in it one behind the other, so that a run of them is written without copying
	buffers uint64 // made so far

	largeBytes int    // of the large events in the ring
	trimmed    uint64 // the events before this number are small or dropped

	streams map[*stream]struct{}
	closed  bool
	waiting []*stream // for events, the longest first, and some that have gone since
	due     int       // how many of them, from the first on, are to be woken
	waking  bool      // the next of them are woken by a timer
}

// stream is one reader of the hub.
type stream struct {
	who    *auth.Actor
	kinds  map[string]bool // that it wants; empty: all of Marathon
	all    bool            // it wants and sees all events of Marathon
	wake   chan struct{}   // holds one token when there is something new
	cursor uint64          // next event to send
	sent   int             // bytes of that event's frame that have been sent; only large frames are sent in pieces
	mark   uint64          // end of the ring when the last write began; 0 while the stream waits for events
	cut    string          // why the hub wants it gone
}

// NewHub makes a hub. It starts no goroutine of its own.
func NewHub(cfg Config) *Hub {
	if cfg.MaxStreams <= 0 {
		cfg.MaxStreams = defaultMaxStreams
	}
	if cfg.Backlog <= 0 {
		cfg.Backlog = defaultBacklog
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Hub{cfg: cfg, keepAlive: keepAlive, writeTimeout: writeTimeout,
		ring: make([]event, ringSize), streams: map[*stream]struct{}{}}
}

// Publish takes in the events of a batch and wakes the streams. A new term begins with an empty ring. Events that
// cannot be encoded are left out; the error names them.
func (h *Hub) Publish(term int64, seq uint64, events []core.Event) error {
	if len(events) == 0 {
		return nil
	}
	var texts [][]byte // nil while nobody listens
	var failed error
	if h.Count() > 0 {
		texts = make([][]byte, len(events))
		for i := range events {
			var err error
			texts[i], err = encode(&events[i])
			failed = errors.Join(failed, err)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.enter(term)
	seq = max(seq, h.seq)
	for i := range events {
		switch {
		case texts == nil:
			h.keepSource(h.put(seq, event{kind: events[i].Type, subject: subjectOf(&events[i])}), events[i])
		case texts[i] != nil:
			h.add(seq, events[i].Type, subjectOf(&events[i]), texts[i])
		}
		h.trim()
	}
	h.wakeAll()
	failed = errors.Join(failed, h.late)
	h.late = nil
	return failed
}

// Count is the number of open streams.
func (h *Hub) Count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.streams)
}

// Cut ends all streams and tells them why; their clients come back.
func (h *Hub) Cut(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.streams {
		s.cut = reason
	}
	h.wakeAll()
}

// Close is Cut, after which no stream is taken any more.
func (h *Hub) Close(reason string) {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.Cut(reason)
}

// enter begins a term: events of an older one are not replayed.
func (h *Hub) enter(term int64) {
	if term != h.term {
		h.term, h.first, h.seq, h.n = term, h.next, 0, 0
	}
}

// add appends an encoded event.
func (h *Hub) add(seq uint64, kind string, of subject, text []byte) {
	h.frame(h.put(seq, event{kind: kind, subject: of}), text)
}

// put appends an event and numbers it.
func (h *Hub) put(seq uint64, ev event) *event {
	if seq != h.seq {
		h.seq, h.n = seq, 0
	}
	h.n++
	ev.seq, ev.n, ev.extension = seq, h.n, !marathonKinds[ev.kind]
	at := h.at(h.next)
	h.setLarge(at, 0)
	*at = ev
	h.next++
	if h.next-h.first > uint64(len(h.ring)) {
		h.first = h.next - uint64(len(h.ring))
	}
	return at
}

func (h *Hub) at(number uint64) *event { return &h.ring[number%uint64(len(h.ring))] }

func (h *Hub) full() bool { return h.next-h.first == uint64(len(h.ring)) }

// frame builds the bytes that streams send for an event. A large frame has its own buffer, so it can be freed alone.
func (h *Hub) frame(ev *event, text []byte) {
	if h.setLarge(ev, len(text)); ev.large > 0 {
		ev.frame = appendFrame(nil, ID(h.term, ev.seq, ev.n), ev.kind, text)
		return
	}
	if need := len(text) + len(ev.kind) + 64; cap(h.buffer)-len(h.buffer) < need {
		h.buffer = make([]byte, 0, max(bufferSize, need))
		h.buffers++
	}
	ev.buffer, ev.offset = h.buffers, len(h.buffer)
	h.buffer = appendFrame(h.buffer, ID(h.term, ev.seq, ev.n), ev.kind, text)
	ev.frame = h.buffer[ev.offset:]
}

// encoded is the frame of an event, made now if nobody listened when it was published; empty when it has none.
func (h *Hub) encoded(ev *event) []byte {
	if ev.frame != nil || ev.dropped {
		return ev.frame
	}
	text, err := encode(&ev.source)
	ev.source = core.Event{}
	if err != nil {
		h.late, ev.frame = errors.Join(h.late, err), []byte{}
		return nil
	}
	wasSmall := ev.large == 0
	if h.frame(ev, text); wasSmall && ev.large > 0 {
		h.trimmed = 0 // trim may have passed it while it was small.
	}
	return ev.frame
}

// wakeAll wakes all streams that wait for events.
func (h *Hub) wakeAll() {
	if h.due = len(h.waiting); !h.waking {
		h.wakeNext()
	}
}

// wakeNext wakes the next streams that are due, and leaves the others to a timer.
func (h *Hub) wakeNext() {
	n := min(h.due, wokenAtOnce)
	for _, s := range h.waiting[:n] {
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
	h.waiting, h.due = h.waiting[n:], h.due-n
	if h.waking = h.due > 0; h.waking {
		time.AfterFunc(coalesceDelay, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.wakeNext()
		})
	}
}

// attach adds a stream. What it has not seen since lastID comes before hello, the event of its own attaching. When some
// of that is no longer known, because it is of another term or has left the ring, then all comes that is known of this
// term, and lost is the id right before.
func (h *Hub) attach(s *stream, term int64, lastID string, hello core.Event) (lost string, err error) {
	text, err := encode(&hello)
	if err != nil {
		return "", err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return "", errClosed
	}
	if !h.hasRoomFor(s.who) {
		return "", errTooManyStreams
	}
	h.enter(term)
	s.cursor = h.next
	gap := lastID != "" && !h.rewind(s, lastID)
	h.streams[s] = struct{}{}
	h.add(h.seq, hello.Type, subject{own: s}, text)
	if gap {
		s.cursor = h.afterLastDropped(s, h.first)
		lost = h.idBefore(s.cursor)
	}
	h.wakeAll()
	return lost, nil
}

// hasRoomFor reports whether an actor may open another stream. Only operators may use the whole limit.
func (h *Hub) hasRoomFor(who *auth.Actor) bool {
	return fair.Admits(h.cfg.MaxStreams, len(h.streams), func() (own int) {
		if who.IsOperator() {
			return 0
		}
		for s := range h.streams {
			if s.who != nil && s.who.Name == who.Name {
				own++
			}
		}
		return own
	})
}

// idBefore returns the ID that precedes an event of the ring.
func (h *Hub) idBefore(number uint64) string {
	ev := h.at(number)
	if ev.n > 1 || ev.seq == 0 {
		return ID(h.term, ev.seq, ev.n-1)
	}
	return ID(h.term, ev.seq-1, 0)
}

// rewind moves a stream back to the event after the given one.
func (h *Hub) rewind(s *stream, lastID string) bool {
	term, seq, n, ok := parseEventID(lastID)
	if !ok || term != h.term {
		return false
	}
	number := h.next
	for number > h.first && h.at(number-1).after(seq, n) {
		number--
	}
	if number == h.first && h.full() {
		return false // what came right after the given event may have been overwritten
	}
	s.cursor = number
	return h.afterLastDropped(s, number) == number
}

func (h *Hub) detach(s *stream, bye core.Event) {
	text, err := encode(&bye)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.streams, s)
	if err == nil && !h.closed {
		h.add(h.seq, bye.Type, subject{}, text)
		h.wakeAll()
	}
}

// take returns the frames that a stream is to send next, about maxWrite bytes of them; more says that there are others.
// A reason is given for a stream that is to be cut, which one is that lags too far behind since its last write. A
// stream that sees all gets a piece of a buffer, shared with all others; else the frames are copied into buf.
func (h *Hub) take(s *stream, buf []byte) (frames []byte, more bool, reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.cut != "" {
		return nil, false, s.cut
	}
	if s.cursor < h.first && (h.full() || s.sent > 0) {
		return nil, false, tooSlow
	}
	s.cursor = max(s.cursor, h.first)
	if s.mark > 0 && h.lag(s) > h.cfg.Backlog {
		return nil, false, tooSlow
	}
	if s.all {
		buf = h.run(s)
	}
	if !s.all || buf == nil {
		buf = h.copyFrames(s, buf)
		h.trim() // Encoding may have made events larger.
	}
	if len(buf) == 0 && s.cursor < h.next { // The next event that the stream wants was dropped.
		return nil, false, tooSlow
	}
	if len(buf) > 0 {
		s.mark = h.next
	}
	return buf, s.cursor < h.next, ""
}

// run returns the next small frames for a stream that sees all events, as far as they are adjacent in one buffer. The
// result is shared and must not be modified.
func (h *Hub) run(s *stream) (out []byte) {
	var buffer uint64
	end := 0 // of out, in the buffer
	for ; s.cursor < h.next && len(out) < maxWrite; s.cursor++ {
		ev := h.at(s.cursor)
		if ev.extension {
			continue
		}
		frame := h.encoded(ev)
		switch {
		case ev.large > 0 || ev.dropped:
			return out
		case len(frame) == 0:
		case out == nil:
			out, buffer, end = frame, ev.buffer, ev.offset+len(frame)
		case ev.buffer == buffer && ev.offset == end:
			out, end = out[:len(out)+len(frame)], end+len(frame)
		default:
			return out
		}
	}
	return out
}

func (s *stream) wants(ev *event) bool {
	return (s.kinds[ev.kind] || len(s.kinds) == 0 && !ev.extension) && ev.subject.shownTo(s.who, s)
}

// lag counts the events for a stream that were published since its last write began, to one beyond the backlog.
func (h *Hub) lag(s *stream) (n int) {
	for number := max(s.mark, s.cursor); number < h.next && n <= h.cfg.Backlog; number++ {
		if s.wants(h.at(number)) {
			n++
		}
	}
	return n
}

// wait puts a stream that has sent what there was among those that are woken for new events. It reports false for one
// that is to be cut.
func (h *Hub) wait(s *stream) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.cut != "" || h.lag(s) > h.cfg.Backlog {
		return false
	}
	s.mark = 0
	if h.waiting = append(h.waiting, s); s.cursor < h.next {
		h.wakeAll()
	}
	return true
}
