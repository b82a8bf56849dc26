package ctxtime

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitTickEndsAtTheNextMultiple(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now() // A bubble's clock starts at midnight.
		time.Sleep(300 * time.Millisecond)
		for _, want := range []time.Duration{time.Second, 2 * time.Second} {
			if !AwaitTick(t.Context(), time.Second) || time.Since(start) != want {
				t.Errorf("the tick came after %v, want %v", time.Since(start), want)
			}
		}

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if AwaitTick(ctx, time.Second) {
			t.Error("AwaitTick() = true for a canceled context")
		}
	})
}
