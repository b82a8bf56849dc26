// Package polling limits the request rate of the commands that wait.
package polling

import (
	"context"
	"time"

	"stadion/core/ctxtime"
)

const (
	// Interval is the shortest pause after a request. A wait that must react quickly sleeps for Interval instead of using a Pacer.
	Interval = 250 * time.Millisecond

	maxPause = 5 * time.Second
)

// Pacer pauses between the checks of one wait.
type Pacer struct {
	start      time.Time
	checkStart time.Time // the end of the last pause
}

// NewPacer returns a Pacer for a wait whose first check starts now.
func NewPacer() *Pacer {
	now := time.Now()
	return &Pacer{start: now, checkStart: now}
}

// Pause sleeps after a check that has sent the given number of requests. It returns false if ctx is done first.
func (p *Pacer) Pause(ctx context.Context, requests int) bool {
	// A longer wait polls at half the rate, so that the command stays below four requests per second with its other requests.
	interval := Interval
	if time.Since(p.start) >= time.Second {
		interval *= 2
	}

	// Poll less often if a check needs several requests, or if the server responds slowly.
	pause := max(time.Duration(max(1, requests))*interval, 4*time.Since(p.checkStart))
	isElapsed := ctxtime.Sleep(ctx, min(pause, maxPause))
	p.checkStart = time.Now()
	return isElapsed
}
