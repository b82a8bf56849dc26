package cli

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

func TestOnlyAChangeWithoutProgressFails(t *testing.T) {
	for _, c := range []struct {
		name, progress, definition string
		starting                   int
		shouldFail                 bool
	}{
		{"stalled", "1 of 9", `{}`, 1, true},
		{"slow", "2 of 9", `{}`, 1, false},
		{"long grace period", "1 of 9", `{"healthChecks":[{"gracePeriodSeconds":600}]}`, 1, false},
		{"slow shutdown", "1 of 9", `{}`, 0, false},
	} {
		detail := &types.StatusDetail{Row: types.Row{Tally: core.Tally{Starting: c.starting}}, Definition: []byte(c.definition)}
		w := &changeWatcher{changeOptions: &changeOptions{}, specs: map[core.PathID]*watchedSpec{"/web": {StatusDetail: detail}},
			lastProgress: "1 of 9", progressAt: time.Now().Add(-progressDeadline - time.Second)}
		err := w.checkUnfinished(&progress{text: c.progress})
		if (err != nil) != c.shouldFail {
			t.Errorf("%s: checkUnfinished() = %v, want an error: %t", c.name, err, c.shouldFail)
		}
	}
}
