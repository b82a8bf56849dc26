package remoteclock

import (
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// maxSkew is the largest difference between the two clocks that causes no warning. It is generous, because a slow
	// response looks like clock skew.
	maxSkew = 30 * time.Second
	// warningInterval is the minimum time between two warnings.
	warningInterval = 10 * time.Minute
)

// Clock estimates the current time of a peer. It is safe for concurrent use.
type Clock struct {
	log *zap.Logger

	mu       sync.Mutex
	remote   time.Time // last time reported by the peer; zero before the first report
	local    time.Time // when that report arrived, with a monotonic reading
	warnedAt time.Time // when the last warning was logged
}

// New returns a Clock that equals the local clock until the peer has reported its time.
func New(log *zap.Logger) *Clock { return &Clock{log: log} }

// Observe records a reading of the peer's clock, together with the local time at which it arrived.
func (c *Clock) Observe(remote, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.remote = remote
	c.local = now

	skew := now.Sub(remote)
	if skew.Abs() > maxSkew && now.Sub(c.warnedAt) >= warningInterval {
		c.warnedAt = now
		c.log.Warn("clock skew between this server and the cluster; synchronize the clocks with NTP",
			zap.Stringer("server_ahead_by", skew.Round(time.Second)), zap.Time("cluster_time", remote))
	}
}

// ObserveResponse records the Date header of a response that has just arrived. A missing header is ignored.
func (c *Clock) ObserveResponse(r *http.Response) {
	if remote, err := http.ParseTime(r.Header.Get("Date")); err == nil {
		c.Observe(remote, time.Now())
	}
}

// At converts a local time to the peer's time. The argument must come from time.Now, so that it has a monotonic
// reading.
func (c *Clock) At(now time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.remote.IsZero() {
		return now
	}
	return c.remote.Add(now.Sub(c.local))
}

// Age returns the age of a timestamp from the peer, as of the given local time. The result is never negative.
func (c *Clock) Age(timestamp, now time.Time) time.Duration { return max(c.At(now).Sub(timestamp), 0) }
