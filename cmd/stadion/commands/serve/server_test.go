package serve

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/server"
)

func TestRestartsInPodAreSpacedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 72*time.Second)
		defer cancel()

		began := time.Now()
		var starts []time.Duration
		err := RunWithRestarts(ctx, zap.NewNop(), canRestartInPod, func() error {
			starts = append(starts, time.Since(began))
			switch len(starts) {
			case 3:
				time.Sleep(time.Minute)
			case 5:
				return server.Errorf(server.ExitFlag, "the server has started after the signal")
			}
			return server.Errorf(server.ExitLeadershipLost, "leadership lost")
		})

		if got, want := fmt.Sprint(starts), "[0s 5s 10s 1m10s]"; got != want || err != nil {
			t.Errorf("the server started at %s and returned %v, want %s and no error", got, err, want)
		}
	})
}
