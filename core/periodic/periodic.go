// Package periodic times the periodic work of a process, so that the process wakes up once for all work that is due.
//
// Waking an idle process costs more CPU time than most periodic checks do. Independent timers drift apart, and each of them then
// wakes the process separately. The timers of this package fire at multiples of their interval since the Unix epoch, so timers whose
// intervals divide each other fire together.
package periodic

import (
	"context"
	"time"

	"stadion/core/ctxtime"
)

// After returns a channel that receives a value at the multiple of the interval that is nearest to one interval from now. The delay is
// thus between a half and one and a half intervals. A caller that calls After whenever its previous timer has fired runs once per interval.
//
// Only the phase comes from the system clock, so a step of that clock cannot cause a longer delay. The interval must be positive.
func After(interval time.Duration) <-chan time.Time { return time.After(nextDelay(interval)) }

// Sleep waits as long as After. It returns false if ctx is done first.
func Sleep(ctx context.Context, interval time.Duration) bool {
	return ctxtime.Sleep(ctx, nextDelay(interval))
}

func nextDelay(interval time.Duration) time.Duration {
	delay := interval - time.Duration(time.Now().UnixNano()%int64(interval))
	if delay < interval/2 {
		delay += interval
	}
	return delay
}
