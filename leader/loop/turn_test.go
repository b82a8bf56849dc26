package loop

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/machine"
)

// TestLongestIterationExpires checks that the longest loop iteration is remembered for one to two periods.
func TestLongestIterationExpires(t *testing.T) {
	var all iterationTracker
	start := time.Unix(1000, 0)
	at := func(periods float64) time.Time { return start.Add(time.Duration(periods * float64(iterationWindow))) }
	all.record(time.Second, at(0))
	all.record(time.Millisecond, at(0.1))
	for _, c := range []struct {
		periods float64
		want    time.Duration
	}{{0.5, time.Second}, {1.5, time.Second}, {2.6, 0}, {9, 0}} {
		if got := all.longest(at(c.periods)); got != c.want {
			t.Errorf("after %v periods: %v, want %v", c.periods, got, c.want)
		}
	}
	all.record(time.Minute, at(9))
	if got := all.longest(at(12)); got != 0 {
		t.Errorf("longest() after three idle periods = %v, want 0", got)
	}
}

// TestIterationIncludesMachineTime checks that time spent in the machine counts toward the duration of an iteration.
func TestIterationIncludesMachineTime(t *testing.T) {
	const slow = 20 * time.Millisecond
	b := start(t, func(b *rig, _ *Config) {
		b.m.stepped = func(ev machine.Input) {
			if _, ok := ev.(machine.HealthReport); ok {
				time.Sleep(slow)
			}
		}
	})
	b.Post(machine.HealthReport{})
	await(t, "the turn", func() bool { return b.MaxIteration() >= slow })
}

// replyMeter is a meter that reports the number of events in each batch that contains a reply.
type replyMeter struct {
	nopMeter
	events chan int
}

func (a replyMeter) Settled(b *machine.Batch, events int, _ time.Duration) {
	if len(b.Replies) > 0 {
		a.events <- events
	}
}

// A command that arrives when the inbox is full is answered after only a small part of the queued events.
func TestACommandDoesNotWaitForAllEvents(t *testing.T) {
	held, release, meter := make(chan bool), make(chan bool), replyMeter{events: make(chan int, 1)}
	b := start(t, func(b *rig, c *Config) {
		c.Meter = meter
		b.m.stepped = func(ev machine.Input) {
			if h, ok := ev.(machine.HealthReport); ok && h.Cause == "hold" {
				held <- true
				<-release
			}
		}
	})
	b.Post(machine.HealthReport{Cause: "hold"})
	<-held
	for range 3 * maxInputsPerDrain {
		b.Post(machine.HealthReport{})
	}
	got := b.submit("/a")
	await(t, "the command in the inbox", func() bool { return len(b.commands) == 1 })
	close(release)
	c := b.commit(t)
	if n := <-meter.events; n > maxInputsPerDrain+2 {
		t.Errorf("the command's batch has too many events: %d", n)
	}
	c.result <- nil
	if a := <-got; a.err != nil {
		t.Error(a.err)
	}
}

// A backlog of slow commands must not keep a batch open. No client would get a reply, and the leader would resign as stalled.
func TestSlowCommandsDoNotKeepABatchOpen(t *testing.T) {
	const backlog = 8
	held, release := make(chan bool), make(chan bool)
	b := start(t, func(b *rig, _ *Config) {
		b.m.stepped = func(ev machine.Input) {
			switch ev.(type) {
			case machine.HealthReport:
				held <- true
				<-release
			case machine.Request:
				time.Sleep(maxDrainTime / 2)
			}
		}
	})

	b.Post(machine.HealthReport{})
	<-held
	for n := range backlog {
		b.submit(core.PathID(fmt.Sprint("/app", n)))
	}
	await(t, "the commands in the inbox", func() bool { return len(b.commands) == backlog })
	close(release)

	first := b.commit(t)
	if len(first.writes) > 2 {
		t.Errorf("the first batch has %d commands, want at most 2", len(first.writes))
	}
	first.result <- errors.New("the test has ended")
}
