package machine

import (
	"testing"
	"time"

	"stadion/offers"
)

// F4: how long a task has been unreachable does not depend on the difference between the master's clock and ours.
func TestUnreachableTimeIgnoresClockSkew(t *testing.T) {
	const app = `{"id":"/web","cmd":"x","instances":1,
		"unreachableStrategy":{"inactiveAfterSeconds":300,"expungeAfterSeconds":600}}`
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		for _, elapsed := range []time.Duration{0, 10 * time.Second} {
			r := newRig(t)
			id := r.deployRunning(app)[0]
			r.status(id, "TASK_UNREACHABLE", func(u *offers.StatusUpdate) {
				if u.Timestamp = r.now.Add(skew); elapsed > 0 {
					u.UnreachableSince = u.Timestamp.Add(-elapsed)
				}
			})
			if r.isExpunged(id) || r.now.Sub(r.get(id).UnreachableSince()) != elapsed {
				t.Errorf("skew %v: the instance does not count as unreachable for %v", skew, elapsed)
			}
		}
	}
}
