package polling

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPauses(t *testing.T) {
	for name, c := range map[string]struct {
		requests  int
		checkTime time.Duration
		wantMs    []int64
	}{
		"one request":    {requests: 1, wantMs: []int64{250, 250, 250, 250, 500, 500}},
		"no request":     {wantMs: []int64{250}},
		"three requests": {requests: 3, wantMs: []int64{750, 750, 1500}},
		"slow server":    {requests: 1, checkTime: 200 * time.Millisecond, wantMs: []int64{800, 800}},
		"longest pause":  {requests: 1, checkTime: time.Minute, wantMs: []int64{5000}},
	} {
		synctest.Test(t, func(t *testing.T) {
			pacer := NewPacer()
			var got []int64
			for range c.wantMs {
				time.Sleep(c.checkTime)
				start := time.Now()
				pacer.Pause(t.Context(), c.requests)
				got = append(got, time.Since(start).Milliseconds())
			}
			if !slices.Equal(got, c.wantMs) {
				t.Errorf("%s: pauses = %v ms, want %v ms", name, got, c.wantMs)
			}
		})
	}
}

func TestCancellationEndsPause(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if NewPacer().Pause(ctx, 1) {
		t.Error("Pause() = true for a canceled context")
	}
}
