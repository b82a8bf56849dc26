package minimesos

import (
	"time"
)

// faults holds the failures that a test has injected.
type faults struct {
	dropUpdates      int
	duplicateUpdates int // number of updates to repeat
	duplicates       int // extra copies of each repeated update
	delayUpdates     int
	delay            time.Duration
	rejectCalls      int
	rejectWith       httpResult
	recoveryTime     time.Duration // how long a new master takes to recover

	ignoreFilters  bool // offer all free resources each round, even to suppressed roles
	rescindAccepts int  // number of upcoming ACCEPT calls whose offers are rescinded
	rescindNew     int  // number of upcoming offers that rescindEvery applies to
	rescindEvery   int  // rescind every nth of those offers immediately
}

// shouldRejectCall reports whether the next scheduler call should be rejected, and returns the response to send.
func (c *Cluster) shouldRejectCall() (httpResult, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.faults.rejectCalls == 0 {
		return httpResult{}, false
	}
	c.faults.rejectCalls--
	return c.faults.rejectWith, true
}

// SlowRecovery causes every new master to respond with 503 for the duration d, as if it were reading a large registry.
func (c *Cluster) SlowRecovery(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults.recoveryTime = d
}

// RejectCalls rejects the next n scheduler calls with the given HTTP status.
func (c *Cluster) RejectCalls(n, status int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	msg := "Rejected by an injected fault"
	if status == 503 {
		msg = "Master has not finished recovery"
	}
	c.faults.rejectCalls = n
	c.faults.rejectWith = httpResult{status, msg}
}

// AbortStreams aborts the connection of every framework's event stream. If midRecord is true, the stream breaks in the
// middle of a record instead of between two records.
func (c *Cluster) AbortStreams(midRecord bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.master == nil {
		return
	}

	for _, fw := range c.master.frameworks {
		if fw.stream == nil {
			continue
		}
		if midRecord {
			fw.stream.abortMidRecord()
		} else {
			fw.stream.abort()
		}
	}
}
