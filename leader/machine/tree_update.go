package machine

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/fair"
	"stadion/deployments"
	"stadion/leader/observed"
)

const cancelledReason = "The upgrade has been cancelled" //nolint:misspell // Marathon's message

// usersOnlyFraction reserves 1/8 of the running deployments for users. Specs without an owner can belong to any number of
// teams, so the shares alone would let automatic work on them reach the limit.
const usersOnlyFraction = 8

// updateTree handles an UpdateTree command.
func (m *Machine) updateTree(id uint64, c UpdateTree) {
	ch := c.Change
	if c.Base != m.st.TreeVersion() && c.Rebase != nil {
		rebased, err := c.Rebase(&m.st.View)
		if err != nil {
			m.reply(id, nil, err)
			return
		}
		ch = rebased
	}
	res, err := m.applyChange(ch, c.Origin, rollback{})
	m.reply(id, res, err)
}

// applyChange stores a change of the tree and starts its deployment, both in the same batch. On an error it changes
// nothing.
func (m *Machine) applyChange(ch core.Change, origin *RequestOrigin, reverts rollback) (UpdateResult, error) {
	groupID := ch.GroupID
	if groupID == "" {
		groupID = core.Root
	}
	ch.Owner = m.newOwner(ch)
	prepared, err := m.prepareChange(ch)
	if err == nil {
		err = deployments.CheckRemovedTargets(&m.st.View, ch, prepared.Update, m.appsBoundTo(prepared.Removed))
	}
	if err != nil {
		m.publishFailedChange(groupID, err.Error())
		return UpdateResult{}, err
	}
	u := prepared.Update
	d := &core.Deployment{ID: m.newUUID(), Version: u.Version, Steps: u.Steps, Specs: u.Changes, Groups: u.GroupChanges,
		KillRequested: ch.KillRequested, StartedAt: m.now, By: ch.By, Move: ch.Move,
		DestroyRequest: ch.DestroyRequest}
	if ch.Rollback || ch.Restores {
		d.Rollout = &core.Rollout{IsRollback: ch.Rollback, Restores: ch.Restores}
	}
	if reverted, exists := m.st.Deployment(reverts.deploymentID); exists && ch.Move == nil && (reverts.reason != "" || reverts.isStop) {
		d.Origin = cmp.Or(reverted.Origin, reverted.ID)
	}
	payer := m.payerOf(ch, reverts)
	if payer.account != ch.By.User {
		d.ChargedTo = payer.account
	}
	d.Slot = m.inheritedSlot(ch, reverts)
	joined := m.joinedDeployment(ch, u)
	if joined == "" {
		err = m.admitDeployment(ch, d, payer, m.conflictsOf(ch, u.Steps, u.Unlocked))
	}
	if err == nil {
		err = m.admitTreeChange(ch, u, d, payer.scope)
	}
	if err == nil && !ch.Rollback {
		err = m.checkDaemonLimit(u, ch.Owner)
	}
	if err != nil {
		m.publishFailedChange(groupID, err.Error())
		return UpdateResult{}, err
	}
	remaining := m.supersedeDeployments(ch, prepared, reverts, d.ID)
	created := len(ch.Put)+len(ch.PutGroups) > 0 && len(u.Changes)+len(u.GroupChanges) > 0
	for _, c := range u.Changes {
		created = created && c.From == 0
	}
	m.storeReleases(ch, u)
	m.storeTree(u, ch.NoPlan)
	m.watchUsage(payer.scope)
	m.recordAutoscaledSpecs(d)
	res := UpdateResult{Version: u.Version, Deployment: joined}
	if !ch.NoPlan && joined == "" {
		res.Parts = m.startDeployments(ch, d)
		res.Deployment = d.ID
		res.Created = created
	}
	m.stopRequestedInstances(ch.KillRequested)
	for _, rest := range remaining {
		m.beginStep(rest, rest.CurrentStep)
	}
	for _, c := range u.Changes {
		before, _ := m.st.SpecAt(c.ID, c.From)
		m.publishWeightChange(c.ID, before)
		m.applyChangeToUnknownTasks(c, ch.By)
	}
	m.publish("group_change_success", "", core.GroupChanged{GroupID: groupID, Version: u.Version})
	m.publishOrigin(origin, ch, u, created)
	return res, nil
}

// nextVersion returns the version of the next change. Versions increase even if the clock goes back.
func (m *Machine) nextVersion() core.Timestamp { return max(m.now, m.st.TreeVersion()+1) }

func (m *Machine) publishFailedChange(group core.PathID, reason string) {
	m.publish("group_change_failed", "", core.GroupChanged{GroupID: group, Version: m.nextVersion(), Reason: reason})
}

// admitDeployment returns an error if a change exceeds the limit on running deployments, or if it conflicts with a
// running deployment and is not forced. Rollbacks and an operator's forced changes are exempt from the limit, because
// they are needed to clear stuck deployments once the limit is reached.
func (m *Machine) admitDeployment(ch core.Change, d *core.Deployment, p payer, conflicts []string) error {
	var replaced []string
	conflicts = slices.DeleteFunc(slices.Clone(conflicts), func(id string) bool {
		other, _ := m.st.Deployment(id)
		isReplaced := ch.Force || ch.Rollback || slices.Contains(ch.Replaces, id) || other.YieldsTo(ch.By)
		if isReplaced {
			replaced = append(replaced, id)
		}
		return isReplaced
	})
	isRepair := ch.Rollback || len(ch.Replaces) > 0 || (ch.Force || ch.Restores) && !ch.IsRestricted
	if !isRepair && !ch.NoPlan {
		if err := m.checkDeploymentLimit(p, replaced); err != nil {
			return err
		}
	}
	if len(conflicts) > 0 {
		err := &core.Error{Kind: core.Locked, Message: core.LockedMessage, Deployments: conflicts}
		m.publishDeployment("deployment_failed", d,
			core.DeploymentEnd{ID: d.ID, Plan: core.PlanOf(d), Reason: err.Message})
		return err
	}
	return nil
}

// checkDeploymentLimit returns an error if another deployment would exceed the limit. The deployments that the change
// replaces are not counted, and deployments that share a slot count once.
func (m *Machine) checkDeploymentLimit(p payer, replaced []string) error {
	limit := m.cfg.MaxRunningDeployments
	if m.st.DeploymentCount() < fair.UnreservedSlots(limit) {
		return nil
	}
	running, own := m.countSlots(p.account, replaced)
	if running >= limit {
		return &core.Error{Kind: core.LimitReached,
			Message: fmt.Sprintf("Max number (%d) of running deployments is achieved. "+
				"Wait for existing deployments to complete or cancel oneusing force=true parameter. "+
				"You can increase max deployment number "+
				"by using --max_running_deployments parameter "+
				"but be advised that this can have negative effects on the performance.", limit)}
	}
	countOwn := func() int { return own }
	if p.isLimited && !fair.CanAcquire(limit, running, countOwn) || p.isOwnerless && running >= limit-limit/usersOnlyFraction {
		return core.Errorf(core.LimitReached, "You have %d running deployments, and the remaining %d of %d are "+
			"reserved for other users. Wait for your deployments to complete, or cancel some of them.",
			own, limit-running, limit)
	}
	return nil
}

// recordAutoscaledSpecs stores, in the deployments that still lock the specs of a new deployment, that those specs have
// finished their part. Only the autoscaler can start a deployment of a locked spec.
func (m *Machine) recordAutoscaledSpecs(d *core.Deployment) {
	if !d.By.IsAutoscaler() {
		return
	}
	for _, c := range d.Specs {
		other, isLocked := m.st.DeploymentOf(c.ID)
		if isLocked && m.st.HasFinished(other, c.ID) && !slices.Contains(other.Autoscaled, c.ID) {
			updated := *other
			updated.Autoscaled = append(slices.Clone(other.Autoscaled), c.ID)
			m.st.PutDeployment(&updated)
		}
	}
}

// conflictsOf returns the sorted IDs of the running deployments that the steps of a change conflict with. The autoscaler
// may scale a spec that has finished its part of a deployment. For all other authors, that spec is still locked.
// The ignored specs cause no conflict.
func (m *Machine) conflictsOf(ch core.Change, steps []core.Step, ignored map[core.PathID]bool) []string {
	steps = slices.Clone(steps)
	for n := range steps {
		steps[n].Actions = slices.DeleteFunc(slices.Clone(steps[n].Actions), func(a core.Action) bool { return ignored[a.Spec] })
	}
	conflicts := deployments.Conflicts(steps, m.st.HolderOf)
	if !ch.By.IsAutoscaler() {
		conflicts = append(conflicts, deployments.Conflicts(steps, m.st.DeploymentOf)...)
		slices.Sort(conflicts)
	}
	return slices.Compact(conflicts)
}

// storeTree writes the new versions of specs, groups and the root. If amend is set, clients keep seeing the current
// version of the tree.
func (m *Machine) storeTree(u *deployments.Update, amend bool) {
	if u.Version == m.st.TreeVersion() {
		return // nothing changed
	}
	for _, s := range u.Specs {
		old, had := m.st.Spec(s.SpecID())
		if !had {
			m.inheritReservations(s)
		}
		m.st.PutSpec(s)
		if s.SpecVersionInfo().RestartedAt == u.Version {
			m.rereadSecrets(s)
			m.rereadSecrets(cmp.Or(observed.Fallback(&m.st.View, s.SpecID()), s))
		}
		m.registerDaemon(s)
		if !core.IsDaemon(old) && core.IsDaemon(s) {
			m.checkEarlierTasks(s.SpecID())
		}
		if had && old.SpecVersionInfo().Engine != s.SpecVersionInfo().Engine {
			m.rematch(s.SpecID())
		}
		m.addRole(s.SpecRole())
		m.markDirty(s.SpecID())
	}
	for _, id := range u.Removed {
		m.st.RemoveSpec(id)
		m.queue.SetDaemonTarget(id, nil)
		m.markDirty(id)
	}
	for i := range u.Groups {
		m.st.PutGroup(&u.Groups[i])
	}
	for _, id := range u.RemovedGroups {
		m.st.RemoveGroup(id)
	}
	root := &core.RootVersion{Version: u.Version, Specs: u.Changes, Groups: u.GroupChanges}
	if amend {
		root.Amends = m.st.VisibleVersion(m.st.TreeVersion())
	}
	m.st.SetRoot(root)
	m.gc.treeChanges++
	if m.gc.treeChanges >= gcAfterWrites {
		m.timers.setIfEarlier(timerSweep, "", m.now)
	}
}

// publishOrigin publishes the event that describes the API request. For a PUT of a pod, it chooses between
// pod_created_event and pod_updated_event. The API handler cannot make that choice, because a concurrent request may
// have created the pod first.
func (m *Machine) publishOrigin(o *RequestOrigin, ch core.Change, u *deployments.Update, created bool) {
	switch {
	case o == nil:
	case o.Event == "api_post_event":
		if app, ok := core.Lookup[*core.App](u.Target, o.App); ok {
			if o.Creates {
				sent := *ch.Put[0].(*core.App)
				sent.Version = app.Version
				app = &sent
			}
			m.publish(o.Event, o.App, core.APIPost{ClientIP: o.ClientIP, URI: o.URI, AppDefinition: app})
		}
	case created:
		m.publish("pod_created_event", o.App, core.PodChange{ClientIP: o.ClientIP, URI: o.URI})
	default:
		m.publish(o.Event, o.App, core.PodChange{ClientIP: o.ClientIP, URI: o.URI})
	}
}

// startDeployments starts the deployment of a change. If the change has Separately, it divides the deployment and
// returns the parts, of which the first keeps the deployment's ID.
func (m *Machine) startDeployments(ch core.Change, d *core.Deployment) []*core.Deployment {
	if !ch.Separately {
		m.startDeployment(d)
		return nil
	}
	parts := deployments.Separate(d, &m.st.View)
	for n, part := range parts {
		if n > 0 {
			part.ID = m.newUUID()
			part.Slot = slotOf(d)
		}
		m.startDeployment(part)
	}
	return parts
}

// startDeployment stores a deployment and starts its first step. A deployment without steps succeeds immediately.
func (m *Machine) startDeployment(d *core.Deployment) {
	if len(d.Steps) == 0 {
		m.finishMove(d)
		m.recordEndedDeployment(d, deploymentOutcome{result: core.ResultDone})
		m.publishDeployment("deployment_success", d, core.DeploymentEnd{ID: d.ID, Plan: core.PlanOf(d)})
		return
	}
	m.beginStep(d, 1)
}

func (m *Machine) publishDeployment(kind string, d *core.Deployment, body any) {
	m.b.Events = append(m.b.Events, core.Event{Type: kind, At: m.now, Body: body, Deployment: d.ID})
}
