package server

import (
	"errors"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/loop"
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

// lateClock is a scheduler's clock after a step of the system clock.
type lateClock struct {
	loop.Clock
	step time.Duration
}

func (c lateClock) Now() core.Timestamp { return core.NewTimestamp(time.Now().Add(-c.step)) }

func TestLargeStepOfTheClockStartsANewTerm(t *testing.T) {
	for step, wantsRestart := range map[time.Duration]bool{time.Second: false, time.Minute: true, -time.Minute: true} {
		leader := &term{clock: lateClock{step: step}}
		if err := leader.checkClock(); errors.Is(err, ErrRestart) != wantsRestart {
			t.Errorf("checkClock() after a step of %s = %v, want a restart: %t", step, err, wantsRestart)
		}

		leader.opts.Store.Exclusive = true
		if err := leader.checkClock(); err != nil {
			t.Errorf("checkClock() in stadion dev = %v, want nil", err)
		}
	}
}
