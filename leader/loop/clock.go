package loop

import (
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
)

// slewDivisor limits how quickly the clock converges on the wall clock. The correction is at most 1/slewDivisor of the
// elapsed time.
const slewDivisor = 20

// If the scheduler's clock differs from the wall clock by more than maxSkew, a warning is logged once per
// skewWarningInterval.
const (
	maxSkew             = 30 * time.Second
	skewWarningInterval = 10 * time.Minute
)

// slewedClock starts at the wall time, advances with the monotonic clock, and converges slowly on the wall clock. A
// sudden jump of the wall clock therefore neither fires timers early nor delays them.
type slewedClock struct {
	mu       sync.Mutex
	wall     func() time.Time // wall time without a monotonic reading
	mono     func() time.Duration
	current  time.Time
	lastMono time.Duration

	log      *zap.Logger
	warnedAt time.Duration // monotonic time of the last warning about skew
}

// SystemClock returns the clock used in production. That clock logs warnings while it differs from the wall clock by
// more than maxSkew.
func SystemClock(log *zap.Logger) Clock {
	start := time.Now()
	return &slewedClock{
		wall:    func() time.Time { return time.Now().Round(0) },
		mono:    func() time.Duration { return time.Since(start) },
		current: start.Round(0),
		log:     log,
	}
}

// Now returns the current time. The result never decreases.
func (c *slewedClock) Now() core.Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()

	mono := c.mono()
	elapsed := mono - c.lastMono
	c.lastMono = mono
	c.current = c.current.Add(elapsed)

	maxCorrection := elapsed / slewDivisor
	skew := c.wall().Sub(c.current)
	c.current = c.current.Add(min(max(skew, -maxCorrection), maxCorrection))

	isWarningDue := c.warnedAt == 0 || mono-c.warnedAt >= skewWarningInterval
	if skew.Abs() > maxSkew && isWarningDue {
		c.warnedAt = mono
		c.log.Warn("clock skew: the system clock was stepped and the scheduler follows it only gradually "+
			"until the server restarts", zap.Duration("skew", skew))
	}
	return core.NewTimestamp(c.current)
}

// After calls time.After.
func (c *slewedClock) After(d time.Duration) <-chan time.Time { return time.After(d) }
