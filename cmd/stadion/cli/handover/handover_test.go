package handover

import (
	"testing"
	"time"

	"stadion/core"
)

// A live Chronos 2.5.1 shows this schedule from up to a minute before the run for 03:11. It drops that run if the job is disabled.
func TestChronos2HasPlannedRun(t *testing.T) {
	const job = `{"name": "a", "command": "true", "epsilon": "PT60S", "schedule": "R2/2027-01-02T03:13:00.000Z/PT2M"}`
	due := core.NewTimestamp(time.Date(2027, 1, 2, 3, 11, 0, 0, time.UTC))

	for offset, want := range map[time.Duration]bool{-time.Hour: false, -time.Minute: true, 5 * time.Second: true, time.Minute: false} {
		if got := hasPlannedRun(job, due.Add(offset)); got != want {
			t.Errorf("hasPlannedRun() at %s after the scheduled time = %t, want %t", offset, got, want)
		}
	}
}
