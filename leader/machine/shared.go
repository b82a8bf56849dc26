package machine

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	"github.com/google/uuid"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
)

// shared holds the data that all parts of the machine use: the state, the time, the timers and the batch that collects
// the effects. Its methods make no scheduling decisions and call no part.
type shared struct {
	cfg   Config
	state *state.State

	seed   *rand.PCG // source of random; seeded when a term begins
	random *rand.Rand

	now           core.Timestamp // time of the current Step or Settle
	termStartedAt core.Timestamp
	timers        timerSet
	countdowns    countdownSet

	batch      *Batch            // batch that is being filled
	batchLimit *state.BatchLimit // limits the work of the current Settle
	scope      core.Scope        // scope of the user whose request is being handled
}

func newShared(cfg Config, loaded *state.State) shared {
	seed := &rand.PCG{}
	return shared{
		cfg:        cfg,
		state:      loaded,
		seed:       seed,
		random:     rand.New(seed),
		timers:     newTimerSet(),
		countdowns: countdownSet{byTimer: make(map[timer]*countdown)},
		batchLimit: loaded.NewBatchLimit(cfg.MaxRows),
	}
}

// reply adds the response to a request to the batch.
func (s *shared) reply(id uint64, result any, err error) {
	s.batch.Replies = append(s.batch.Replies, Reply{ID: id, Result: result, Err: err})
}

// publish adds an event to the batch. The spec determines who may receive the event.
func (s *shared) publish(kind string, spec core.PathID, body any) {
	if spec.IsRun() { // Marathon clients cannot look up job runs, so publish no Marathon events for runs.
		return
	}
	s.batch.Events = append(s.batch.Events, core.Event{Type: kind, At: s.now, Body: body, Spec: spec})
}

// log adds a message to the batch. The spec is empty if the message concerns no single spec.
func (s *shared) log(warn bool, spec core.PathID, format string, args ...any) {
	s.batch.Logs = append(s.batch.Logs, LogEntry{Warn: warn, Spec: spec, Message: fmt.Sprintf(format, args...)})
}

// measure records the time that has passed since the given timestamp. If the timestamp is 0, it records an occurrence
// without a duration.
func (s *shared) measure(kind MeasurementKind, since core.Timestamp) {
	took := int64(0)
	if since != 0 {
		took = max(s.now.Sub(since).Milliseconds(), 0)
	}
	s.batch.Measurements = append(s.batch.Measurements, Measurement{Kind: kind, Ms: took})
}

// availabilityOf reports whether an instance may serve, given its condition and the results of its checks.
func (s *shared) availabilityOf(i *core.Instance) core.Availability {
	return observed.AvailabilityOf(&s.state.View, i)
}

// isSpecUnreadable reports whether a spec is missing from the tree because its row could not be decoded, rather than
// because it was deleted.
func (s *shared) isSpecUnreadable(id core.PathID) bool {
	if !s.cfg.UnreadableSpecs[id] {
		return false
	}
	_, exists := s.state.Spec(id)
	return !exists
}

// newUUID returns a version 4 UUID from the machine's seeded generator.
func (s *shared) newUUID() string { return formatUUID(s.random.Uint64(), s.random.Uint64()) }

func formatUUID(high, low uint64) string {
	high = high&^uint64(0xf000) | 0x4000
	low = low&^(uint64(3)<<62) | 1<<63

	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:8], high)
	binary.BigEndian.PutUint64(id[8:], low)
	return id.String()
}
