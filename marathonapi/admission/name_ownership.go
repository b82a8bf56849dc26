package admission

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/auth/ownership"
	"stadion/marathonapi/types"
)

// CheckNames rejects a change that would take a host, path, service port, VIP or other name from another team.
func (s *Service) CheckNames(r access.Request, tree core.Tree, ch core.Change) error {
	if r.Actor.Allowed(auth.Update, core.Root) {
		return nil
	}
	requests := ownership.NewRequests(tree, ch.Put)
	if len(requests) == 0 {
		return nil
	}

	return checkWholeState(tree, func(view *state.View) error {
		// A restored version gets new service ports if its old ones have been assigned again, so those do not conflict.
		if specs := deployments.ReleaseTakenPorts(view, ch, s.Plan); !slices.Equal(specs, ch.Put) {
			return s.Names.Check(view, r.Actor, ownership.NewRequests(view, specs))
		}
		return s.Names.Check(view, r.Actor, requests)
	})
}

// PortReserver returns the value of core.Change.ReservedPorts for a tree. Without reserved ports, a team could name a free port in a
// label and wait until that port is assigned to another team.
type PortReserver func(core.Tree) map[int]bool

// NewPortReserver returns the PortReserver of a change. It applies to all trees on which the change is valid.
func (s *Service) NewPortReserver(r access.Request, tree core.Tree, ch core.Change) PortReserver {
	mayNeedPort := func(spec core.RunSpec) bool {
		app, isApp := spec.(*core.App)
		if !isApp {
			return false
		}
		current, exists := core.Lookup[*core.App](tree, app.ID)
		return !exists || !s.keepsServicePorts(current.ServicePorts(), app.ServicePorts())
	}

	if !r.Actor.IsRestricted() || !slices.ContainsFunc(ch.Put, mayNeedPort) {
		return func(core.Tree) map[int]bool { return nil }
	}

	added := ownership.LabelPorts(ch.Put)
	return func(tree core.Tree) map[int]bool { return s.Names.ReservedPorts(viewOf(tree), added) }
}

// keepsServicePorts reports whether an app certainly needs no new service port. The server reuses the current ports of an app that
// leaves all of them open, unless they are out of range.
func (s *Service) keepsServicePorts(current, requested []int) bool {
	isChosen := func(port int) bool { return port != 0 }
	if slices.ContainsFunc(requested, isChosen) {
		return slices.Equal(current, requested)
	}

	isOutOfRange := func(port int) bool { return port < max(1, s.Plan.PortMin) || port > s.Plan.PortMax }
	return len(requested) <= len(current) && !slices.ContainsFunc(current, isOutOfRange)
}

// SharedNameWarnings returns a warning for each name that a spec shares with another team.
func (s *Service) SharedNameWarnings(r access.Request, spec core.RunSpec) []types.Warning {
	var warnings []types.Warning
	for _, conflict := range s.Names.Conflicts(&r.Snap.View, r.Actor.AllRules(), []core.RunSpec{spec}) {
		field := strings.ReplaceAll(strings.TrimPrefix(conflict.Field, "/"), "/", ".")
		w := types.Warning{Field: field, Remedy: "choose another name, unless both teams mean to share it"}
		warnings = append(warnings, w.WithMessage(string(conflict.ID), conflict.Problem(r.Actor)))
	}
	return warnings
}
