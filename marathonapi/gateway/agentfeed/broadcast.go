package agentfeed

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/state"
	"stadion/marathonapi/events"
)

const (
	minPause = 25 * time.Millisecond
	// After an update, the next one waits in proportion to the number of agents and to the time that it took to build. Changes
	// are thus combined, and the feed takes a limited share of the leader's CPU time.
	pausePerAgent = 100 * time.Microsecond
	pauseFactor   = 4
	maxPause      = time.Second

	// An agent that falls further behind than the backlog is disconnected, and starts over with a full update.
	maxBacklogBytes   = 8 << 20
	maxBacklogUpdates = 1024
	// fullUpdateInterval is the shortest time between two encodings of a full update for the same digests.
	fullUpdateInterval = 500 * time.Millisecond
	// maxFullUpdates limits the different digests for which the leader encodes an update in that time. Further agents receive all
	// apps. After a failover, most agents have the digests of one of the last few updates.
	maxFullUpdates = 8
)

// edition is the state of the feed after an update. It is immutable.
type edition struct {
	number   int // counts the updates; 0 before the first one
	changed  int // the number of the last update that was more than a heartbeat
	header   Update
	apps     catalog
	digests  Digests // of apps
	awaited  map[string]core.EventPosition
	backlog  [][]byte      // the latest messages, ending with this edition's
	replaced chan struct{} // closed when the next edition exists
}

// since returns the messages after the edition with the given number, or false if the backlog no longer has them all.
func (e *edition) since(number int) ([][]byte, bool) {
	start := len(e.backlog) - (e.number - number)
	if start < 0 {
		return nil, false
	}
	return e.backlog[start:], true
}

// awaitsMoreThan reports whether an agent must be asked for a confirmation that an earlier edition did not need. A kill begins to
// wait for agents only after the public gateways have confirmed it, so that can be the only change.
func (e *edition) awaitsMoreThan(earlier *edition) bool {
	for id, position := range e.awaited {
		if earlier.awaited[id].IsBefore(position) {
			return true
		}
	}
	return false
}

// extendBacklog returns a copy of a backlog with another message, and without the oldest ones that exceed the limits.
func extendBacklog(backlog [][]byte, message []byte) [][]byte {
	start, size := len(backlog), len(message)
	for start > 0 && len(backlog)-start+1 < maxBacklogUpdates && size+len(backlog[start-1]) <= maxBacklogBytes {
		start--
		size += len(backlog[start])
	}
	return slices.Concat(backlog[start:], [][]byte{message})
}

// broadcast produces the updates of one term. It never waits for an agent.
type broadcast struct {
	hub    *Hub
	term   int64
	ctx    context.Context // canceled when the term has ended or the last agent has left
	stop   context.CancelFunc
	latest atomic.Pointer[edition]

	fullMu      sync.Mutex
	fullUpdates map[Digests]encodedUpdate // by the digests of their recipients; guarded by fullMu
}

// encodedUpdate is a full update that several agents can receive.
type encodedUpdate struct {
	message   []byte
	number    int // of the edition that it describes
	encodedAt time.Time
}

func startBroadcast(h *Hub, term int64) *broadcast {
	b := &broadcast{hub: h, term: term, fullUpdates: map[Digests]encodedUpdate{}}
	b.ctx, b.stop = context.WithCancel(context.Background())
	b.latest.Store(&edition{replaced: make(chan struct{})})
	go b.run()
	return b
}

func (b *broadcast) run() {
	defer b.stop()

	var previous *state.Snapshot
	var publishedAt time.Time
	for {
		snap := b.hub.config.Loop.Snapshot()
		if snap == nil || snap.Term != b.term {
			return
		}

		// Without heartbeats, the agents soon look for another leader.
		startedAt := time.Now()
		needsHeartbeat := startedAt.Sub(publishedAt) >= heartbeatInterval && b.hub.config.CheckLeadership() == nil

		pause := minPause
		if (snap != previous || needsHeartbeat) && b.publish(snap, needsHeartbeat) {
			publishedAt = startedAt
			pause = max(pause, time.Duration(b.hub.count())*pausePerAgent)
		}
		previous = snap

		if !ctxtime.Sleep(b.ctx, min(max(pause, pauseFactor*time.Since(startedAt)), maxPause)) {
			return
		}

		// Polling would cost an idle leader more CPU time than all its other timers together.
		untilHeartbeat, cancel := context.WithDeadline(b.ctx, publishedAt.Add(heartbeatInterval))
		b.hub.config.Loop.AwaitChange(untilHeartbeat, snap)
		cancel()
	}
}

// publish brings the latest edition up to date with a snapshot. It reports whether there is an update for the agents.
func (b *broadcast) publish(snap *state.Snapshot, needsHeartbeat bool) bool {
	last := b.latest.Load()
	next := *last

	var changes []Change
	next.apps, changes = last.apps.advance(snap, &next.digests)
	next.awaited = snap.AwaitedAgents()
	lastStop := snap.Gauges().LastStop
	next.header = Update{
		Cluster:   b.hub.config.Cluster(snap),
		Agents:    last.header.Agents,
		Position:  events.ID(snap.Term, lastStop.Batch, lastStop.Index),
		Releasing: slices.DeleteFunc(b.hub.config.Releasing(snap), func(id core.PathID) bool { return !next.apps.hasVIP(id) }),
	}

	hasChanged := len(changes) > 0 || !reflect.DeepEqual(next.header, last.header)
	next.header.Agents = snap.AgentGatewayCounts().All // This number can wait for the next heartbeat.
	if !hasChanged && !needsHeartbeat && !next.awaitsMoreThan(last) {
		b.latest.Store(&next)
		return false
	}

	next.number++
	if hasChanged {
		next.changed = next.number
	}
	if last.number > 0 { // Agents receive the first edition only as a full update.
		header := next.header
		header.Digests = next.digests.changesSince(&last.digests)
		next.backlog = extendBacklog(last.backlog, header.encode(changes))
	}

	next.replaced = make(chan struct{})
	b.latest.Store(&next)
	close(last.replaced)
	return true
}

// await returns the latest edition as soon as it is later than the given number. It returns nil if ctx is canceled first.
func (b *broadcast) await(ctx context.Context, number int) *edition {
	for {
		e := b.latest.Load()
		if e.number > number {
			return e
		}

		select {
		case <-e.replaced:
		case <-ctx.Done():
			return nil
		}
	}
}

// fullUpdate returns the first message for an agent with the given digests, and the number of its edition. It is never older than e,
// because an agent that reconnects must not return to earlier routes.
func (b *broadcast) fullUpdate(e *edition, known Digests) (message []byte, number int) {
	b.fullMu.Lock()
	defer b.fullMu.Unlock()

	if !b.mayResume(e, known) {
		known = Digests{}
	}
	cached := b.fullUpdates[known]
	if cached.number >= e.changed {
		return cached.message, max(cached.number, e.number)
	}

	ctxtime.Sleep(b.ctx, fullUpdateInterval-time.Since(cached.encodedAt))
	e = b.latest.Load()
	message = e.encodeFull(known)
	b.fullUpdates[known] = encodedUpdate{message: message, number: e.number, encodedAt: time.Now()}
	return message, e.number
}

// mayResume reports whether an agent gets a full update of its own, instead of the one with all apps. The caller must hold fullMu.
func (b *broadcast) mayResume(e *edition, known Digests) bool {
	if len(e.digests.changesSince(&known)) > bucketCount/2 {
		return false
	}
	if _, isCached := b.fullUpdates[known]; isCached {
		return true
	}

	maps.DeleteFunc(b.fullUpdates, func(digests Digests, cached encodedUpdate) bool {
		return digests != Digests{} && time.Since(cached.encodedAt) > fullUpdateInterval
	})
	return len(b.fullUpdates) < maxFullUpdates
}

// encodeFull returns a full update for an agent with the given digests.
func (e *edition) encodeFull(known Digests) []byte {
	header := e.header
	header.IsFull = true
	header.IsResumed = known != Digests{}
	header.Digests = e.digests.changesSince(&known)

	var changes []Change
	for _, entry := range e.apps {
		if !header.Keeps(entry.app.ID) {
			changes = append(changes, Change{App: entry.app})
		}
	}
	return header.encode(changes)
}
