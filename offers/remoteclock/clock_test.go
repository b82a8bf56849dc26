package remoteclock

import (
	"net/http"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestAgeIsMeasuredOnThePeersClock(t *testing.T) {
	for _, skew := range []time.Duration{0, 2 * time.Minute, -365 * 24 * time.Hour} {
		c, now := New(zap.NewNop()), time.Now()
		remote := now.Round(0).Add(skew)
		c.Observe(remote, now)
		if got := c.Age(remote.Add(-time.Minute), now.Add(time.Second)); got != 61*time.Second {
			t.Errorf("skew %v: age is %v, want 61s", skew, got)
		}
		if got := c.Age(remote.Add(time.Hour), now); got != 0 {
			t.Errorf("skew %v: age of a future timestamp is %v, want 0", skew, got)
		}
	}
}

func TestSkewWarningIsRateLimited(t *testing.T) {
	logs, seen := observer.New(zap.WarnLevel)
	c, start := New(zap.New(logs)), time.Now()
	c.ObserveResponse(&http.Response{})
	for _, step := range []struct {
		after, skew time.Duration
		warnings    int
	}{{0, maxSkew, 0}, {0, time.Minute, 1}, {time.Minute, time.Minute, 1}, {warningInterval, -time.Minute, 2}} {
		now := start.Add(step.after)
		if c.Observe(now.Add(step.skew), now); seen.Len() != step.warnings {
			t.Fatalf("%d warnings after %+v", seen.Len(), step)
		}
	}
}
