package state

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// MaxGateways is the maximum number of registered gateways.
const MaxGateways = 2000

// TableGateway holds the registered gateways, by ID.
var TableGateway = declareTable("gateways", schema[*core.Gateway]{
	key:  func(g *core.Gateway) string { return g.ID },
	load: func(s *State, key string, g *core.Gateway) { ordered.Put(&s.gateways, key, g) },
	rows: func(v *View, add func(string, *core.Gateway)) { addAll(&v.gateways, add) },
})

// Gateway returns the registered gateway with the given ID.
func (v *View) Gateway(id string) (*core.Gateway, bool) { return ordered.Get(&v.gateways, id) }

// Gateways iterates over the registered gateways, ordered by ID.
func (v *View) Gateways() iter.Seq[*core.Gateway] { return valuesWithPrefix(&v.gateways, "") }

// GatewayCount returns the number of registered gateways.
func (v *View) GatewayCount() int { return ordered.Len(&v.gateways) }

// AreAllGatewaysLate reports whether gateways are registered, and none of them follows the leader.
func (v *View) AreAllGatewaysLate() bool {
	for g := range v.Gateways() {
		if !g.IsLate {
			return false
		}
	}
	return v.GatewayCount() > 0
}

// HasLateGateway reports whether any gateway does not follow the leader.
func (v *View) HasLateGateway() bool {
	for g := range v.Gateways() {
		if g.IsLate {
			return true
		}
	}
	return false
}

// IsGatewayGroupLate reports whether a load balancer group has gateways, and none of them follows the leader.
func (v *View) IsGatewayGroupLate(group string) (isLate bool) {
	for g := range v.Gateways() {
		if !g.ServesAll && !slices.Contains(g.Groups, group) {
			continue
		}
		if !g.IsLate {
			return false
		}
		isLate = true
	}
	return isLate
}

// PutGateway stores a gateway.
func (s *State) PutGateway(g *core.Gateway) {
	ordered.Put(&s.gateways, g.ID, g)
	s.record(TableGateway, g.ID, g)
}

// RemoveGateway deletes a gateway, if it exists.
func (s *State) RemoveGateway(id string) {
	_, had := ordered.Delete(&s.gateways, id)
	if had {
		s.record(TableGateway, id, nil)
	}
}
