// Package ctxtime provides sleeps that a context can interrupt.
package ctxtime

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// AwaitTick waits until the clock reaches the next multiple of interval. It returns false if ctx is done first.
//
// Loops that poll with it wake up together. In an idle process, waking up costs more CPU time than most polls do.
func AwaitTick(ctx context.Context, interval time.Duration) bool {
	now := time.Now()
	return Sleep(ctx, now.Truncate(interval).Add(interval).Sub(now))
}
