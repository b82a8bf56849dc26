package export

import (
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes"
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

// A command that was suspended for too long creates nothing, because Stadion may run the app again.
func TestExpiredHandoverCreatesNothing(t *testing.T) {
	h := &handover{guard: &guard{renewedAt: time.Now().Add(-kubernetes.GuardTimeout)}}
	err := h.create(t.Context(), &unstructured.Unstructured{})
	if !errors.Is(err, errGuardExpired) {
		t.Errorf("create() = %v, want %v", err, errGuardExpired)
	}
}

func TestPreparedSecretNeedsAllValues(t *testing.T) {
	h := &handover{manifest: &manifest{secretKeys: map[string]offers.SecretSource{"token": {}}}}
	for key, isComplete := range map[string]bool{"token": true, "other": false} {
		err := h.checkPreparedSecret(&unstructured.Unstructured{Object: map[string]any{"data": map[string]any{key: "eA=="}}})
		if (err == nil) != isComplete {
			t.Errorf("checkPreparedSecret() with the key %s = %v, want success: %t", key, err, isComplete)
		}
	}
}
