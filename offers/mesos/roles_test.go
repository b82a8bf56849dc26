package mesos_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/offers"
	"stadion/offers/mesos"
	"stadion/offers/minimesos"
)

// requestRoles requests roles as the state machine does: again after each subscription, and without the rejected roles.
// It returns the rejected roles as soon as there are at least minRejected and an offer for the role last has arrived.
func (l *testFramework) requestRoles(roles []string, last string, minRejected int) (rejected []string) {
	l.t.Helper()
	request := func() {
		l.Send([]offers.Call{offers.UpdateFramework{Roles: roles, Suppressed: roles}, offers.Revive{Roles: []string{"banned", last}}})
	}
	request()
	hasOffer := false
	seek(l, func(e offers.Event) bool {
		switch e := e.(type) {
		case offers.Subscribed:
			l.Send([]offers.Call{offers.UpdateFramework{Roles: roles, Suppressed: slices.DeleteFunc(slices.Clone(roles),
				func(r string) bool { return r == last })}})
		case offers.RoleRejected:
			rejected = append(rejected, e.Roles...)
			roles = slices.DeleteFunc(slices.Clone(roles), func(r string) bool { return slices.Contains(e.Roles, r) })
		case offers.ResourceOffers:
			for _, o := range e.Offers {
				hasOffer = hasOffer || o.Role == last
				l.Send([]offers.Call{offers.Decline{OfferIDs: []string{o.ID}, RefuseSeconds: new(0.0)}})
			}
		}
		return hasOffer && len(rejected) >= minRejected
	})
	return rejected
}

// D-49: the master's rejection lists all requested roles, but only the forbidden roles are reported and left out.
func TestForbiddenRolesOnMinimesos(t *testing.T) {
	long := strings.Repeat("x", 5000) // makes the rejection longer than the part of an error that the driver reads
	for name, user := range map[string]string{"by UPDATE_FRAMEWORK": "root", "by SUBSCRIBE": "nobody"} {
		t.Run(name, func(t *testing.T) {
			c := cluster(t, func(cfg *minimesos.Config) { cfg.ForbiddenRoles = []string{"banned", long} })
			first := newTestFramework(t, c.Addr(), "", nil)
			first.Stop(true)
			// The master rejects every UPDATE_FRAMEWORK of a framework whose user has changed.
			l := newTestFramework(t, c.Addr(), first.id, func(cfg *mesos.Config) { cfg.Framework.User = user })
			rejected := l.requestRoles([]string{"banned", "dev", "web", long, "zoo"}, "zoo", 2)
			if !slices.Equal(rejected, []string{"banned", long}) {
				t.Errorf("rejected roles = %.100s, want banned and the long role", fmt.Sprint(rejected))
			}
		})
	}
}
