package proxy

// This file finds the requests that hang. They have no result until their clients leave, which can take longer than a release.

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// minPatience is the time for which any request may wait for its response.
	minPatience = 2 * time.Second
	// slowResponseMemory is the time for which a slow response shows what is usual for a backend.
	slowResponseMemory = 10 * time.Minute
	// stuckAfterRequests is the number of consecutive requests without a response that slow pages do not explain.
	stuckAfterRequests = 5
)

// responseTimes tracks how long the requests of a backend may take. It is safe for concurrent use.
type responseTimes struct{ slowest atomic.Pointer[slowResponse] }

type slowResponse struct {
	duration time.Duration
	at       time.Time
}

// limit returns twice the duration of the slowest recent response, and at least minPatience.
func (p *responseTimes) limit(now time.Time) time.Duration {
	if r := p.slowest.Load(); r != nil && now.Sub(r.at) < slowResponseMemory {
		return 2 * r.duration
	}
	return minPatience
}

// add records the duration of a successful response.
func (p *responseTimes) add(now time.Time, duration time.Duration) {
	if 2*duration > p.limit(now) {
		p.slowest.Store(&slowResponse{duration, now})
	}
}

// waitingRequests holds the requests that wait for a target's response during a release. It is safe for concurrent use.
type waitingRequests struct {
	mu          sync.Mutex
	requests    map[*exchange]waitingRequest
	respondedAt time.Time // the latest successful response that was not a rejection
}

type waitingRequest struct {
	since    time.Time
	isHashed bool
}

func (w *waitingRequests) add(x *exchange, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.requests == nil {
		w.requests = make(map[*exchange]waitingRequest)
	}
	w.requests[x] = waitingRequest{since: now, isHashed: x.selection.assignment == assignedByHash}
}

func (w *waitingRequests) remove(x *exchange, hasResponse bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	delete(w.requests, x)
	if hasResponse {
		w.respondedAt = time.Now()
	}
}

func (w *waitingRequests) hasRespondedSince(at time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.respondedAt.After(at)
}

// countOverdue returns the number of requests that have waited for longer than limit, or for a target that no longer responds at all.
func (w *waitingRequests) countOverdue(now time.Time, limit time.Duration) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()

	var late, sinceResponse uint64
	for x, r := range w.requests {
		waited := now.Sub(r.since)
		if waited < minPatience || x.hasUnreadBody() {
			continue
		}

		// One client's slow requests could all hash to the same version.
		isAfterResponse := r.since.After(w.respondedAt)
		if waited >= limit && (isAfterResponse || !r.isHashed) {
			late++
		}
		if isAfterResponse {
			sinceResponse++
		}
	}

	if sinceResponse >= stuckAfterRequests {
		return max(late, sinceResponse)
	}
	return late
}
