package machine

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const (
	safeAfterMs   = 5000   // a master has so long to show that it knows us before people are told
	safeRepeatMs  = 300000 // and they are told again this often
	safeDeclineMs = 5000   // filter of offers that are not used meanwhile
	safeSeenMost  = 1000   // agents that are remembered from offers; to know a master by, a few are enough
	massLossMs    = 60000  // of instances lost within this time
)

// safeMode keeps everything as it is while what the master says is not to be believed: nothing is launched and no
// instance is given up. It is on from each registration until the master shows that it knows one of the agents or tasks
// that the state names, because a server that was pointed at another cluster would start everything there a second
// time; and when more than half of all instances vanish within a minute. It ends when they are there again, or when
// somebody says so.
type safeMode struct {
	lost map[core.InstanceID]loss // instances that vanished and have not come back
	all  int                      // of so many, in a mass loss; replacements are not among them
}

// loss is the vanishing of one instance.
type loss struct {
	at      core.Timestamp
	tasks   []core.Task // a later launch of the instance is not its return
	running int         // instances of all specs before it
}

func (s *safeMode) init() { s.lost = make(map[core.InstanceID]loss) }

// masterDoubt is whether a master is the one that runs our tasks.
type masterDoubt struct {
	unconfirmed bool            // it has not shown yet that it knows us
	agents      map[string]bool // those that the state names, while unconfirmed
	seen        map[string]bool // those that offered in this term
}

func (d *masterDoubt) init() { d.seen = make(map[string]bool) }

// inSafeMode reports whether nothing is launched on an engine, and nothing of it given up.
func (m *Machine) inSafeMode(c *connection) bool { return c.doubt.unconfirmed || m.inMassLoss() }

func (m *Machine) inMassLoss() bool { return m.st.MassLoss() != nil }

func (m *Machine) anySafeMode() bool { return slices.ContainsFunc(m.connections, m.inSafeMode) }

// distrust begins with each registration. A master that has taken us as a new framework has said that the old one is
// gone.
func (m *Machine) distrust(c *connection, anew bool) {
	c.doubt.unconfirmed, c.doubt.agents = !anew, make(map[string]bool)
	m.timers.set(timerSafeMode, "", m.now+safeAfterMs)
}

// trust ends the doubt about a master: what it does not know is asked for again, and then believed.
func (m *Machine) trust(c *connection) {
	c.doubt.unconfirmed, c.doubt.agents = false, nil
	m.leaveSafeMode()
	m.budget.Continue() // this batch may be past the kills and launches that waited for it
}

// leaveSafeMode asks for the offers that were declined meanwhile, and lets go on what was put off.
func (m *Machine) leaveSafeMode() {
	if _, told := m.st.SafeMode(); !told || m.anySafeMode() {
		return
	}
	m.st.SetSafeMode("", 0)
	m.log(true, "", "safe mode has ended: instances are launched and replaced again")
	for d := range m.st.Deployments() {
		m.markActionsDirty(d)
	}
	for _, c := range m.connections {
		c.reconciling.ask()
		c.roles.Scan(func(_ string, s *roleState) bool {
			s.needsRevive = true
			return true
		})
	}
}

// named notes an agent that the state names.
func (s *masterDoubt) named(agent string) {
	if s.unconfirmed {
		s.agents[agent] = true
	}
}

// allNamed: a state without agents has nothing to lose.
func (m *Machine) allNamed(c *connection) {
	if c.doubt.unconfirmed && len(c.doubt.agents) == 0 {
		m.trust(c)
	}
}

// offers notes an agent by which the master can be known again when it registers us anew.
func (s *masterDoubt) offers(agent string) {
	if !s.unconfirmed && len(s.seen) < safeSeenMost {
		s.seen[agent] = true
	}
}

// declineInSafeMode looks for agents that the state names among those that offer, and declines what is offered in safe
// mode. It keeps the offers for a moment, undecided, while it is not known yet which agents the state names.
func (m *Machine) declineInSafeMode(c *connection) (undecided bool) {
	var unused []string
	for o := range m.queue.Held(c.engine) {
		if id := o.Agent.ID; c.doubt.unconfirmed && (c.doubt.agents[id] || c.doubt.seen[id]) {
			m.trust(c)
		}
		unused = append(unused, o.ID)
	}
	if !m.inSafeMode(c) || len(unused) == 0 {
		return false
	}
	if c.reconciling.looking {
		m.budget.Continue()
		return true
	}
	m.queue.RescindAll(c.engine)
	secs := float64(safeDeclineMs) / 1000
	m.call(c, offers.Decline{OfferIDs: unused, RefuseSeconds: &secs})
	return false
}

// isLost tells of an instance that ran and is lost without anybody's doing.
func (m *Machine) isLost(i *core.Instance) bool {
	return i.Condition.Lost() && i.ActiveSince != 0 && i.Goal == core.GoalRunning && i.KillReason == "" &&
		!goneByOperator(i) && !i.Spec.IsRun() && m.cfg.MassLossMin > 0
}

// recallLosses takes up the count of the last leader, as far as the lost instances are still known.
func (m *Machine) recallLosses(all []*core.Instance) {
	s, end := &m.safe, m.now
	if l := m.st.MassLoss(); l != nil {
		end = min(end, l.At)
	}
	recent := slices.DeleteFunc(all, func(i *core.Instance) bool { return !m.isLost(i) || i.Since+massLossMs <= end })
	_, running := m.st.Totals()
	for _, i := range recent {
		s.lost[i.ID] = loss{i.Since, i.Tasks, running + len(recent)}
	}
	if s.all = len(recent); s.all == 0 { // so that a mass loss ends when half of these are back
		m.st.SetMassLoss(nil)
	}
	m.tellSafeMode()
}

// vanished notes an instance that has just been lost.
func (m *Machine) vanished(old, i *core.Instance) {
	if old.Condition != core.Running || !m.isLost(i) {
		return
	}
	s := &m.safe
	_, running := m.st.Totals()
	s.lost[i.ID] = loss{m.now, i.Tasks, running + 1}
	if m.inMassLoss() || len(s.lost) < m.cfg.MassLossMin || 2*len(s.lost) <= running { // too few, however recent
		return
	}
	s.all = 0
	for id, l := range s.lost {
		if m.now >= l.at+massLossMs {
			delete(s.lost, id)
		} else {
			s.all = max(s.all, l.running)
		}
	}
	if len(s.lost) >= m.cfg.MassLossMin && 2*len(s.lost) > s.all {
		m.st.SetMassLoss(&state.MassLoss{At: m.now, Instances: len(s.lost)})
		m.tellSafeMode()
	}
}

// returned notes a task that lives, also one that was given up; when no more than half are missing, safe mode ends.
func (m *Machine) returned(id core.InstanceID, task core.TaskID) {
	s := &m.safe
	if !slices.ContainsFunc(s.lost[id].tasks, func(t core.Task) bool { return t.ID == task }) {
		return
	}
	delete(s.lost, id)
	if m.inMassLoss() && 2*len(s.lost) <= s.all {
		m.st.SetMassLoss(nil)
		clear(s.lost)
		m.leaveSafeMode()
	}
}

// tellSafeMode says why nothing is launched, again and again.
func (m *Machine) tellSafeMode() {
	if !m.anySafeMode() {
		return
	}
	why := ""
	if l := m.st.MassLoss(); l != nil { // a new leader knows only those that were not given up before
		why = fmt.Sprintf("%d instances vanished within a minute, more than half of all: they are kept as they are until most of them are there again",
			max(l.Instances, len(m.safe.lost)))
	}
	for _, c := range m.connections {
		if c.doubt.unconfirmed {
			why = fmt.Sprintf("the Mesos master %s knows none of the %d agents with our tasks or volumes: is it the right one (--master)",
				m.st.Connection(c.engine).MasterURL, len(c.doubt.agents))
		}
	}
	since := m.now
	if was, on := m.st.SafeMode(); on {
		since = was.Since
	}
	m.st.SetSafeMode(why, since)
	m.log(true, "", "safe mode, nothing is launched or given up: %s; DELETE /v2/safemode ends it, and what is lost is launched anew", why)
	m.timers.set(timerSafeMode, "", m.now+safeRepeatMs)
}

// endSafeMode is for somebody who knows better.
func (m *Machine) endSafeMode(id uint64) {
	m.st.SetMassLoss(nil)
	clear(m.safe.lost)
	for _, c := range m.connections {
		c.doubt.unconfirmed, c.doubt.agents = false, nil
	}
	m.leaveSafeMode()
	m.reply(id, nil, nil)
}
