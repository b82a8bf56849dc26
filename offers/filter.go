package offers

import (
	"cmp"
	"slices"

	"stadion/core"
)

// The labels that identify this framework's reservations.
const (
	labelFramework   = "marathon_framework_id"
	labelReservation = "marathon_task_id"
)

// resourceFilter selects the resources of an offer that a waiting instance may use.
type resourceFilter struct {
	roles                     []string          // accepted roles; if empty, the next two fields apply
	acceptStar, acceptOwnRole bool              // accept resources of the role "*" and of the instance's own role
	unreservedOnly            bool              // accept only unreserved resources, for a new reservation
	role                      string            // the instance's role
	reservation               *core.Reservation // if set, accept only resources of this reservation
	framework                 string            // this framework's ID; used if the reservation names no framework
}

// accepts reports whether the waiting instance may use r. A persistent volume is never used as plain disk. A resource
// with reservation labels belongs to a resident instance, and only that instance may use it.
func (f *resourceFilter) accepts(r *Resource) bool {
	if r.Revocable || r.isVolume() {
		return false
	}

	if f.reservation != nil {
		return f.inReservation(r)
	}
	if f.unreservedOnly {
		return len(r.Reservations) == 0
	}
	if !f.acceptsRole(r.Role()) {
		return false
	}

	for i := range r.Reservations {
		for j := range r.Reservations[i].Labels {
			if k := r.Reservations[i].Labels[j].Key; k == labelFramework || k == labelReservation {
				return false
			}
		}
	}
	return true
}

func (f *resourceFilter) acceptsRole(role string) bool {
	if len(f.roles) > 0 {
		return slices.Contains(f.roles, role)
	}

	if f.acceptStar && role == "*" {
		return true
	}
	return f.acceptOwnRole && role == f.role
}

func (f *resourceFilter) inReservation(r *Resource) bool {
	if r.Role() != f.role {
		return false
	}
	fw, id := ReservationLabels(r)
	return id == f.reservation.ID && fw == cmp.Or(f.reservation.Framework, f.framework)
}

// ReservationLabels returns the framework ID and reservation ID in the labels of a resource. The result for a missing
// label is "".
func ReservationLabels(r *Resource) (framework, reservation string) {
	if n := len(r.Reservations); n > 0 {
		for _, l := range r.Reservations[n-1].Labels {
			switch l.Key {
			case labelFramework:
				framework = l.Value
			case labelReservation:
				reservation = l.Value
			}
		}
	}
	return framework, reservation
}

// acceptedRolesFilter returns the filter for a spec without a reservation. If the spec lists no accepted roles,
// --accepted_resource_roles_default_behavior determines the roles.
func acceptedRolesFilter(cfg *Config, c *Compiled, role string) resourceFilter {
	return resourceFilter{
		role:          role,
		roles:         c.roles,
		acceptStar:    cfg.AcceptedRolesDefault != "reserved",
		acceptOwnRole: cfg.AcceptedRolesDefault != "unreserved",
	}
}
