package mesos

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"stadion/offers"
)

// roleNegotiation finds the roles that a master permits. A master rejects a whole call if one role is forbidden, and
// its error does not say which one. A role is therefore considered forbidden only if it was the only new role of a
// rejected call.
type roleNegotiation struct {
	own      []string // the server's roles, which do not depend on any definition
	accepted []string // the roles that the master last accepted; initially the server's roles
	oneByOne bool     // set after a rejection, until the master has accepted all wanted roles
}

// added returns the roles that the master has not accepted yet.
func (n *roleNegotiation) added(roles []string) []string {
	return without(without(roles, n.accepted), n.own)
}

// propose returns the wanted roles to request next. After a rejection, they include at most one new role.
func (n *roleNegotiation) propose(wanted []string) []string {
	added := n.added(wanted)
	if !n.oneByOne || len(added) < 2 {
		return wanted
	}
	return without(wanted, added[1:])
}

// accept records that the master has accepted a proposal.
func (n *roleNegotiation) accept(proposal, wanted []string) {
	n.accepted = proposal
	n.oneByOne = n.oneByOne && len(n.added(wanted)) > 0
}

// reject records that the master has rejected a proposal. It returns the forbidden role, or nil if that role is not
// known yet.
func (n *roleNegotiation) reject(proposal []string) (forbidden []string) {
	n.oneByOne = true
	added := n.added(proposal)
	switch len(added) {
	case 0: // The master has withdrawn its permission for a role.
		n.accepted = n.own
	case 1:
		return added
	}
	return nil
}

// hasOnlyOwn reports whether a proposal contains no role other than the server's.
func (n *roleNegotiation) hasOnlyOwn(proposal []string) bool {
	return len(without(proposal, n.own)) == 0
}

// roleRejectionMessages lists substrings of the error messages that a master sends when it rejects roles. A master
// rejects a role if the framework is not authorized to use it, if the role is missing from the master's --roles flag,
// or if the role is malformed. The wording of the authorization error changed in Mesos 1.10.
var roleRejectionMessages = []string{
	"Not authorized to use roles", "Not authorized to register framework", "Authorization failure",
	"is not valid: Roles {", "are not present in the master's --roles", "contains invalid role", "is not a valid role",
}

// isRoleRejection reports whether a message from the master is known to be a rejection of roles.
func isRoleRejection(msg string) bool {
	return slices.ContainsFunc(roleRejectionMessages, func(part string) bool { return strings.Contains(msg, part) })
}

// errRolesRejected means that a SUBSCRIBE with the roles of definitions has failed. The next one requests fewer roles.
var errRolesRejected = errors.New("the master rejected the roles")

// nextSubscription returns the subscription for a SUBSCRIBE call. It requests new roles only if the master has required
// a new subscription to change roles. A leader thus subscribes first with only the server's role, and a rejected
// SUBSCRIBE is always followed by one with fewer roles.
func (d *Driver) nextSubscription() subscription {
	d.mu.Lock()
	defer d.mu.Unlock()

	sub := d.subscription
	sub.claim = d.cfg.Gate.NextClaim()
	if d.subscribesToChangeRoles {
		sub.roles = d.roles.propose(sub.roles)
	} else {
		sub.roles = d.roles.accepted
	}
	d.subscribesToChangeRoles = false
	return sub
}

// handleRejectedSubscribe handles an error that the master has returned for a SUBSCRIBE with the given roles. Whatever
// the message says, the roles of definitions are suspected first, because an authorizer module has its own messages.
// It returns nil if the error has nothing to do with roles.
func (d *Driver) handleRejectedSubscribe(roles []string, message string) error {
	if d.roles.hasOnlyOwn(roles) {
		if isRoleRejection(message) {
			return fmt.Errorf("%w: %s. Change --mesos_role, or permit the role in the master's --acls and --roles",
				errOwnRoleRejected, message)
		}
		return nil
	}

	d.mu.Lock()
	forbidden := d.roles.reject(roles)
	d.mu.Unlock()
	if forbidden != nil {
		d.emit(offers.RoleRejected{Roles: forbidden, Message: message})
	}
	return fmt.Errorf("%w: %s", errRolesRejected, message)
}

// updateRoles sends UPDATE_FRAMEWORK until the framework has all roles of the call that the master permits. It then
// emits RoleRejected for each of the other roles. An error means that the stream is no longer usable.
func (s *session) updateRoles(p *pipeline, c offers.UpdateFramework) error {
	d := s.d
	var rejections []offers.Event
	defer func() { d.queueEvents(rejections) }()

	wanted := c.Roles
	for {
		d.mu.Lock()
		proposal := subscription{
			id:         s.subscription.id,
			roles:      d.roles.propose(wanted),
			suppressed: c.Suppressed,
			claim:      s.subscription.claim,
		}
		d.mu.Unlock()

		rejection, err := s.sendUpdate(p, proposal)
		switch {
		case err != nil:
			return err
		case rejection == nil:
			s.roles = proposal.roles
			d.mu.Lock()
			d.roles.accept(proposal.roles, wanted)
			d.mu.Unlock()
			if len(proposal.roles) == len(wanted) {
				return nil
			}
		case !isRoleRejection(rejection.body):
			return s.handleUnsupportedUpdate(proposal, rejection)
		case d.roles.hasOnlyOwn(proposal.roles):
			d.cfg.Log.Warn("Mesos rejected the server's role", zap.Error(rejection))
			return nil
		default:
			d.mu.Lock()
			forbidden := d.roles.reject(proposal.roles)
			d.mu.Unlock()
			if forbidden != nil {
				wanted = without(wanted, forbidden)
				rejections = append(rejections, offers.RoleRejected{Roles: forbidden, Message: rejection.body})
			}
		}
	}
}

// sendUpdate sends one UPDATE_FRAMEWORK call. It returns the master's rejection, or nil if the call was accepted. An
// error means that the stream is no longer usable.
func (s *session) sendUpdate(p *pipeline, sub subscription) (rejection *responseError, err error) {
	body, err := s.d.cfg.encodeUpdate(sub)
	if err != nil {
		return nil, fmt.Errorf("update roles: %w", err)
	}

	rejection, err = p.exchangeOne(s.ctx, body)
	if err != nil {
		return nil, fmt.Errorf("update roles: %w", err)
	}
	return rejection, nil
}

// handleUnsupportedUpdate handles an UPDATE_FRAMEWORK call that the master has rejected for a reason other than its
// roles. If the call would have changed anything, it returns an error, so that the change is made by a new SUBSCRIBE.
//
// Masters before 1.9 always reject UPDATE_FRAMEWORK. Newer masters reject it if the framework's user or checkpoint
// setting has changed since registration, although SUBSCRIBE ignores such a change. See recordings 02 and 17 in
// compat-tests/mesosproto/FACTS.md.
func (s *session) handleUnsupportedUpdate(update subscription, rejection *responseError) error {
	d := s.d
	d.cfg.Log.Warn("Mesos rejected UPDATE_FRAMEWORK", zap.Error(rejection))

	hasSameRoles := slices.Equal(s.roles, update.roles)
	if hasSameRoles && isSameSet(s.subscription.suppressedRoles(), update.suppressedRoles()) {
		return nil
	}

	d.mu.Lock()
	d.subscribesToChangeRoles = true
	d.mu.Unlock()
	return fmt.Errorf("%w: %w", ErrUpdateRejected, rejection)
}

// subscribedRoles returns those roles of a REVIVE or SUPPRESS call that the framework has, and whether to send the
// call. The master ignores the whole call if it names any other role.
func (s *session) subscribedRoles(roles []string) (subscribed []string, send bool) {
	subscribed = filter(roles, func(role string) bool { return slices.Contains(s.roles, role) })
	return subscribed, len(subscribed) > 0 || len(roles) == 0
}

func isSameSet(a, b []string) bool { return len(without(a, b)) == 0 && len(without(b, a)) == 0 }
