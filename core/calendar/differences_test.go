package calendar

import (
	"testing"
	"time"
)

func TestDifferences(t *testing.T) {
	now := time.Date(2026, 12, 28, 0, 0, 0, 0, time.UTC)
	zone, _ := LoadZone("Europe/Berlin")
	for schedule, want := range map[string]bool{"0 22-1 * * *": true, "0 8/4 * * *": true, "0 8 * * 1/2": true, "30 2 * * *": true,
		"*/5 * * * *": false, "0/5 8-18/2 * * 1-5": false, "0 3 * * *": false, "R/2027-01-31/P1M": true, "R/2027-01-31/P1D": false} {
		var c Calendar
		c, err := ParseCron(schedule, zone)
		if err != nil {
			c, err = ParseInterval(schedule, zone, now)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := Differences(c, now); len(got) > 0 != want {
			t.Errorf("Differences(%q) = %q, want a difference: %t", schedule, got, want)
		}
	}
}
