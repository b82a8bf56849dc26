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
	if r.Actor.Allowed(auth.Update, core.Root) || len(ownership.NewRequests(tree, ch.Put)) == 0 {
		return nil
	}

	view := readWholeState(tree)
	// A restored version gets new service ports if its old ones have been assigned again, so those do not conflict.
	specs := deployments.ReleaseTakenPorts(view, ch, s.Plan)
	return s.Names.Check(view, r.Actor, ownership.NewRequests(tree, specs))
}

// ReservedPorts returns the value of core.Change.ReservedPorts. Without it, a team could name a free port in a label and
// wait until that port is assigned to another team.
func (s *Service) ReservedPorts(r access.Request, tree core.Tree, ch core.Change) map[int]bool {
	mayNeedPort := func(spec core.RunSpec) bool {
		app, isApp := spec.(*core.App)
		if !isApp {
			return false
		}
		current, exists := core.Lookup[*core.App](tree, app.ID)
		return !exists || !slices.Equal(current.ServicePorts(), app.ServicePorts())
	}

	if !r.Actor.IsRestricted() || !slices.ContainsFunc(ch.Put, mayNeedPort) {
		return nil
	}
	return s.Names.ReservedPorts(readWholeState(tree), ch.Put)
}

// readWholeState returns the state behind a tree that an admissionCheck receives. The check is repeated in the scheduler
// loop after any concurrent change of the tree, so two requests cannot both take a free name.
func readWholeState(tree core.Tree) *state.View {
	if reads, isReadSet := tree.(*ReadSet); isReadSet {
		tree = reads.record(readHistory, "")
	}
	if snapshot, isSnapshot := tree.(*state.Snapshot); isSnapshot {
		return &snapshot.View
	}
	return tree.(*state.View)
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
