package machine

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// The tests in this file check what Marathon's defaults protect, where Stadion has other ones. They also fix the prices that
// reference-differences.md names.

// crashLoop fails every launch of /web at once for a period, and returns the number of launches.
func (r *rig) crashLoop(period time.Duration) (count int) {
	for end := r.now.Add(period); r.now < end; r.wait(time.Second) {
		count += len(launches(r.offer("a")))
		for _, id := range r.ids("/web") {
			if r.get(id).Condition == core.Provisioned {
				r.status(id, "TASK_FAILED")
			}
		}
	}
	return count
}

// Marathon multiplies the launch delay for every failed task, which protects registries and agents from a crash loop.
func TestCrashLoopSlowsDownToTheMaximumDelay(t *testing.T) {
	const instances = 40

	r := newRig(t)
	r.put(fmt.Sprintf(`{"id":"/web","instances":%d}`, instances))
	if got := r.crashLoop(30 * time.Second); got < instances || got > 12*instances {
		t.Errorf("%d launches in the first 30 s, want 1 to 12 for each of the %d instances", got, instances)
	}

	r.crashLoop(40 * time.Minute)
	if got := r.crashLoop(15 * time.Minute); got < 2*instances || got > 3*instances {
		t.Errorf("%d launches in 15 minutes, want one in 5 minutes for each of the %d instances", got, instances)
	}
}

// Marathon revives offers at most every 5 seconds, because each revive makes the master examine all agents again.
func TestRevivesDoNotGrowWithDemand(t *testing.T) {
	r := newRig(t)
	all := &Batch{}
	for n := range 200 {
		_, b := r.force(fmt.Sprintf(`{"id":"/large","cpus":1000,"instances":%d}`, n+1))
		all.add(b)
		all.add(r.offer("a"))
		all.add(r.wait(100 * time.Millisecond))
	}
	if got := len(calls[offers.Revive](all)); got < 20 || got > 20+reviveBurst {
		t.Errorf("%d revives for 200 changes in 20 s, want one per second after a burst of %d", got, reviveBurst)
	}

	r.wait(5 * time.Second)
	if got := len(calls[offers.Revive](r.wait(time.Hour))); got > 12 {
		t.Errorf("%d revives in an hour for an app that fits nowhere, want at most one for each scale check", got)
	}
}

// launchRound offers ten agents, and returns the largest and the total number of launches.
func (r *rig) launchRound() (largest, total int) {
	for n := range 10 {
		count := len(launches(r.offer(fmt.Sprint("agent-", n))))
		largest, total = max(largest, count), total+count
	}
	return largest, total
}

// Marathon's launch tokens protect the master and the registry from more unconfirmed launches than they can handle.
func TestSlowStartsAreLaunchedOnlyOnce(t *testing.T) {
	const app = `{"id":"/web","instances":300,"cpus":0.1}`

	t.Run("by default", func(t *testing.T) {
		r := newRig(t)
		r.put(app)
		if largest, total := r.launchRound(); largest > 100 || total != 300 {
			t.Fatalf("%d launches with up to %d on one offer, want 300 with up to 100", total, largest)
		}
		for _, id := range r.ids("/web") {
			r.status(id, "TASK_STAGING")
		}

		// A retry would add to the load that slows the starts down.
		b := r.wait(ms(r.cfg.LaunchTimeoutMs) - time.Second)
		if _, total := r.launchRound(); total > 0 || len(kills(b)) > 0 {
			t.Errorf("%d kills and %d further launches before the launch timeout, want none", len(kills(b)), total)
		}
	})

	t.Run("with Marathon's values", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.LaunchTokens, c.Offers.MaxInstancesPerOffer = 100, 5 })
		r.put(app)
		for period := range 3 {
			launched := 0
			for range 6 {
				largest, total := r.launchRound()
				if largest > 5 {
					t.Errorf("%d launches on one offer, want at most 5", largest)
				}
				launched += total
			}

			if launched != 100 {
				t.Errorf("%d unconfirmed launches in period %d, want 100", launched, period)
			}
			r.wait(ms(r.cfg.LaunchTokenRefreshMs))
		}
	})
}
