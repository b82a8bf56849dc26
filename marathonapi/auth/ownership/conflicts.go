package ownership

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/routing"
)

// maxConflicts limits the conflicts that one call returns.
const maxConflicts = 20

// NewRequests returns the claims of specs that their current definitions in tree do not have.
func NewRequests(tree core.Tree, specs []core.RunSpec) []routing.Claim {
	var requests []routing.Claim
	for _, spec := range specs {
		isHeld := map[routing.Name]bool{}
		if current, exists := tree.Spec(spec.SpecID()); exists {
			if auth.IsOnlyScaled(current, spec) { // Finding the claims is most of the cost of an unchanged definition.
				continue
			}
			for _, claim := range routing.Claims(current) {
				isHeld[claim.Name] = true
			}
		}

		for _, claim := range routing.Claims(spec) {
			if !isHeld[claim.Name] {
				requests = append(requests, claim)
			}
		}
	}
	return requests
}

// Check returns a *core.Error of kind Invalid if a request would take traffic from an app or pod that the actor may not
// update. The error names such an app only if the actor may view it.
func (x *Index) Check(view *state.View, actor *auth.Actor, requests []routing.Claim) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.update(view)

	var violations core.Violations
	count := 0
	for _, request := range requests {
		problem := x.findProblem(actor, request)
		if problem == "" {
			continue
		}
		violations.Add(request.Field, problem)
		count++
		if count == maxConflicts {
			break
		}
	}
	return violations.Err(core.ValidationFailedMessage)
}

// findProblem returns the reason to reject a request, or "". The caller holds mu.
func (x *Index) findProblem(actor *auth.Actor, request routing.Claim) string {
	const share = "ask an administrator to share it by deploying this definition"
	isOwn := func(id core.PathID) bool { return id == request.ID || actor.Allowed(auth.Update, id) }
	own := x.listOwnClaims(request.Name, isOwn)

	isHeld := func(c *routing.Claim) bool { return c.Name == request.Name }
	if request.IsForAllHosts() && !slices.ContainsFunc(own, isHeld) && !actor.Allowed(auth.Update, core.Root) {
		return fmt.Sprintf("%s of %s can affect the hosts of every team; list a few hosts of your own, or %s",
			request.Name, request.ID, share)
	}

	rival := x.findRival(&request, own, isOwn)
	if rival == nil {
		return ""
	}
	if !rival.isCurrent {
		return fmt.Sprintf("%s of %s conflicts with an earlier version of %s, which a rollback can still restore; choose "+
			"another name, or wait until that version has been replaced", request.Name, request.ID, describe(actor, rival.id))
	}
	return fmt.Sprintf("%s of %s conflicts with %s; choose another name, or %s", request.Name, request.ID,
		describe(actor, rival.id), share)
}

// describe returns the ID of another team's app if the actor may view it.
func describe(actor *auth.Actor, id core.PathID) string {
	if actor.Allowed(auth.View, id) {
		return string(id) + " of another team"
	}
	return "an app of another team"
}

// Conflict is a name of an app or pod that competes with a name of another team.
type Conflict struct {
	routing.Claim
	Other core.PathID // the app or pod of the other team
}

// Problem returns a phrase that follows the ID of the spec. It names the other app only if the actor may view it. A nil actor
// may view everything.
func (c Conflict) Problem(actor *auth.Actor) string {
	return fmt.Sprintf("shares %s with %s", c.Name, describe(actor, c.Other))
}

// Conflicts returns the names of specs that compete with the current definitions of other teams, up to 20 for each
// spec. Such names are older than the permissions file, or an administrator has shared them.
func (x *Index) Conflicts(view *state.View, rules *auth.Rules, specs []core.RunSpec) []Conflict {
	if rules == nil {
		return nil
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	x.update(view)

	var conflicts []Conflict
	for _, spec := range specs {
		h := findHolder(x.holders[spec.SpecID()], spec)
		if h == nil {
			h = newHolder(spec)
		}

		isOwn := rules.TeamOf(h.id)
		limit := len(conflicts) + maxConflicts
		for _, claim := range h.claims {
			rival := x.findRival(&claim, nil, isOwn)
			if rival != nil && rival.isCurrent && len(conflicts) < limit {
				conflicts = append(conflicts, Conflict{Claim: claim, Other: rival.id})
			}
		}
	}
	return conflicts
}

// FindServiceConflict returns the first of specs whose requested Service name belongs to another app or pod, or nil. Each
// of specs must request a name. One change cannot pass a name from one app to another, because the apps can be rolled
// back separately.
func FindServiceConflict(view *state.View, specs []core.RunSpec) core.RunSpec {
	holders := map[string][]core.PathID{}
	for id, versions := range findHeldVersions(view, view.SpecIDsInUse()) {
		for _, version := range versions {
			if name := core.RequestedServiceName(version.spec); name != "" {
				holders[name] = append(holders[name], id)
			}
		}
	}

	for _, spec := range specs {
		name := core.RequestedServiceName(spec)
		if slices.ContainsFunc(holders[name], func(id core.PathID) bool { return id != spec.SpecID() }) {
			return spec
		}
		holders[name] = append(holders[name], spec.SpecID())
	}
	return nil
}
