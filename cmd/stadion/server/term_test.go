package server

import (
	"testing"
	"time"
)

// etcd is compacted every minute, or sooner after heavy writes. A shared etcd is never compacted.
func TestCompactionDue(t *testing.T) { // F11, P14, D-22
	for _, c := range []struct {
		on          bool
		age         time.Duration
		grown, want bool
	}{
		{true, compactEvery, false, true}, {true, compactEvery - 1, false, false},
		{true, compactGap, true, true}, {true, compactGap - 1, true, false},
		{false, compactEvery, false, false}, {false, compactEvery, true, false},
	} {
		if got := (Store{Compaction: c.on}).compactionDue(c.age, compactEvery, c.grown); got != c.want {
			t.Errorf("compaction %v, after %v, much written %v: due %v", c.on, c.age, c.grown, got)
		}
	}
}
