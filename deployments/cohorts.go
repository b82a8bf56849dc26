package deployments

import (
	"slices"

	"stadion/core"
)

// A cohort consists of the specs that one request changes to the same image, such as a web app and its workers. They fail
// together, so that a rollback does not leave one code base on two versions.

// planCohorts sets Cohort in u.Changes.
func (p *preparer) planCohorts(u *Update) {
	if p.change.Kind != core.ChangeEdit || len(u.Releases) == 0 {
		return
	}

	users := make(map[string][]core.PathID) // by image
	for _, c := range u.Changes {
		for _, image := range p.revocableImages(c.ID) {
			users[image] = append(users[image], c.ID)
		}
	}

	// A pod with two new images merges the cohorts of both. A cohort is named after its lowest ID, so the result does not depend on
	// the iteration order of the map.
	canFail := func(id core.PathID) bool { return u.Releases[id] != nil && u.Releases[id].Policy.IsEnabled() }
	cohorts := disjointSets{}
	for _, ids := range users {
		if slices.ContainsFunc(ids, canFail) {
			for _, id := range ids[1:] {
				cohorts.join(ids[0], id)
			}
		}
	}

	for n, c := range u.Changes {
		u.Changes[n].Cohort = cohorts.find(c.ID)
	}
}

// revocableImages returns the images that the change introduces to a spec, unless undoing the change could harm the spec's data.
func (p *preparer) revocableImages(id core.PathID) []string {
	s, exists := p.target.Spec(id)
	if !exists || p.returning[id] {
		return nil
	}

	old, existed := p.current.Spec(id)
	policy, isStated := p.policyFor(s)
	isRevocable := policy.IsEnabled()
	if !existed {
		isRevocable = !s.IsResident() && (isRevocable || !isStated)
	}
	if !isRevocable {
		return nil
	}

	var known []string
	if existed {
		if baseline, isStored := p.current.SpecAt(id, p.baselineOf(old).Fallback); isStored {
			known = core.Images(baseline)
		}
	}
	return slices.DeleteFunc(core.Images(s), func(image string) bool { return slices.Contains(known, image) })
}

// failingWith returns the changes of d that are undone if the release of a spec fails, including the change of that spec. It omits
// the releases that merely wait for them, because Prepare withdraws those.
func failingWith(d *core.Deployment, current Cluster, failed core.PathID) []core.SpecChange {
	cause, _ := d.ChangeOf(failed)
	undoesRename := cause.FailsWithOthers || current.Release(failed).HaltsOnFailure()
	hasFailed := make(map[core.PathID]bool) // by cohort
	survives := func(c core.SpecChange) bool {
		isSameRename := undoesRename && c.FailsWithOthers
		return c.ID != failed && !isSameRename && !hasFailed[c.Cohort]
	}

	// The failure spreads until no cohort is added. For example, /api fails, so /web, which waits for it, is withdrawn. That fails
	// /worker, which shares the new image of /web, and then the releases that wait for /worker.
	for {
		undone := slices.DeleteFunc(slices.Clone(d.Specs), survives)
		var ids []core.PathID
		for _, c := range undone {
			ids = append(ids, c.ID)
		}

		known := len(hasFailed)
		for _, id := range slices.Concat(ids, WaitingFor(current, ids)) {
			if c, _ := d.ChangeOf(id); c.Cohort != "" {
				hasFailed[c.Cohort] = true
			}
		}
		if len(hasFailed) == known {
			return undone
		}
	}
}
