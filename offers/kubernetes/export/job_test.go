package export

import (
	"testing"
	"time"

	"stadion/core"
)

// A CronJob starts at the same times as its job, or gets no schedule.
func TestExportedSchedules(t *testing.T) {
	for timing, want := range map[core.Timing]string{
		{Cron: "*/5 2 * * FRI-SUN", Zone: "Europe/Berlin"}: "*/5 2 * * 0,5,6",
		{Cron: "0 2 1 * MON", Zone: "UTC"}:                 "",
		{Cron: "0 2 L * *", Zone: "UTC"}:                   "",
		{Cron: "0 2 * * * 2040", Zone: "UTC"}:              "",
		{Cron: "0 2 * * *", Zone: "GMT+2"}:                 "",
		{Interval: "R/2020-01-01T02:30:00Z/P1D"}:           "30 2 * * *",
		{Interval: "R/2020-01-01T07:30:00Z/PT6H"}:          "30 1-23/6 * * *",
		{Interval: "R/2020-01-01T07:20:00Z/PT15M"}:         "5-59/15 * * * *",
		{Interval: "R/2020-01-01T07:20:00Z/PT7M"}:          "",
		{Interval: "R3/2020-01-01T02:30:00Z/P1D"}:          "",
	} {
		s := &core.Schedule{Timing: timing}
		err := s.Compile()
		if err != nil {
			t.Fatal(err)
		}
		got, _, err := toCronSchedule(s, time.Now())
		if got != want || (err != nil) != (want == "") {
			t.Errorf("toCronSchedule(%+v) = %q, %v, want %q", timing, got, err, want)
		}
	}
}
