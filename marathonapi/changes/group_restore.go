package changes

import (
	"errors"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/routing"
)

// deletion is the latest deletion of an app or pod. It may have been canceled or undone, so the spec may exist.
type deletion struct {
	core.SpecChange
	requestedAt core.Timestamp
}

// deletionHistory holds the facts from running and finished deployments that the tree no longer shows.
type deletionHistory struct {
	deletions []deletion
	// groups holds the changes and removals of groups by release. It has an entry for every release in the history.
	groups map[core.Timestamp][]core.GroupChange
}

// readDeletionHistory omits the deletions that precede the removal of their group, because they belong to another project.
func readDeletionHistory(v *state.View) deletionHistory {
	h := deletionHistory{groups: map[core.Timestamp][]core.GroupChange{}}
	isListed := map[core.PathID]bool{}
	removedAt := map[core.PathID]core.Timestamp{}

	add := func(version core.Timestamp, specs []core.SpecChange, groups []core.GroupChange) {
		h.groups[version] = append(h.groups[version], groups...)
		for _, g := range groups {
			if g.To == nil {
				removedAt[g.ID] = max(removedAt[g.ID], version)
			}
		}

		for _, c := range specs {
			if c.To == 0 && !isListed[c.ID] {
				isListed[c.ID] = true
				h.deletions = append(h.deletions, deletion{SpecChange: c, requestedAt: version})
			}
		}
	}
	for d := range v.Deployments() {
		add(d.Version, d.Specs, d.Groups)
	}
	for d := range v.EndedDeployments() {
		add(d.Version, d.Specs, d.Groups)
	}

	h.deletions = slices.DeleteFunc(h.deletions, func(d deletion) bool {
		for group := d.ID.Parent(); group != core.Root; group = group.Parent() {
			if removedAt[group] > d.requestedAt {
				return true
			}
		}
		return false
	})
	return h
}

// planRestorations restores the apps and pods that the given releases have deleted, unless their IDs are in use again.
func (c *Builder) planRestorations(deletions []deletion, versions []core.Timestamp) error {
	for _, d := range deletions {
		if _, exists := c.Request.Snap.Spec(d.ID); exists || !slices.Contains(versions, d.PartOf) {
			continue
		}

		// If the spec was deleted during a release of its own, its last definition is unproven.
		spec, isStored := c.Request.Snap.SpecAt(d.ID, d.From)
		if d.Undo != nil {
			if d.Undo.Fallback == 0 {
				continue
			}
			spec, isStored = c.Request.Snap.SpecAt(d.ID, d.Undo.Fallback)
		}
		if !isStored {
			return core.Errorf(core.Conflict, "The release has deleted %s, whose definition is no longer stored. "+
				"Deploy the earlier files instead.", d.ID)
		}
		c.members.restoredSpecs = append(c.members.restoredSpecs, spec)
	}
	return nil
}

// planGroupRestoration restores a group and the apps, pods and jobs that were deleted with it, unless they exist again.
func (c *Builder) planGroupRestoration(group core.PathID, deleted state.GroupDeletion) error {
	view, m := &c.Request.Snap.View, &c.members
	visible := slices.DeleteFunc(slices.Clone(deleted.Specs), func(s core.SpecChange) bool { return !c.Request.MayView(s.ID) })
	var jobs []*core.Job
	for _, d := range deleted.Jobs {
		if c.Request.MayViewJobKey(d.Job.Key) {
			jobs = append(jobs, d.Job)
		}
	}
	if len(visible)+len(jobs) == 0 && !c.Request.MayView(group) {
		return core.Errorf(core.NotFound, "%s has no release to roll back.", group)
	}

	for _, change := range visible {
		if _, exists := view.Spec(change.ID); exists {
			continue
		}

		if spec, isKnown := c.definitionBeforeDeletion(change); isKnown {
			m.restoredSpecs = append(m.restoredSpecs, spec)
		} else {
			m.lostSpecs = append(m.lostSpecs, change.ID)
		}
	}

	for _, g := range deleted.Groups {
		isRelated := g.ID.IsWithin(group) || group.IsWithin(g.ID)
		if _, exists := view.Group(g.ID); isRelated && !exists && c.Request.Actor.Allowed(auth.Update, g.ID) {
			m.undoneGroups = append(m.undoneGroups, g)
			m.recreatesGroups = true
		}
	}

	// As for an app, a missing permission rejects the whole request. A job that lacks a parent must not keep the apps away.
	for _, err := range c.planJobRestorations(jobs) {
		if e, isKnown := errors.AsType[*core.Error](err); !isKnown || e.Kind == core.Forbidden {
			return err
		}
		m.jobObstacles = append(m.jobObstacles, err.Error())
	}

	c.findLostJobs(group, deleted.At)
	return nil
}

// findLostJobs records the visible jobs of a group that have been deleted since the given time, and whose definitions have been
// dropped to keep the state within its budget.
func (c *Builder) findLostJobs(group core.PathID, since core.Timestamp) {
	view, m := &c.Request.Snap.View, &c.members
	for record := range view.HistoryRecords(core.TopicJobs) {
		key := core.JobKey(record.Name)
		_, exists := view.Job(key)
		_, isStored := view.DeletedJob(key)
		isLost := record.At >= since && !exists && !isStored && key.ID().IsBelow(group)
		if isLost && c.Request.MayViewJobKey(key) && !slices.Contains(m.lostJobs, key) {
			m.lostJobs = append(m.lostJobs, key)
		}
	}
}

// definitionBeforeDeletion returns the definition with which a deleted app or pod returns. If the spec was deleted during a
// release of its own, that is the version before the release.
func (c *Builder) definitionBeforeDeletion(change core.SpecChange) (core.RunSpec, bool) {
	if change.Undo != nil {
		if spec, isStored := c.Request.Snap.SpecAt(change.ID, change.Undo.Fallback); isStored {
			return spec, true
		}
	}

	spec, err := c.rollbackTarget(change.ID, nil)
	return spec, err == nil
}

// checkRemovalsAreSafe returns an error if the rollback would delete an app without restoring the app that it has replaced.
func (c *Builder) checkRemovalsAreSafe(h deletionHistory) error {
	view := &c.Request.Snap.View
	isRestored := map[core.PathID]bool{}
	for _, s := range c.members.restoredSpecs {
		isRestored[s.SpecID()] = true
	}

	abandonedAt := map[string]core.Timestamp{} // by route
	for _, d := range h.deletions {
		_, exists := view.Spec(d.ID)
		if last, isStored := view.SpecAt(d.ID, d.From); isStored && !exists && !isRestored[d.ID] {
			for _, route := range routing.DeclaredRoutes(last) {
				abandonedAt[route] = max(abandonedAt[route], d.requestedAt)
			}
		}
	}

	for _, id := range c.members.removedSpecs {
		spec, _ := view.Spec(id)
		createdAt := lastReleaseOf(view, spec).version
		if _, isInHistory := h.groups[createdAt]; !isInHistory {
			return core.Errorf(core.Conflict, "The release that created %s is no longer in the history, so the apps that it "+
				"deleted are unknown. Deploy the earlier files, or roll back the apps one by one.", id)
		}

		for _, route := range routing.DeclaredRoutes(spec) {
			if abandonedAt[route] >= createdAt {
				return core.Errorf(core.Conflict, "The rollback would delete %s, which has taken over %s from a deleted app. "+
					"Restore that app first: stadion rollback APP", id, route)
			}
		}
	}
	return nil
}

// restoreGroups adds the earlier dependencies and roles of groups to a rollback. A rollback that changes no spec is a repeated
// one, and leaves the existing groups alone.
func (c *Builder) restoreGroups(tree core.Tree, ch *core.Change) {
	if len(c.members.restoredSpecs)+len(c.members.removedSpecs) == 0 && !c.members.recreatesGroups {
		return
	}

	changes := slices.DeleteFunc(slices.Clone(c.members.undoneGroups), func(g core.GroupChange) bool {
		needsCreation := g.To == nil && !c.Request.Actor.Allowed(auth.Create, g.ID)
		return g.From == nil || needsCreation
	})
	deployments.RevertGroups(changes, tree, ch)
}
