package machine

import (
	"cmp"
	"slices"

	"github.com/tidwall/btree"

	"stadion/core"
	"stadion/offers"
)

const (
	roleRetryMs = 300000 // a refused role is tried again this often (D-49)
	roleAloneMs = 2000   // of roles that were refused together each is tried alone, so long after another
	roleIdleMs  = 600000 // a role that nothing uses is given up after this long (D-43)
	roleEveryMs = 60000  // how often the use of roles is looked at
	reviveBurst = 5      // revives that may follow each other at once after a rest
)

// subscription is the roles of the framework at one engine: for which of them it wants offers, and when it may ask
// again (behaviour.md 5.8).
type subscription struct {
	announced bool // the engine knows our roles in this connection
	roles     btree.Map[string, *roleState]
	sent      []string // roles of the last UPDATE_FRAMEWORK or SUBSCRIBE
}

// roleState is one role of the subscription.
type roleState struct {
	wanted         bool           // what the master was told
	needsRevive    bool           // specs wait that are younger than the last revive
	spentUntil     core.Timestamp // when the rest for all revives so far is over
	repeatReviveAt core.Timestamp // when to repeat it once, zero if not
	refused        bool           // the master refuses it
	retryAfter     core.Timestamp // when a refused role is tried again
	idleSince      core.Timestamp // since when nothing uses it, zero while something does
}

// role is the state of a role, which becomes one of the framework.
func (k *subscription) role(role string) *roleState {
	if role == "" {
		role = "*"
	}
	s, ok := k.roles.Get(role)
	if !ok {
		s = &roleState{}
		k.roles.Set(role, s)
	}
	return s
}

// mayReviveAt is when the role may be revived again: once an interval, but several times in a row after a rest, so that
// the waves of an upgrade and apps that are created one after the other do not wait for each other.
func (s *roleState) mayReviveAt(interval core.Timestamp) core.Timestamp {
	return s.spentUntil - (reviveBurst-1)*interval
}

// registered: a new connection knows nothing of what was wanted.
func (k *subscription) registered() {
	k.roles.Scan(func(_ string, s *roleState) bool {
		s.wanted, s.needsRevive, s.spentUntil, s.repeatReviveAt = false, true, 0, 0
		return true
	})
}

// addRole makes a role one of the framework.
func (m *Machine) addRole(role string) {
	for _, c := range m.connections {
		c.role(role)
	}
}

// refuseRoles quarantines roles that the principal may not use; they are tried again after a while (D-49). The master
// names all roles of the call that it refuses, not those that it means: of several at once each is soon tried alone.
func (m *Machine) refuseRoles(c *connection, roles []string, why string) {
	for n, r := range roles {
		s, after := c.role(r), core.Timestamp(roleRetryMs)
		if len(roles) > 1 {
			if s.refused {
				continue // known from before
			}
			after = core.Timestamp(n+1) * roleAloneMs
		}
		s.refused, s.retryAfter, s.wanted, s.repeatReviveAt = true, m.now+after, false, 0
		m.st.SetRefused(c.engine, r, cmp.Or(why, "the master refuses it"))
		m.timers.ensure(timerRevive, "", s.retryAfter)
	}
	c.announced = false
}

// retryRefused lets refused roles try again whose time has come.
func (m *Machine) retryRefused(c *connection) {
	c.roles.Scan(func(role string, s *roleState) bool {
		if s.refused && m.now >= s.retryAfter {
			s.refused, s.needsRevive = false, true
			m.st.SetRefused(c.engine, role, "")
		}
		return true
	})
}

// sweepRoles gives up the roles that no spec, instance or reservation has used for a while (D-43).
func (m *Machine) sweepRoles() {
	if m.connections[0].roles.Len() < 2 || m.now < m.rolesSweptAt+roleEveryMs {
		return
	}
	m.rolesSweptAt = m.now
	used := map[string]bool{m.cfg.MesosRole: true}
	for s := range m.st.SpecsBelow(core.Root) {
		used[s.SpecRole()] = true
	}
	for i := range m.st.Instances() {
		used[i.Role] = true
	}
	for _, c := range m.connections {
		for _, role := range c.roles.Keys() {
			s, _ := c.roles.Get(role)
			switch {
			case used[role]:
				s.idleSince = 0
			case s.idleSince == 0:
				s.idleSince = m.now
			case m.now >= s.idleSince+roleIdleMs:
				c.roles.Delete(role)
				m.st.SetRefused(c.engine, role, "")
			}
		}
	}
}

// wants tells whether offers of a role could be used now: to launch, or to free a reservation.
func (m *Machine) wants(role string) bool {
	return m.queue.Wants(role) || m.looksForReservations(role) || m.pendingUnreserve.Len() > 0 && m.unreservesIn(role)
}

// updateRoles tells an engine for which roles offers are wanted, and asks again for specs that began to wait since.
func (m *Machine) updateRoles(c *connection) {
	if !c.connected || !m.queue.Classify() {
		return
	}
	m.retryRefused(c)
	interval := core.Timestamp(m.cfg.MinReviveMs)
	var revive, suppress, roles, quiet []string
	c.roles.Scan(func(role string, s *roleState) bool {
		if s.refused {
			return true
		}
		roles = append(roles, role)
		want := m.wants(role) || !m.cfg.SuppressOffers
		if !want {
			quiet = append(quiet, role)
		}
		switch {
		case want && !s.wanted, want && s.needsRevive && m.now >= s.mayReviveAt(interval),
			want && s.repeatReviveAt != 0 && m.now >= s.repeatReviveAt:
			if !s.wanted || s.needsRevive {
				s.repeatReviveAt = m.now + 2*interval
			} else {
				s.repeatReviveAt = 0
			}
			s.wanted, s.needsRevive, s.spentUntil = true, false, max(m.now, s.spentUntil)+interval
			revive = append(revive, role)
		case !want && s.wanted, !want && !c.announced:
			s.wanted, s.needsRevive, s.repeatReviveAt = false, false, 0
			suppress = append(suppress, role)
		}
		if want && s.needsRevive {
			m.timers.ensure(timerRevive, "", s.mayReviveAt(interval))
		}
		if want && s.repeatReviveAt != 0 {
			m.timers.ensure(timerRevive, "", s.repeatReviveAt)
		}
		return true
	})
	if !c.announced || !slices.Equal(roles, c.sent) {
		m.call(c, offers.UpdateFramework{Roles: roles, Suppressed: quiet, Quieted: len(suppress)})
		c.announced, c.sent = true, roles
		suppress = nil
	}
	if len(suppress) > 0 {
		m.call(c, offers.Suppress{Roles: suppress})
	}
	if len(revive) > 0 {
		m.call(c, offers.Revive{Roles: revive})
	}
}
