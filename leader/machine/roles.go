package machine

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

const (
	roleRetryMs         = 300000 // interval at which a rejected role is retried
	roleIdleMs          = 600000 // time after which an unused role is removed from the framework
	roleSweepIntervalMs = 60000  // interval between checks for unused roles
	reviveBurst         = 5      // number of revives allowed in quick succession after an idle period
)

// subscription holds the framework's roles on one engine. It tracks which roles need offers and when each may be
// revived again.
type subscription struct {
	rolesSent bool // the roles have been sent over the current connection
	roles     ordered.Map[string, *roleState]
	sentRoles []string // roles of the last UPDATE_FRAMEWORK or SUBSCRIBE
}

// roleState is the state of one role in a subscription.
type roleState struct {
	revived        bool           // the last call for this role was a revive, not a suppress
	needsRevive    bool           // set if instances have started waiting since the last revive
	rateLimitUntil core.Timestamp // when all earlier revives will have stopped counting against the rate limit
	repeatReviveAt core.Timestamp // when the last revive is sent a second time; zero if it is not repeated
	rejected       bool           // the master has rejected the role
	retryAfter     core.Timestamp // when a rejected role is retried
	idleSince      core.Timestamp // when the role became unused; zero while it is in use
}

// role returns the state of a role, adding the role to the framework if it is new.
func (k *subscription) role(role string) *roleState {
	if role == "" {
		role = "*"
	}

	s, ok := ordered.Get(&k.roles, role)
	if !ok {
		s = &roleState{}
		ordered.Put(&k.roles, role, s)
	}
	return s
}

// nextReviveAt returns the earliest time at which the role may be revived again. The rate limit allows one revive per
// interval, with bursts of up to reviveBurst revives. Without bursts, the successive launches of a rolling upgrade
// would each wait for the interval, and so would apps that are created in quick succession.
func (s *roleState) nextReviveAt(interval core.Timestamp) core.Timestamp {
	return s.rateLimitUntil - (reviveBurst-1)*interval
}

// resetRoles resets the state of all roles for a new connection.
func (k *subscription) resetRoles() {
	for _, s := range ordered.All(&k.roles) {
		s.revived = false
		s.needsRevive = true
		s.rateLimitUntil = 0
		s.repeatReviveAt = 0
	}
}

// addRole adds a role to the framework on all engines.
func (m *Machine) addRole(role string) {
	for _, c := range m.connections {
		c.role(role)
	}
}

// suspendRejectedRoles suspends roles that the master has rejected, and schedules a retry.
func (m *Machine) suspendRejectedRoles(c *connection, roles []string, reason string) {
	for _, r := range roles {
		s := c.role(r)
		s.rejected = true
		s.retryAfter = m.now + roleRetryMs
		s.revived = false
		s.repeatReviveAt = 0
		m.state.SetRoleRejection(c.engine, r, cmp.Or(reason, "the master rejected the role"))
		m.timers.setIfEarlier(timerRevive, "", s.retryAfter)
	}

	c.rolesSent = false
}

// retryRejectedRoles enables the rejected roles whose retry time has come.
func (m *Machine) retryRejectedRoles(c *connection) {
	for role, s := range ordered.All(&c.roles) {
		if s.rejected && m.now >= s.retryAfter {
			s.rejected = false
			s.needsRevive = true
			m.state.SetRoleRejection(c.engine, role, "")
		}
	}
}

// sweepRoles removes the roles that no spec, instance or reservation has used for roleIdleMs.
func (m *Machine) sweepRoles() {
	if ordered.Len(&m.connections[0].roles) < 2 || m.now < m.rolesSweptAt+roleSweepIntervalMs {
		return
	}
	m.rolesSweptAt = m.now

	used := map[string]bool{m.cfg.MesosRole: true}
	for s := range m.state.SpecsBelow(core.Root) {
		used[s.SpecRole()] = true
	}
	for i := range m.state.Instances() {
		used[i.Role] = true
	}

	for _, c := range m.connections {
		for _, role := range ordered.Keys(&c.roles) {
			s, _ := ordered.Get(&c.roles, role)
			switch {
			case used[role]:
				s.idleSince = 0
			case s.idleSince == 0:
				s.idleSince = m.now
			case m.now >= s.idleSince+roleIdleMs:
				ordered.Delete(&c.roles, role)
				m.state.SetRoleRejection(c.engine, role, "")
			}
		}
	}
}

// reviveOffers asks an engine to send offers for a role, including resources that were declined earlier.
func (m *Machine) reviveOffers(e core.Engine, role string) {
	m.connection(e).role(role).needsRevive = true
}

// needsOffers reports whether offers for a role are needed now. Offers are needed to launch instances,
// and to find or release reservations.
func (m *Machine) needsOffers(role string) bool {
	return m.queue.WantsOffers(role) || m.volumes.needsOffers(role)
}

// updateRoles sends the list of roles to an engine if the list has changed. It suppresses the roles that need no offers
// and revives the roles that need offers.
func (m *Machine) updateRoles(c *connection) {
	// Until all waiting specs are classified, a role that needs offers could look idle and be suppressed.
	if !c.connected || !m.queue.Classify() {
		return
	}
	m.retryRejectedRoles(c)

	var roles, idleRoles, revive, suppress []string
	for role, s := range ordered.All(&c.roles) {
		if s.rejected {
			continue
		}
		roles = append(roles, role)

		if m.needsOffers(role) || !m.cfg.SuppressOffers {
			if m.reviveIfDue(s) {
				revive = append(revive, role)
			}
			continue
		}

		idleRoles = append(idleRoles, role)
		if s.revived || !c.rolesSent {
			s.revived = false
			s.needsRevive = false
			s.repeatReviveAt = 0
			suppress = append(suppress, role)
		}
	}

	// An update of the framework also suppresses the idle roles.
	if !c.rolesSent || !slices.Equal(roles, c.sentRoles) {
		m.call(c, offers.UpdateFramework{Roles: roles, Suppressed: idleRoles, NewlySuppressed: len(suppress)})
		c.rolesSent = true
		c.sentRoles = roles
	} else if len(suppress) > 0 {
		m.call(c, offers.Suppress{Roles: suppress})
	}

	if len(revive) > 0 {
		m.call(c, offers.Revive{Roles: revive})
	}
}

// reviveIfDue reports whether a role that needs offers must be revived now, and records the revive if so. It also sets the
// timer for the role's next revive.
func (m *Machine) reviveIfDue(s *roleState) bool {
	interval := core.Timestamp(m.cfg.MinReviveMs)
	isRequestDue := s.needsRevive && m.now >= s.nextReviveAt(interval)
	isRepetitionDue := s.repeatReviveAt != 0 && m.now >= s.repeatReviveAt
	isDue := !s.revived || isRequestDue || isRepetitionDue

	if isDue {
		// Each revive is repeated once, but a repetition is not.
		if !s.revived || s.needsRevive {
			s.repeatReviveAt = m.now + 2*interval
		} else {
			s.repeatReviveAt = 0
		}
		s.revived = true
		s.needsRevive = false
		s.rateLimitUntil = max(m.now, s.rateLimitUntil) + interval
	}

	if s.needsRevive {
		m.timers.setIfEarlier(timerRevive, "", s.nextReviveAt(interval))
	}
	if s.repeatReviveAt != 0 {
		m.timers.setIfEarlier(timerRevive, "", s.repeatReviveAt)
	}

	return isDue
}
