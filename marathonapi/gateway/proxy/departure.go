package proxy

// This file handles a client that leaves during its request. On HTTP/1, such a client cannot be told from one that has only closed
// its sending side, so the request continues until it finishes, times out, or its response cannot be written.

import (
	"context"
	"errors"
	"sync"
	"time"
)

var errClientLeft = errors.New("the client closed the connection")

// departure holds the state that an exchange shares with the goroutine of handleDeparture.
type departure struct {
	mu sync.Mutex
	// waitingSince is zero unless the handler is waiting for the app. During such a wait, the handler leaves the counts of the
	// request to the holder of mu.
	waitingSince time.Time

	isAbandoned bool    // the client has waited and then left, and the request has been counted
	undrained   *target // the target that counts the request among its streams, or nil
}

func (x *exchange) beginWait() { x.setWaitingSince(time.Now()) }

// endWait returns the duration of the wait.
func (x *exchange) endWait() time.Duration { return time.Since(x.setWaitingSince(time.Time{})) }

func (x *exchange) setWaitingSince(since time.Time) (previous time.Time) {
	x.departure.mu.Lock()
	defer x.departure.mu.Unlock()
	previous, x.departure.waitingSince = x.departure.waitingSince, since
	return previous
}

// handleDeparture runs in its own goroutine once the client's input has ended or its stream was reset. The context is that of the
// forwarded request.
func (x *exchange) handleDeparture(ctx context.Context, cancel context.CancelCauseFunc) {
	if ctx.Err() != nil {
		return
	}

	// A reset in HTTP/2 is unambiguous, and a gRPC server expects to see it. A browser's last POST must still be carried out.
	isDispensable := x.isSafe() || x.watchdog.isResponding()
	if x.request.ProtoMajor == 2 && (isDispensable || x.pool.Scheme == "h2c") {
		cancel(errClientLeft)
		return
	}

	// The requests that nobody waits for must not use up the app's share while one of its instances hangs.
	if abandoned := x.abandon(isDispensable); isDispensable && abandoned > x.proxy.limits.abandonedPerBackend {
		cancel(errClientLeft)
		return
	}

	select {
	case <-ctx.Done():
	case <-x.proxy.ctx.Done():
		cancel(errClientLeft)
	}
}

// abandon counts the request at once if its client has tired of waiting for the app, because the real result may take longer than a
// release. It then returns the number of the backend's abandoned requests that are still running, and otherwise 0.
func (x *exchange) abandon(isDispensable bool) int64 {
	d := &x.departure
	d.mu.Lock()
	defer d.mu.Unlock()

	// A client that only closes its sending side does so right after its request.
	if d.waitingSince.IsZero() || x.outcomeOfDeparture() != outcomeAbandoned {
		return 0
	}

	if x.watchdog.isResponding() {
		x.isIncomplete = x.bodyLength >= 0
		x.conclude(x.outcomeOfUnfinishedBody(time.Since(d.waitingSince)))
	} else {
		x.conclude(outcomeAbandoned)
		x.status, x.latency = statusClientClosed, time.Since(x.start)
	}
	x.stopWaiting(false)
	x.backend.record(x.member, x.result())
	x.reason = errClientLeft.Error()
	d.isAbandoned = true

	// Browsers leave long polls and event streams all the time, which must not delay the kill of an instance.
	if isDispensable {
		d.undrained = x.member.target
		d.undrained.streams.Add(1)
	}
	return x.backend.abandoned.Add(1)
}

// leaveTarget records that the request no longer uses its target. It must precede the release of the target's slot.
func (x *exchange) leaveTarget() {
	x.stopWaiting(false)
	if t := x.departure.undrained; t != nil {
		t.streams.Add(-1)
		x.departure.undrained = nil
	}
}
