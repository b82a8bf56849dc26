package waiting

import "testing"

func TestProgressLogShowsNewCountsAndCauses(t *testing.T) {
	log := ProgressLog{}
	for _, c := range []struct {
		text, reason string
		isNew        bool
	}{
		{"0 of 2", "", true},
		{"0 of 2", "No agent has fit for 9 seconds.", true},
		{"0 of 2", "No agent has fit for 10 seconds.", false},
		{"0 of 2", "The check fails.", true},
		{"1 of 2", "The check fails.", true},
	} {
		if got := log.add(&Progress{Text: c.text, Reason: c.reason}); got != c.isNew {
			t.Errorf("add(%q, %q) = %t, want %t", c.text, c.reason, got, c.isNew)
		}
	}
}
