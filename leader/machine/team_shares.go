package machine

import (
	"cmp"
	"slices"

	"stadion/core"
)

// payer identifies the shares of the server's limits that a change of the tree uses.
type payer struct {
	account string     // name of the share of the running deployments; see core.Deployment.ChargedTo
	scope   core.Scope // share of the state budget
	// isLimited is set if the change may use only a share of the running deployments.
	isLimited bool
	// isOwnerless is set for automatic work on a spec that has no owner.
	isOwnerless bool
}

// payerOf decides who is charged for a change. A user pays for their own requests. Automatic work is charged to the
// owner of the spec, whichever controller requests it, and an automatic rollback takes the place of the deployment that
// it reverts. If a spec has no owner, its team gets a share of the running deployments.
func (b *budgetKeeper) payerOf(ch core.Change, reverts rollback) payer {
	if !ch.By.IsAutomatic() {
		return payer{account: ch.By.User, scope: b.scope, isLimited: ch.IsRestricted}
	}
	if d, isRollback := b.state.Deployment(reverts.deploymentID); isRollback {
		return payer{account: accountOf(d), isLimited: true}
	}

	var id core.PathID // A controller changes one spec at a time.
	if len(ch.Put) > 0 {
		id = ch.Put[0].SpecID()
	} else if len(ch.Restart) > 0 {
		id = ch.Restart[0]
	}

	spec, exists := b.state.Spec(id)
	if !exists {
		return payer{account: ch.By.User, isLimited: true, isOwnerless: true}
	}
	if owner := spec.SpecVersionInfo().Owner; owner != (core.Owner{}) {
		return payer{account: owner.User, scope: owner.Scope, isLimited: true}
	}
	return payer{account: core.ControllerPrefix + string(core.TeamOf(spec).Scope), isLimited: true, isOwnerless: true}
}

// newOwner returns the owner of the specs that a change modifies, or the zero value if they keep their owners.
func (b *budgetKeeper) newOwner(ch core.Change) core.Owner {
	isUnrestricted := !ch.IsRestricted && b.scope == core.WholeTree
	if ch.By.IsAutomatic() || isUnrestricted {
		return core.Owner{}
	}
	return core.Owner{User: ch.By.User, Scope: b.scope}
}

// accountOf returns the name of the share that a running deployment uses.
func accountOf(d *core.Deployment) string { return cmp.Or(d.ChargedTo, d.By.User) }

// slotOf returns the name under which a deployment counts against the limit on running deployments.
func slotOf(d *core.Deployment) string { return cmp.Or(d.Slot, d.ID) }

// inheritedSlot returns the slot of the deployment that a change rolls back, or "" if there is none. Rollbacks are exempt
// from the limit, so the rollbacks of the parts of one request could otherwise take all slots.
func (b *budgetKeeper) inheritedSlot(ch core.Change, reverts rollback) string {
	id := reverts.deploymentID
	if len(ch.Replaces) > 0 {
		id = ch.Replaces[0]
	}
	if d, exists := b.state.Deployment(id); exists {
		return slotOf(d)
	}
	return ""
}

// countSlots returns the number of slots of all running deployments, and the number of slots that are charged to an
// account. It ignores the deployments with the given IDs.
func (b *budgetKeeper) countSlots(account string, ignored []string) (all, own int) {
	allSlots := make(map[string]bool)
	ownSlots := make(map[string]bool)
	for d := range b.state.Deployments() {
		if slices.Contains(ignored, d.ID) {
			continue
		}
		allSlots[slotOf(d)] = true
		if accountOf(d) == account {
			ownSlots[slotOf(d)] = true
		}
	}
	return len(allSlots), len(ownSlots)
}
