package status

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// maxListedDeletions is the number of deleted apps, pods, groups and jobs that the result of a search mentions.
const maxListedDeletions = 5

// deletedGroup returns the deletion of a group if the client may know of it.
func (r *Reader) deletedGroup(id core.PathID) (state.GroupDeletion, bool) {
	d, wasDeleted := r.View.DeletedGroup(id)
	seesSpec := slices.ContainsFunc(d.Specs, func(c core.SpecChange) bool { return r.CanView(c.ID) })
	seesJob := slices.ContainsFunc(d.Jobs, func(j *core.DeletedJob) bool { return r.CanViewJob(j.Job.Key) })
	return d, wasDeleted && (seesSpec || seesJob || r.CanView(id))
}

// isRestorable reports whether a rollback of the ID would undo the deletion with the given version.
func (r *Reader) isRestorable(id core.PathID, version core.Timestamp) bool {
	if _, exists := r.View.Group(id); exists {
		return false
	}
	if _, deletion, isStored := r.View.DeletedSpec(id); isStored {
		return deletion.Version == version && r.CanView(id)
	}

	deletion, wasDeleted := r.deletedGroup(id)
	return wasDeleted && deletion.Version == version
}

// removedGroups returns the outermost visible groups within a group that a deployment has removed.
func (r *Reader) removedGroups(d *core.EndedDeployment, within core.PathID) (ids []core.PathID) {
	for _, g := range d.Groups {
		isRemoved := g.To == nil && g.ID.IsWithin(within) && r.CanView(g.ID)
		if isRemoved && !slices.ContainsFunc(ids, g.ID.IsBelow) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// restorableBy returns the ID whose rollback undoes a deployment that has deleted one group, app or pod, or "" if there is none.
func (h *historyBuilder) restorableBy(d *deployment) string {
	if d.ended == nil {
		return ""
	}

	id := d.Title
	if groups := h.removedGroups(d.ended, h.id); len(groups) == 1 && id.IsWithin(groups[0]) {
		id = groups[0]
	}
	if !h.isRestorable(id, d.ended.Version) {
		return ""
	}
	return string(id)
}

// restorableSpecs returns the first apps and pods that a deployment has deleted, and that a rollback would restore.
func (h *historyBuilder) restorableSpecs(d *deployment) (ids []core.PathID) {
	if d.ended == nil {
		return nil
	}

	for _, c := range d.changes {
		if c.HasRemoved() && len(ids) < types.DefaultLimit && h.isRestorable(c.ID, d.ended.Version) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// addDeletedEmptyGroups adds the deletions of groups without apps and pods, for which no deployment is listed.
func (h *historyBuilder) addDeletedEmptyGroups() {
	for d := range h.View.EndedDeployments() {
		for _, id := range h.removedGroups(d, h.id) {
			if slices.ContainsFunc(d.Specs, func(c core.SpecChange) bool { return c.ID.IsBelow(id) }) {
				continue
			}

			h.add(d.StartedAt, func() types.HistoryEvent {
				e := types.HistoryEvent{ChangeInfo: types.NewChangeInfo(d.StartedAt, d.By), Text: "deleted the group " + string(id)}
				if h.isRestorable(id, d.Version) {
					e.Restore = string(id)
				}
				return e
			})
		}
	}
}

// addDeletedMatches mentions the restorable groups, apps, pods and jobs whose names contain the word of a search.
func (r *Reader) addDeletedMatches(list *types.StatusList, within core.PathID, word string) {
	name := core.PathID(word).Name()
	matches := func(id core.PathID) bool {
		return name != "" && id.IsWithin(within) && strings.Contains(id.Name(), name)
	}

	// Each check reads the whole history, so the number of checks is limited too.
	var found []core.PathID
	checked := map[core.PathID]bool{}
	consider := func(id core.PathID) {
		if !matches(id) || checked[id] || len(found) == maxListedDeletions || len(checked) == 10*maxListedDeletions {
			return
		}

		checked[id] = true
		if _, exists := r.View.Spec(id); !exists && r.groupOrDeletedDetail(id).Deleted != nil {
			found = append(found, id)
		}
	}

	for d := range r.View.EndedDeployments() {
		for _, g := range d.Groups {
			if g.To == nil && r.CanView(g.ID) {
				consider(g.ID)
			}
		}
		for _, c := range d.Specs {
			if c.HasRemoved() && r.CanView(c.ID) {
				consider(c.ID)
			}
		}
	}
	for d := range r.View.DeletedJobsBelow(within) {
		if r.CanViewJob(d.Job.Key) {
			consider(d.With.ID)
			consider(d.Job.Key.ID())
		}
	}

	list.Similar, list.Deleted = append(list.Similar, found...), found
}
