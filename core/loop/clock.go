package loop

import (
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
)

// slewShare bounds how fast the clock follows the wall clock: a twentieth of the time that has passed.
const slewShare = 20

// maxSkew is the difference from the wall clock above which a warning is logged, once per skewWarningInterval.
const (
	maxSkew             = 30 * time.Second
	skewWarningInterval = 10 * time.Minute
)

// slewedClock is a clock that starts at wall time, runs with the monotonic clock and approaches the wall clock slowly.
// A step of the wall clock therefore fires no timer early and holds none back (F4).
type slewedClock struct {
	mu   sync.Mutex
	wall func() time.Time // wall time without a monotonic reading
	mono func() time.Duration
	at   time.Time
	last time.Duration

	log      *zap.Logger
	warnedAt time.Duration // monotonic time of the last warning about skew
}

// SystemClock returns the clock of a real loop. It logs a warning while it is far from the wall clock.
func SystemClock(log *zap.Logger) Clock {
	start := time.Now()
	return &slewedClock{wall: func() time.Time { return time.Now().Round(0) },
		mono: func() time.Duration { return time.Since(start) }, at: start.Round(0), log: log}
}

// Now never goes back.
func (c *slewedClock) Now() core.Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.mono()
	passed := m - c.last
	c.last = m
	c.at = c.at.Add(passed)
	bound := passed / slewShare
	skew := c.wall().Sub(c.at)
	c.at = c.at.Add(min(max(skew, -bound), bound))
	if skew.Abs() > maxSkew && (c.warnedAt == 0 || m-c.warnedAt >= skewWarningInterval) {
		c.warnedAt = m
		c.log.Warn("clock skew: the system clock was stepped and the scheduler follows it only gradually; "+
			"if the system clock is correct, restart this server", zap.Duration("skew", skew))
	}
	return core.At(c.at)
}

// After is time.After.
func (c *slewedClock) After(d time.Duration) <-chan time.Time { return time.After(d) }
