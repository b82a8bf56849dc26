package gateway

import "testing"

func TestOnlyAQuietHeapIsCollectedEarly(t *testing.T) {
	for _, test := range []struct {
		liveMiB     uint64
		quiet, busy int
	}{{0, 200, 800}, {16, 50, 200}, {500, quietGCPercent, 100}} {
		quiet, busy := gcPercent(test.liveMiB<<20, false), gcPercent(test.liveMiB<<20, true)
		if quiet != test.quiet || busy != test.busy {
			t.Errorf("GOGC for %d MiB = %d if quiet and %d if busy, want %d and %d", test.liveMiB, quiet, busy, test.quiet, test.busy)
		}
	}
}
