package fence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"stadion/core/ctxtime"
)

// Key is the name of the framework label and of the Lease annotation that hold a Claim.
const Key = "stadion.io/claim"

// HeartbeatInterval is the maximum time between two heartbeats.
const HeartbeatInterval = 10 * time.Second

const (
	pollInterval = 500 * time.Millisecond
	// failoverTimeout is the time that a disconnected installation gets to connect its next leader.
	failoverTimeout = 5 * time.Second
	// silenceTimeout is the time after which a connected scheduler without a heartbeat counts as dead.
	silenceTimeout = HeartbeatInterval * 5 / 2
	// reconnectTimeout exceeds the longest backoff with which a scheduler returns to a restarted master.
	reconnectTimeout = 35 * time.Second
)

// ErrOccupied means that a recovery has found a running scheduler. A server must not be restarted automatically after it.
var ErrOccupied = errors.New("another installation controls the framework or namespace")

// Claim identifies the leader that controls an engine. The zero value means that there is no claim.
type Claim struct {
	Generation uint64 `json:"generation"`
	Address    string `json:"address"`   // host:port of the leader
	Term       int64  `json:"term"`      // start of the leader's term in Unix nanoseconds
	Heartbeat  uint64 `json:"heartbeat"` // increases with each renewal while etcd has a quorum
}

// ParseClaim is the inverse of Claim.String. It returns the zero value if the string is not a claim.
func ParseClaim(value string) Claim {
	var c Claim
	if err := json.Unmarshal([]byte(value), &c); err != nil {
		return Claim{}
	}
	return c
}

// String returns the claim as JSON.
func (c Claim) String() string {
	encoded, _ := json.Marshal(c) // Plain values cannot fail.
	return string(encoded)
}

// Presence is an engine's view of the scheduler.
type Presence int

// The values of Presence.
const (
	Vacant       Presence = iota // the framework or Lease does not exist
	Unknown                      // the engine does not show the framework, because of an ACL or a recent restart
	Recovering                   // no scheduler has connected since the engine was restarted
	Disconnected                 // the scheduler has closed its connection
	Connected                    // the connection is open, although the scheduler's machine may be dead
)

// Holder is the scheduler that controlled an engine last. The claim of a Marathon is empty.
type Holder struct {
	Claim
	Presence Presence
	// CountHeartbeats reads the counter of an engine on which heartbeats do not renew the claim, and is otherwise nil. It is
	// separate from the Reader, so that an ordinary failover does not depend on it.
	CountHeartbeats func(context.Context) (uint64, error)
}

// readWithHeartbeats reads the holder and adds the engine's counter to its Heartbeat.
func readWithHeartbeats(ctx context.Context, read Reader) (Holder, error) {
	h, err := read(ctx)
	if err != nil {
		return h, err
	}
	if h.CountHeartbeats == nil {
		return h, nil
	}

	count, err := h.CountHeartbeats(ctx)
	h.Heartbeat += count
	h.CountHeartbeats = nil
	return h, err
}

// isSilentSince reports whether there was no sign of life between two results of readWithHeartbeats.
func (h Holder) isSilentSince(earlier Holder) bool {
	return h.Term == earlier.Term && h.Heartbeat == earlier.Heartbeat
}

// Reader reads the holder of an engine without disturbing it.
type Reader func(context.Context) (Holder, error)

// Ignoring returns a Reader to which an engine appears vacant while the given generation holds it. Generation 0 is not ignored.
func (read Reader) Ignoring(generation uint64) Reader {
	return func(ctx context.Context) (Holder, error) {
		h, err := read(ctx)
		if generation != 0 && h.Generation == generation {
			return Holder{Presence: Vacant}, err
		}
		return h, err
	}
}

// timeout returns how long the holder must be silent before it counts as dead.
func (h Holder) timeout() time.Duration {
	switch {
	case h.Presence == Vacant, h.Presence == Disconnected && h.Term == 0:
		return 0
	case h.Presence == Connected:
		return silenceTimeout
	case h.Presence == Recovering:
		return reconnectTimeout
	}
	return failoverTimeout
}

func (h Holder) occupiedError() error {
	if h.Term == 0 {
		return fmt.Errorf("%w: a scheduler that may be Marathon is connected", ErrOccupied)
	}
	return fmt.Errorf("%w: the scheduler at %s is running and stores its state in a different etcd", ErrOccupied, h.Address)
}

// CheckVacant watches an engine for up to 35 seconds, and returns its holder once that has been silent for its timeout. The
// error wraps ErrOccupied if the holder is alive. Any other error means that the engine could not be read. A leader without
// a quorum does not count as alive.
func CheckVacant(ctx context.Context, read Reader) (Holder, error) {
	first, err := readWithHeartbeats(ctx, read)
	if err != nil {
		return first, err
	}

	start := time.Now()
	h := first
	for readAt := start; readAt.Sub(start) < h.timeout(); {
		if !ctxtime.Sleep(ctx, pollInterval) {
			return h, context.Cause(ctx)
		}

		readAt = time.Now()
		h, err = readWithHeartbeats(ctx, read)
		if err != nil {
			return h, err
		}
		if h.Presence == Connected && !h.isSilentSince(first) {
			return h, h.occupiedError()
		}
	}

	if h.Presence == Connected && h.Term == 0 { // Marathon has no heartbeat.
		return h, h.occupiedError()
	}
	return h, nil
}
