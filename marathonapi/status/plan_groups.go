package status

import (
	"slices"

	"stadion/core"
	"stadion/core/format"
)

// GroupEffects is the result of a dry run for the groups themselves, apart from their apps and pods.
type GroupEffects struct {
	Stored  []core.Group
	Removed []core.PathID
	Other   []string // sentences about the members of the groups that are not part of the change, such as jobs
}

// groupSentences describes the groups that a change creates, updates and deletes. It also returns the IDs that it names.
func (r *Reader) groupSentences(effects GroupEffects) (all, subjects []string) {
	var created, updated, deleted []string
	enforcesRole := func(g core.Group) bool { return g.EnforceRole != nil && *g.EnforceRole }
	for _, g := range effects.Stored {
		if old, exists := r.View.Group(g.ID); !exists {
			created = append(created, string(g.ID))
		} else if !slices.Equal(old.Dependencies, g.Dependencies) || enforcesRole(old) != enforcesRole(g) || old.Engine != g.Engine {
			updated = append(updated, string(g.ID))
		}
	}
	for _, id := range effects.Removed {
		deleted = append(deleted, string(id))
	}

	add := func(verb string, ids []string) {
		switch {
		case len(ids) == 1:
			all = append(all, verb+" the group "+ids[0]+".")
		case len(ids) > 1:
			all = append(all, verb+" the groups "+format.List(ids, maxListed)+".")
		}
	}
	add("Creates", created)
	add("Updates", updated)
	add("Deletes", deleted)
	return all, listedIDs(created, updated, deleted)
}

// listedIDs returns the IDs of each list that fit into a sentence of a plan.
func listedIDs(lists ...[]string) (ids []string) {
	for _, list := range lists {
		ids = append(ids, list[:min(len(list), maxListed)]...)
	}
	return ids
}
