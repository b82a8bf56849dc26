package access

import (
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
)

// CheckPermission returns an error unless the actor has the permission on id. The error names the ID only if the actor
// may view it.
func CheckPermission(actor *auth.Actor, perm auth.Permission, id core.PathID) error {
	if actor.Allowed(perm, id) {
		return nil
	}
	if !actor.Allowed(auth.View, id) {
		return auth.Denied(perm, "every affected ID")
	}
	return auth.Denied(perm, string(id))
}

// AuthorizeChange checks the client's permissions on every ID that a change affects, regardless of whether the ID came
// from the path or from the body.
func (r Request) AuthorizeChange(tree core.Tree, ch core.Change) error {
	if !r.Actor.IsRestricted() {
		return nil
	}

	for perm, id := range affectedIDs(tree, ch) {
		if err := CheckPermission(r.Actor, perm, id); err != nil {
			return err
		}
		if ch.Force {
			if err := CheckPermission(r.Actor, auth.Force, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// PermittedIDs returns the IDs that the actor may update. A plan can act on a spec that a request covers without changing
// it, so the specs of other teams must be left out of core.Change.Unchanged.
func PermittedIDs(actor *auth.Actor, ids []core.PathID, force bool) []core.PathID {
	return slices.DeleteFunc(slices.Clone(ids), func(id core.PathID) bool {
		lacksForce := force && !actor.Allowed(auth.Force, id)
		return !actor.Allowed(auth.Update, id) || lacksForce
	})
}

// affectedIDs yields each ID that a change affects, with the permission that it requires. Parent groups that are
// created implicitly need no permission of their own.
func affectedIDs(tree core.Tree, ch core.Change) func(func(auth.Permission, core.PathID) bool) {
	return func(yield func(auth.Permission, core.PathID) bool) {
		put := map[core.PathID]bool{}
		for _, s := range ch.Put {
			put[s.SpecID()] = true
			perm := auth.Update
			if _, exists := tree.Spec(s.SpecID()); !exists {
				perm = auth.Create
			}
			if !yield(perm, s.SpecID()) {
				return
			}
		}

		for _, id := range slices.Concat(ch.Restart, slices.Sorted(maps.Keys(ch.Engines))) {
			if !yield(auth.Update, id) {
				return
			}
		}

		for _, id := range ch.Remove {
			if !put[id] && !yield(auth.Delete, id) {
				return
			}
		}

		for _, g := range ch.PutGroups {
			perm := auth.Update
			if _, exists := tree.Group(g.ID); !exists {
				if isImplicitParent(g, ch) {
					continue
				}
				perm = auth.Create
			}
			if !yield(perm, g.ID) {
				return
			}
		}

		for _, id := range ch.RemoveGroups {
			if !yield(auth.Delete, id) {
				return
			}
		}
	}
}

// isImplicitParent reports whether a new group is created only as a parent for other IDs. That is the case if the group
// has no dependencies, and the same change adds a spec or another group below it.
func isImplicitParent(g core.Group, ch core.Change) bool {
	if len(g.Dependencies) > 0 {
		return false
	}
	return slices.ContainsFunc(ch.Put, func(s core.RunSpec) bool { return s.SpecID().IsBelow(g.ID) }) ||
		slices.ContainsFunc(ch.PutGroups, func(o core.Group) bool { return o.ID.IsBelow(g.ID) })
}

// AuthorizeKill checks that the client may update the spec of every instance to be killed.
func (r Request) AuthorizeKill(instances []*core.Instance) error {
	for _, i := range instances {
		if err := CheckPermission(r.Actor, auth.Update, i.Spec); err != nil {
			return err
		}
	}
	return nil
}

// AuthorizeDeployment checks that the client may update every app and pod that a deployment affects. If force is set,
// the client also needs the force permission on each of them. For an unknown deployment, AuthorizeDeployment returns
// nil, and the caller reports that the deployment was not found.
func (r Request) AuthorizeDeployment(id string, force bool) error {
	d, ok := r.Snap.ListedDeployment(id)
	if !ok || !r.Actor.IsRestricted() {
		return nil
	}

	for _, a := range d.AffectedSpecs() {
		if err := CheckPermission(r.Actor, auth.Update, a.Spec); err != nil {
			return err
		}
		if force {
			if err := CheckPermission(r.Actor, auth.Force, a.Spec); err != nil {
				return err
			}
		}
	}

	// A rollback also reverts the changes that needed no action.
	for _, c := range d.Specs {
		if err := CheckPermission(r.Actor, auth.Update, c.ID); err != nil {
			return err
		}
	}
	for _, c := range d.Groups {
		isNewParent := c.From == nil && r.Actor.AllowedBelow(auth.Update, c.ID)
		if isNewParent {
			continue // New parent groups need no permission.
		}
		if err := CheckPermission(r.Actor, auth.Update, c.ID); err != nil {
			return err
		}
	}
	return nil
}

// AuthorizeSecret checks that the client has a permission on the directory of a secret. If a privileged definition uses the
// secret, the client also needs the Privileged permission, because a value can be a script or a setting of that container.
func (r Request) AuthorizeSecret(permission auth.Permission, path string, uses []observed.SecretUse) error {
	directory := state.SecretDirectory(path)
	if !r.Actor.Allowed(permission, directory) {
		return auth.Denied(permission, string(directory))
	}

	for _, use := range uses {
		isAllowedOnJob := use.IsJob && r.Actor.AllowedOnJob(auth.Privileged, use.Owner)
		if !isAllowedOnJob && r.Actor.CheckCommand(use.Owner, use.Spec) != nil {
			return auth.Denied(auth.Privileged, "each privileged definition that uses the secret")
		}
	}
	return nil
}
