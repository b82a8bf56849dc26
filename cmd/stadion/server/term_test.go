package server

import (
	"testing"
	"time"
)

// etcd is compacted every minute, or sooner after heavy writes. A shared etcd is never compacted.
func TestCompactionDue(t *testing.T) { // F11, D-22
	for _, c := range []struct {
		on          bool
		age         time.Duration
		grown, want bool
	}{
		{true, compactionInterval, false, true}, {true, compactionInterval - 1, false, false},
		{true, minCompactionInterval, true, true}, {true, minCompactionInterval - 1, true, false},
		{false, compactionInterval, false, false}, {false, compactionInterval, true, false},
	} {
		if got := (Store{Compaction: c.on}).isCompactionDue(c.age, compactionInterval, c.grown); got != c.want {
			t.Errorf("compaction %v, after %v, much written %v: due %v", c.on, c.age, c.grown, got)
		}
	}
}
