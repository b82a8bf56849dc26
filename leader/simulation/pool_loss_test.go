package simulation

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// poolLoss is the way in which most agents of a world are lost permanently.
type poolLoss int

const (
	noPoolLoss    poolLoss = iota
	poolRemoved            // the engine confirms after a while that the agents are gone
	poolAbandoned          // the agents stay unreachable forever
)

const (
	safeModeTimeoutMs = 90_000
	fleetSize         = 6 // instances of each of the two apps that cover the agents of an engine
	seenSafeMode      = "batches in safe mode: "
)

// planPoolLoss deploys two fleets on each engine, and plans the loss of its agents and one outage of the leader's network.
func (w *World) planPoolLoss() {
	for n, m := range w.masters {
		for _, name := range []string{"/fleet", "/spare"} {
			w.clock.after(0, func() { w.client.deployFleet(core.PathID(fmt.Sprint(name, n)), m.engine) })
		}
		w.clock.after(w.opt.Span/4+w.rnd.Int64N(w.opt.Span/2), m.losePool)
	}

	w.clock.after(w.rnd.Int64N(w.opt.Span/2), func() {
		w.isolatedUntil = w.clock.now + core.Timestamp(w.rnd.Int64N(w.opt.Span/2))
		w.tracef("the leader reaches no task for %d ms", w.isolatedUntil-w.clock.now)
	})
}

// deployFleet creates a health-checked app that is spread over all agents of an engine, and retries until it exists.
func (c *client) deployFleet(id core.PathID, e core.Engine) {
	if l := c.w.leader; l.isServing() {
		if _, exists := l.snap.Spec(id); exists {
			return
		}

		a := c.app("/g9/app9", 0)
		a.ID, a.Instances, a.RequirePorts, a.PortDefinitions[0].Port = id, fleetSize, false, 0
		a.Labels[offers.LabelEngine] = e.String()
		a.Constraints = []core.Constraint{{Field: "hostname", Operator: "GROUP_BY"}}
		a.HealthChecks = []core.HealthCheck{{Protocol: "HTTP", Path: new("/"), PortIndex: new(0), IntervalSeconds: 20,
			TimeoutSeconds: 2, GracePeriodSeconds: 5, MaxConsecutiveFailures: 2}}
		c.put(l, a, true)
	}

	c.w.clock.after(5000, func() { c.deployFleet(id, e) })
}

// losePool switches off all agents of the engine, or all but one. New machines join later.
func (m *master) losePool() {
	w := m.w
	silentMs := 1000 + w.rnd.Int64N(40000)
	for _, a := range slices.Clone(m.agents[w.rnd.IntN(2):]) {
		w.tracef("agent %s is switched off", a.info.ID)
		a.partitioned, a.recovering, a.abandoned = true, false, true
		w.changed = true
		m.rescindAgentOffer(a)
		for _, t := range a.tasks {
			t.wasUnreachable = true
			if t.Alive() {
				t.End = w.clock.now
			}
		}

		w.clock.after(silentMs+w.rnd.Int64N(5000), func() {
			a.recovering = false
			m.markLost(a)
		})
		w.clock.after(silentMs+w.rnd.Int64N(2*safeModeTimeoutMs), func() {
			if w.opt.PoolLoss == poolAbandoned {
				m.addAgent()
				return
			}
			a.abandoned = false
			m.remove(a)
		})
	}
}

// checkSafeModes counts the causes of safe mode, and fails if one that has a timeout outlasts it.
func (j *checker) checkSafeModes(l *server) {
	for _, mode := range l.m.State().SafeModes() {
		j.checkOutageCause(l, mode)
		if j.w.opt.PoolLoss != noPoolLoss {
			j.w.Seen[seenSafeMode+string(mode.Cause)]++
		}
		if mode.Until != 0 && l.now() > mode.Since+safeModeTimeoutMs && !l.m.HasPendingWork() {
			j.w.fail("F16: safe mode outlasts its timeout: %+v", mode)
		}
	}
}
