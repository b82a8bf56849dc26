package probe

import (
	"context"
	"runtime"
	"time"
)

// timeoutSteps is the number of steps in which a timeout passes. It exceeds the number of times that a probe waits for the network.
const timeoutSteps = 20

// withTaskTimeout is like context.WithTimeout, but does not count the time in which this process is too busy or frozen to notice a
// response. The timeout passes in steps, and each step waits for the CPU as a probe does after each network event. The process's own
// delays therefore extend the timeout by more than they cost the probe, and the timeout still expires under any load.
func withTaskTimeout(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		step := time.NewTimer(timeout / timeoutSteps)
		defer step.Stop()

		for range timeoutSteps {
			select {
			case <-ctx.Done():
				return
			case <-step.C:
			}

			// A timer wakes its goroutine ahead of all others, whereas a network event puts it at the end of the run queue.
			runtime.Gosched()
			step.Reset(timeout / timeoutSteps)
		}
		cancel(context.DeadlineExceeded)
	}()
	return taskContext{ctx}, func() { cancel(nil) }
}

// taskContext reports the cause of its cancellation as its error, so that package net recognizes a timeout.
type taskContext struct{ context.Context }

func (c taskContext) Err() error { return context.Cause(c.Context) }

// Value hides the embedded context. Derived contexts would otherwise take their error from it.
func (taskContext) Value(any) any { return nil }
