package periodic

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestRoundsFallOnMultiplesOfTheInterval(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct{ start, work, first, second time.Duration }{
		{0, 0, 1000 * ms, 2000 * ms},
		{300 * ms, 10 * ms, 1000 * ms, 2000 * ms},
		{999 * ms, 10 * ms, 2000 * ms, 3000 * ms},
		{0, 900 * ms, 1000 * ms, 3000 * ms}, // A slow round is still followed by a pause.
	} {
		synctest.Test(t, func(t *testing.T) {
			midnight := time.Now()
			time.Sleep(test.start)

			for _, want := range []time.Duration{test.first, test.second} {
				if !Sleep(t.Context(), time.Second) || time.Since(midnight) != want {
					t.Errorf("%+v: a round starts after %s, want %s", test, time.Since(midnight), want)
				}
				time.Sleep(test.work)
			}
		})
	}
}

func TestSleepStopsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if Sleep(ctx, time.Hour) {
		t.Error("Sleep() = true after the cancellation")
	}
}
