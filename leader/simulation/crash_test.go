package simulation

import (
	"stadion/leader/machine"
	"stadion/offers"
)

// boundaries lists the points at which a server may crash (F1). A value of n means a crash once in n times. Rarely
// reached points have a higher probability, so that every test run covers all of them.
var boundaries = map[string]int{
	"inside the load":    0, // caused by a transaction fault, see trip
	"after the load":     12,
	"after an event":     3000,
	"after an update":    500,
	"after a request":    100,
	"before the commit":  800,
	"inside the commit":  0,
	"after the commit":   800,
	"after an answer":    100,
	"before a launch":    80,
	"after a launch":     80,
	"after a kill":       80,
	"after an ack":       500,
	"after a reconcile":  60,
	"after another call": 500,
	"after all effects":  1000,
}

// crashPointOf returns the crash point that follows an input.
func crashPointOf(ev machine.Input) string {
	switch e := ev.(type) {
	case machine.Request:
		return "after a request"
	case machine.EngineEvent:
		if _, ok := e.Event.(offers.StatusUpdate); ok {
			return "after an update"
		}
	}
	return "after an event"
}

// crashPointAfter returns the crash point that follows a call.
func crashPointAfter(c offers.Call) string {
	switch c.(type) {
	case offers.Accept:
		return "after a launch"
	case offers.Kill:
		return "after a kill"
	case offers.Acknowledge:
		return "after an ack"
	case offers.Reconcile:
		return "after a reconcile"
	}
	return "after another call"
}

// maybeCrash randomly crashes the server at the given point, and reports whether it is dead.
func (l *server) maybeCrash(where string) bool {
	if l.dead || !l.w.chance(l.w.opt.Crashes, boundaries[where]) {
		return l.dead
	}
	l.crash(where)
	return true
}

// crash simulates kill -9.
func (l *server) crash(where string) {
	w := l.w
	if l.dead {
		return
	}

	w.Deaths[where]++
	l.terminate("killed " + where)
	if l == w.leader {
		w.elect(500 + w.rnd.Int64N(5000))
	}
}
