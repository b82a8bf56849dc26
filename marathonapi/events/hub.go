package events

import (
	"errors"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/fair"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/render"
)

const (
	ringSize          = 16384 // number of events kept for replay; clients are guaranteed at least 10,000
	defaultMaxStreams = 4096
	defaultBacklog    = 1024
	maxWriteBytes     = 64 << 10          // approximate maximum size in bytes of one write to a stream
	bufferSize        = 2 * maxWriteBytes // size of a shared frame buffer; a blocked stream keeps one in memory
)

// Streams are woken in small groups, starting with the streams that have waited longest. Waking thousands of streams at
// once would stall all other goroutines, including those that serve API requests. The pause between groups also lets
// events accumulate, so that they are sent in fewer writes.
const (
	wakeGroupSize = 20               // streams per group; up to this many are woken without delay
	coalesceDelay = time.Millisecond // interval between groups; serving one group takes about 0.2 ms
)

const reasonTooSlow = "overflow: reader is too slow"

var (
	errTooManyStreams = &core.Error{Kind: core.Unavailable, Message: "too many event streams"}
	errClosed         = &core.Error{Kind: core.Unavailable, Message: "the server is shutting down"}
)

// Config holds the limits of a Hub.
type Config struct {
	MaxStreams int // maximum number of concurrent streams; 0 selects 4096
	// Backlog is the number of events by which a stream may fall behind during one write. 0 selects 1024.
	Backlog int
	Now     func() time.Time // nil selects time.Now
}

// Hub keeps the newest events of the current term in a ring buffer and tracks the streams that read it.
type Hub struct {
	cfg                     Config
	keepAlive, writeTimeout time.Duration

	mu          sync.Mutex
	term        int64
	ring        []event
	next        uint64 // number of the next event, which will be stored in ring[next%len]
	first       uint64 // number of the oldest event of this term that is still in the ring
	seq         uint64 // seq and index identify the newest event
	index       uint32
	deferredErr error  // errors from deferred encoding; the next Publish returns them
	buffer      []byte // holds consecutive frames, so that several can be written without copying
	bufferCount uint64 // number of buffers allocated so far

	largeBytes    int    // total size of the large events in the ring
	dropScanStart uint64 // dropLargeEvents resumes at this event number; earlier events are small or dropped

	subscribers        map[string]int // number of streams that name each event type
	defaultSubscribers int            // number of streams that name no event type

	streams map[*stream]struct{}
	closed  bool
	waiting []*stream // streams waiting for events, oldest first; may include closed ones
	toWake  int       // number of streams at the front of waiting that must be woken
	waking  bool      // whether a timer will wake the next group
}

// stream is one subscriber of the hub.
type stream struct {
	actor           *auth.Actor
	kinds           map[string]bool // requested event types; empty selects all of Marathon's types
	unfiltered      bool            // the stream subscribes to all of Marathon's event types and may see every event
	wake            chan struct{}   // receives a value when there are new events
	cursor          uint64          // number of the next event to send
	sentBytes       int             // bytes already sent of the frame at cursor; only large frames are sent in pieces
	nextAtLastWrite uint64          // value of Hub.next when the last write began; 0 while the stream waits for events
	closeReason     string          // if not empty, the reason that the stream must be closed
}

// NewHub returns a Hub. It does not start any goroutines.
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

	return &Hub{
		cfg:          cfg,
		keepAlive:    keepAliveInterval,
		writeTimeout: writeTimeout,
		ring:         make([]event, ringSize),
		subscribers:  map[string]int{},
		streams:      map[*stream]struct{}{},
	}
}

// Publish adds the events of a batch to the ring and wakes the streams. A new term starts with an empty ring. Events
// that cannot be encoded are skipped and reported in the error.
func (h *Hub) Publish(term int64, seq uint64, events []core.Event) error {
	if len(events) == 0 {
		return nil
	}

	// The encoding of an event without subscribers is deferred until a stream needs it.
	isSubscribed := h.findSubscribed(events)
	payloads := make([][]byte, len(events))
	var errs error
	for i := range events {
		if isSubscribed[i] {
			var err error
			payloads[i], err = render.Event(&events[i])
			errs = errors.Join(errs, err)
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()

	h.switchTerm(term)
	seq = max(seq, h.seq)
	for i := range events {
		switch {
		case !isSubscribed[i]:
			slot := h.appendEvent(seq, event{kind: events[i].Type, subject: subjectOf(&events[i])})
			h.storeUnencoded(slot, events[i])
		case payloads[i] != nil:
			h.appendEncoded(seq, events[i].Type, subjectOf(&events[i]), payloads[i])
		}
		h.dropLargeEvents()
	}

	h.wakeAll()
	errs = errors.Join(errs, h.deferredErr)
	h.deferredErr = nil
	return errs
}

// findSubscribed reports for each event whether an open stream has subscribed to its type.
func (h *Hub) findSubscribed(events []core.Event) []bool {
	h.mu.Lock()
	defer h.mu.Unlock()

	isSubscribed := make([]bool, len(events))
	for i := range events {
		kind := events[i].Type
		isSentByDefault := h.defaultSubscribers > 0 && marathonTypes[kind]
		isSubscribed[i] = isSentByDefault || h.subscribers[kind] > 0
	}
	return isSubscribed
}

// countSubscriptions adds delta to the number of subscribers of each of a stream's event types.
func (h *Hub) countSubscriptions(s *stream, delta int) {
	if len(s.kinds) == 0 {
		h.defaultSubscribers += delta
	}
	for kind := range s.kinds {
		h.subscribers[kind] += delta
		if h.subscribers[kind] == 0 {
			delete(h.subscribers, kind)
		}
	}
}

// Count returns the number of open streams.
func (h *Hub) Count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.streams)
}

// CloseStreams closes all streams and sends the reason to their clients. Clients may reconnect.
func (h *Hub) CloseStreams(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.streams {
		s.closeReason = reason
	}
	h.wakeAll()
}

// Close is like CloseStreams, but also rejects all new streams.
func (h *Hub) Close(reason string) {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.CloseStreams(reason)
}

// switchTerm sets the hub's leadership term. If the term changes, the events of earlier terms are no longer replayed.
func (h *Hub) switchTerm(term int64) {
	if term != h.term {
		h.term, h.first, h.seq, h.index = term, h.next, 0, 0
	}
}

// appendEncoded appends an encoded event.
func (h *Hub) appendEncoded(seq uint64, kind string, about subject, payload []byte) {
	h.buildFrame(h.appendEvent(seq, event{kind: kind, subject: about}), payload)
}

// appendEvent appends an event to the ring, assigns its index within batch seq, and returns its slot.
func (h *Hub) appendEvent(seq uint64, ev event) *event {
	if seq != h.seq {
		h.seq = seq
		h.index = 0
	}
	h.index++
	ev.seq = seq
	ev.index = h.index
	ev.isExtension = !marathonTypes[ev.kind]

	slot := h.eventAt(h.next)
	h.setPayloadSize(slot, 0)
	*slot = ev
	h.next++
	if h.next-h.first > uint64(len(h.ring)) {
		h.first = h.next - uint64(len(h.ring))
	}
	return slot
}

func (h *Hub) eventAt(number uint64) *event { return &h.ring[number%uint64(len(h.ring))] }

func (h *Hub) isFull() bool { return h.next-h.first == uint64(len(h.ring)) }

// buildFrame builds the bytes that streams send for an event. A large frame gets its own buffer, so that it can be
// freed independently of other frames.
func (h *Hub) buildFrame(ev *event, payload []byte) {
	h.setPayloadSize(ev, len(payload))
	if ev.largeBytes > 0 {
		ev.frame = appendFrame(nil, ID(h.term, ev.seq, ev.index), ev.kind, payload)
		return
	}

	if need := len(payload) + len(ev.kind) + 64; cap(h.buffer)-len(h.buffer) < need {
		h.buffer = make([]byte, 0, max(bufferSize, need))
		h.bufferCount++
	}
	ev.bufferID = h.bufferCount
	ev.offset = len(h.buffer)
	h.buffer = appendFrame(h.buffer, ID(h.term, ev.seq, ev.index), ev.kind, payload)
	ev.frame = h.buffer[ev.offset:]
}

// frameOf returns the frame of an event. If the event was published while its type had no subscribers, it has no frame
// yet and frameOf encodes it. The result is empty if the event was dropped or cannot be encoded.
func (h *Hub) frameOf(ev *event) []byte {
	if ev.frame != nil || ev.dropped {
		return ev.frame
	}

	payload, err := render.Event(&ev.source)
	ev.source = core.Event{}
	if err != nil {
		h.deferredErr = errors.Join(h.deferredErr, err)
		ev.frame = []byte{}
		return nil
	}

	wasSmall := ev.largeBytes == 0
	h.buildFrame(ev, payload)
	if wasSmall && ev.largeBytes > 0 {
		// dropLargeEvents may have skipped this event while it counted as small, so make dropLargeEvents scan the whole
		// ring again.
		h.dropScanStart = 0
	}
	return ev.frame
}

// wakeAll wakes all streams that wait for events.
func (h *Hub) wakeAll() {
	h.toWake = len(h.waiting)
	if !h.waking {
		h.wakeNext()
	}
}

// wakeNext wakes the next group of streams and schedules a timer for the remaining ones.
func (h *Hub) wakeNext() {
	n := min(h.toWake, wakeGroupSize)
	for _, s := range h.waiting[:n] {
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}

	h.waiting = h.waiting[n:]
	h.toWake -= n
	h.waking = h.toWake > 0
	if h.waking {
		time.AfterFunc(coalesceDelay, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.wakeNext()
		})
	}
}

// attach registers a stream and publishes its event_stream_attached event. The stream starts with the events after
// lastID.
//
// Some of those events may be unavailable, because they belong to another term or are no longer in the ring. The stream
// then starts with the oldest event from which it can be served without a gap, and gapID is the ID just before that
// event. Otherwise, gapID is empty.
func (h *Hub) attach(s *stream, term int64, lastID string, attached core.Event) (gapID string, err error) {
	payload, err := render.Event(&attached)
	if err != nil {
		return "", err
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return "", errClosed
	}
	if !h.canAdmit(s.actor) {
		return "", errTooManyStreams
	}

	h.switchTerm(term)
	s.cursor = h.next
	hasGap := lastID != "" && !h.rewind(s, lastID)
	h.streams[s] = struct{}{}
	h.countSubscriptions(s, 1)
	h.appendEncoded(h.seq, attached.Type, subject{attached: s}, payload)
	if hasGap {
		s.cursor = h.afterLastDropped(s, h.first)
		gapID = h.idBefore(s.cursor)
	}

	h.wakeAll()
	return gapID, nil
}

// canAdmit reports whether an actor may open another stream. Operators may use all of MaxStreams, while other users are
// limited to a fair share.
func (h *Hub) canAdmit(actor *auth.Actor) bool {
	return fair.CanAcquire(h.cfg.MaxStreams, len(h.streams), func() (own int) {
		if actor.IsOperator() {
			return 0
		}
		for s := range h.streams {
			if s.actor != nil && s.actor.Name == actor.Name {
				own++
			}
		}
		return own
	})
}

// idBefore returns the event ID that comes directly before the event with the given number. A client that resumes after
// that ID receives the event next.
func (h *Hub) idBefore(number uint64) string {
	ev := h.eventAt(number)
	if ev.index > 1 || ev.seq == 0 {
		return ID(h.term, ev.seq, ev.index-1)
	}
	return ID(h.term, ev.seq-1, 0)
}

// rewind moves a stream's cursor to the event after lastID. It reports whether all events after lastID are still
// available.
func (h *Hub) rewind(s *stream, lastID string) bool {
	term, seq, n, ok := parseEventID(lastID)
	if !ok || term != h.term {
		return false
	}

	number := h.next
	for number > h.first && h.eventAt(number-1).isAfter(seq, n) {
		number--
	}
	if number == h.first && h.isFull() {
		return false // the events directly after lastID may have been overwritten
	}

	s.cursor = number
	return h.afterLastDropped(s, number) == number
}

func (h *Hub) detach(s *stream, detached core.Event) {
	payload, err := render.Event(&detached)
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.streams, s)
	h.countSubscriptions(s, -1)
	if err == nil && !h.closed {
		h.appendEncoded(h.seq, detached.Type, subject{}, payload)
		h.wakeAll()
	}
}

// nextFrames returns the frames that a stream must send next, up to about maxWriteBytes bytes, and reports whether more
// frames are pending. A non-empty reason means that the stream must be closed, for example because it has fallen too
// far behind. For an unfiltered stream, the result may point into a shared buffer. For other streams, the frames are
// copied into buf.
func (h *Hub) nextFrames(s *stream, buf []byte) (frames []byte, more bool, reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if s.closeReason != "" {
		return nil, false, s.closeReason
	}
	if s.cursor < h.first && (h.isFull() || s.sentBytes > 0) {
		return nil, false, reasonTooSlow
	}
	s.cursor = max(s.cursor, h.first)
	if s.nextAtLastWrite > 0 && h.lag(s) > h.cfg.Backlog {
		return nil, false, reasonTooSlow
	}

	if s.unfiltered {
		buf = h.adjacentFrames(s)
	}
	if !s.unfiltered || buf == nil {
		buf = h.copyFrames(s, buf)
		h.dropLargeEvents() // Deferred encoding may have pushed the large events over their size limit.
	}

	if len(buf) == 0 && s.cursor < h.next { // The next event that the stream wants was dropped.
		return nil, false, reasonTooSlow
	}
	if len(buf) > 0 {
		s.nextAtLastWrite = h.next
	}
	return buf, s.cursor < h.next, ""
}

// adjacentFrames returns the next small frames for an unfiltered stream without copying them. It stops at the first
// frame that does not directly follow the previous frame in the same buffer. The result is shared and must not be
// modified.
func (h *Hub) adjacentFrames(s *stream) (out []byte) {
	var buffer uint64
	end := 0 // offset in the buffer at which out ends
	for ; s.cursor < h.next && len(out) < maxWriteBytes; s.cursor++ {
		ev := h.eventAt(s.cursor)
		if ev.isExtension {
			continue
		}
		frame := h.frameOf(ev)
		if ev.largeBytes > 0 || ev.dropped {
			return out
		}
		if len(frame) == 0 {
			continue
		}

		switch {
		case out == nil:
			out = frame
			buffer = ev.bufferID
			end = ev.offset + len(frame)
		case ev.bufferID == buffer && ev.offset == end:
			out = out[:len(out)+len(frame)]
			end += len(frame)
		default:
			return out
		}
	}
	return out
}

// wants reports whether the stream has subscribed to an event and may see it.
func (s *stream) wants(ev *event) bool {
	isDefaultType := len(s.kinds) == 0 && !ev.isExtension
	isSubscribed := isDefaultType || s.kinds[ev.kind]
	return isSubscribed && ev.subject.isVisibleTo(s.actor, s)
}

// lag returns the number of events by which a stream has fallen behind. It counts the events that the stream has
// subscribed to and that were published after the stream's last write began. It stops counting once the backlog limit
// is exceeded.
func (h *Hub) lag(s *stream) (n int) {
	for number := max(s.nextAtLastWrite, s.cursor); number < h.next && n <= h.cfg.Backlog; number++ {
		if s.wants(h.eventAt(number)) {
			n++
		}
	}
	return n
}

// enqueueWaiter adds a stream that has sent all of its events to h.waiting, so that it is woken for new events. It
// returns false if the stream must be closed.
func (h *Hub) enqueueWaiter(s *stream) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.closeReason != "" || h.lag(s) > h.cfg.Backlog {
		return false
	}

	s.nextAtLastWrite = 0
	h.waiting = append(h.waiting, s)
	if s.cursor < h.next {
		h.wakeAll()
	}
	return true
}
