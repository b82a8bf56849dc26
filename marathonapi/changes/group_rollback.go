package changes

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/status/explain"
)

// The rollback of a group undoes a release, which consists of everything that one request has changed. The version of the tree
// identifies the release: apps and pods store it as the time of their configuration, and jobs in their core.JobRelease.
// Deployments store it for the apps and pods that they delete.

// specRelease describes the last release that has changed the configuration of an app or pod.
type specRelease struct {
	current      core.RunSpec
	before       core.RunSpec // nil if no earlier configuration is stored
	version      core.Timestamp
	isCreation   bool
	isUndone     bool // the current configuration is the result of a rollback
	isUnfinished bool
}

// ownVersions returns the stored versions of a spec, without those of a deleted spec that had the same ID.
func ownVersions(v *state.View, current core.RunSpec) []core.RunSpec {
	return slices.DeleteFunc(slices.Clone(v.SpecVersions(current.SpecID())), func(s core.RunSpec) bool {
		return s.SpecVersionInfo().RecreatedAt != current.SpecVersionInfo().RecreatedAt
	})
}

func lastReleaseOf(v *state.View, current core.RunSpec) specRelease {
	id := current.SpecID()
	versions := ownVersions(v, current)

	// Scaling and restarts do not start a new configuration.
	startOfConfig := func(n int) int {
		for n > 0 && deployments.HasSameConfig(versions[n-1], versions[n]) {
			n--
		}
		return n
	}
	first := startOfConfig(len(versions) - 1)
	info := versions[first].SpecVersionInfo()

	r := specRelease{current: current, version: info.LastConfigChangeAt, isUndone: info.RestoredFrom != 0}
	if first == 0 {
		r.isCreation = info.Number == 1 || info.RecreatedAt == r.version
	} else {
		r.before = versions[first-1]
	}

	if r.isUndone && first > 0 {
		r.version = versions[startOfConfig(first-1)].SpecVersionInfo().LastConfigChangeAt
	}

	if d, isHeld := v.HolderOf(id); isHeld && !r.isUndone {
		r.isUndone = d.Kind.GoesBack() && v.AwaitsRemoval(id)
		r.isUnfinished = v.Release(id) != nil || d.Version == r.version
	}

	// A halted release has no deployment. A halted restart belongs to a release that has succeeded.
	if halt := v.HaltOf(id); halt != nil && !halt.IsRestart && !r.isUndone {
		r.isUnfinished = true
	}
	return r
}

// isGroupOrJob reports whether an ID is that of a job, or of a group that may have only jobs or may have been deleted.
func (c *Builder) isGroupOrJob(id core.PathID) bool {
	if _, isSpec := c.Request.Snap.Spec(id); isSpec {
		return false
	}
	if _, isGroup := c.Request.Snap.Group(id); isGroup {
		return true
	}

	for range c.Request.Snap.JobsAt(core.JobsRoot + id) {
		return true
	}
	for job := range c.Request.Snap.JobsBelow(id) {
		if job.OneOff == nil {
			return true
		}
	}

	// The stored versions of a deleted app or pod take precedence over an earlier group with its ID.
	_, wasDeleted := c.Request.Snap.DeletedGroup(id)
	return wasDeleted && len(c.Request.Snap.SpecVersions(id)) == 0
}

// planGroupRollbacks plans the rollback of each group and job that the request names.
func (c *Builder) planGroupRollbacks() error {
	if errs := c.planJobRestorations(c.takeDeletedJobs()); len(errs) > 0 {
		return errs[0]
	}

	ids, err := c.ParseIDs(auth.Update | auth.Create)
	if err != nil {
		return err
	}

	for _, id := range ids {
		if !c.isGroupOrJob(id) {
			c.findJobsReleasedWith(id)
		} else if err := c.planGroupRollback(id); err != nil {
			return err
		}
	}
	return nil
}

// findJobsReleasedWith records the jobs that keep the code of a release of which the request undoes only one app or pod.
func (c *Builder) findJobsReleasedWith(id core.PathID) {
	spec, exists := c.Request.Snap.Spec(id)
	if !exists {
		return
	}

	view := &c.Request.Snap.View
	release := lastReleaseOf(view, spec)
	if release.isUndone {
		return
	}

	for job := range view.JobReleases() {
		keepsRelease := job.Version == release.version && jobBeforeRelease(view, job.Key) != nil
		if keepsRelease && c.Request.MayViewJobKey(job.Key) {
			c.members.keptJobs = append(c.members.keptJobs, job.Key)
		}
	}
}

func (c *Builder) planGroupRollback(group core.PathID) error {
	view := &c.Request.Snap.View
	var specs []specRelease
	for spec := range view.SpecsBelow(group) {
		if c.Request.Actor.Allowed(auth.Update, spec.SpecID()) {
			specs = append(specs, lastReleaseOf(view, spec))
		}
	}

	var jobs []*core.JobRelease
	for r := range view.JobReleases() {
		if selectsJob(view, group, r.Key) && c.Request.Actor.AllowedOnJob(auth.Update, r.Key.Path()) {
			jobs = append(jobs, r)
		}
	}

	deleted, wasDeleted := view.DeletedGroup(group)
	if wasDeleted && c.Value == "" && !hasJobReleaseAfter(jobs, deleted.Version) {
		return c.planGroupRestoration(group, deleted)
	}

	history := readDeletionHistory(view)
	deletions := slices.DeleteFunc(slices.Clone(history.deletions), func(d deletion) bool {
		return d.PartOf == 0 || !d.ID.IsBelow(group) || !c.Request.Actor.Allowed(auth.Update, d.ID)
	})

	versions, err := c.selectReleases(group, specs, jobs, deletions)
	if err != nil {
		return err
	}

	for _, r := range specs {
		if err := c.planSpecRollback(r, versions); err != nil {
			return err
		}
	}
	for _, r := range jobs {
		c.planJobRollback(r, versions)
	}
	c.keepNeededJobs()
	c.sparePendingDeletions(group, versions)
	c.restorePrunedJobs(group, versions)
	if err := c.planRestorations(deletions, versions); err != nil {
		return err
	}

	for _, version := range slices.Compact(slices.Sorted(slices.Values(versions))) {
		for _, g := range history.groups[version] {
			if g.ID.IsWithin(group) && c.Request.Actor.Allowed(auth.Update, g.ID) {
				c.members.undoneGroups = append(c.members.undoneGroups, g)
			}
		}
	}
	return c.checkRemovalsAreSafe(history)
}

// hasJobReleaseAfter reports whether a later release than the given one has replaced a job or is about to. Such a release needs no
// deployment, so state.View.DeletedGroup does not see it. New jobs do not count, because users redeploy the jobs of a deleted group.
func hasJobReleaseAfter(jobs []*core.JobRelease, version core.Timestamp) bool {
	return slices.ContainsFunc(jobs, func(r *core.JobRelease) bool {
		return (r.Previous != nil && r.Version > version) || (r.Staged != nil && r.Staged.Version > version)
	})
}

// selectsJob reports whether an ID selects a job. As in state.View.JobName, a group of the tree takes precedence over a job with
// the same ID, and a job over a group that has only jobs.
func selectsJob(v *state.View, id core.PathID, key core.JobKey) bool {
	if _, isGroup := v.Group(id); !isGroup {
		for range v.JobsAt(core.JobsRoot + id) {
			return key.ID() == id
		}
	}
	return key.ID().IsBelow(id)
}

// selectReleases returns the versions of the releases to undo: the one in the request, or else all unfinished releases, or else
// the latest release. A release that has been undone still counts as the latest one, so a repeated request changes nothing.
func (c *Builder) selectReleases(group core.PathID, specs []specRelease, jobs []*core.JobRelease,
	deletions []deletion) ([]core.Timestamp, error) {
	if c.Value != "" {
		version, err := core.ParseTimestamp(c.Value)
		if err != nil || version == 0 {
			return nil, core.NewValidationError("/value", "must be empty or the timestamp of a release, because "+string(group)+
				" is a group or a job")
		}
		return []core.Timestamp{version}, nil
	}

	var unfinished []core.Timestamp
	var latest core.Timestamp
	hasWayBack := map[core.Timestamp]bool{}
	for _, r := range specs {
		latest = max(latest, r.version)
		hasWayBack[r.version] = hasWayBack[r.version] || r.before != nil
		if r.isUnfinished {
			unfinished = append(unfinished, r.version)
		}
	}
	for _, r := range jobs {
		latest = max(latest, r.Version)
		hasWayBack[r.Version] = hasWayBack[r.Version] || r.Previous != nil
		if r.Staged != nil {
			unfinished = append(unfinished, r.Staged.Version)
		}
	}
	for _, d := range deletions {
		latest = max(latest, d.PartOf)
		hasWayBack[d.PartOf] = true
	}

	switch {
	case len(unfinished) > 0:
		return unfinished, nil
	case latest == 0:
		return nil, core.Errorf(core.NotFound, "%s has no release to roll back.", group)
	case !hasWayBack[latest]:
		return nil, core.Errorf(core.NotFound, "The latest release of %s replaced nothing, so there is no earlier version. "+
			"Delete the new apps and jobs instead.", group)
	}
	return []core.Timestamp{latest}, nil
}

// planSpecRollback undoes the effect of the given releases on one app or pod, unless it has been changed again since.
func (c *Builder) planSpecRollback(r specRelease, versions []core.Timestamp) error {
	view := &c.Request.Snap.View
	id := r.current.SpecID()
	count, wasScaled := countBeforeReleases(view, r.current, versions)

	if r.isUndone || !slices.Contains(versions, r.version) {
		if wasScaled {
			c.members.restoredSpecs = append(c.members.restoredSpecs, r.current.WithInstances(count))
		}
		return nil
	}

	target, hasGoodVersion := explain.LastGoodVersion(view, r.current)
	switch {
	case r.isCreation && !r.current.IsResident() && c.Request.Actor.Allowed(auth.Delete, id):
		c.members.removedSpecs = append(c.members.removedSpecs, id)
		return nil
	case r.isCreation:
		c.members.keptSpecs = append(c.members.keptSpecs, id)
		return nil
	case !hasGoodVersion && r.before == nil:
		return core.Errorf(core.NotFound, "%s has no earlier version. Roll back the other members of the group one by one.", id)
	case !hasGoodVersion:
		target = r.before
	}

	target = c.withCountAfterRollback(r.current, target)
	if wasScaled {
		target = target.WithInstances(count)
	}
	c.members.restoredSpecs = append(c.members.restoredSpecs, target)
	return nil
}

// countBeforeReleases returns the earlier instance count of a spec whose current count was set by one of the given releases.
// An unfinished release stores that count itself.
func countBeforeReleases(v *state.View, current core.RunSpec, releases []core.Timestamp) (count int, wasScaled bool) {
	versions := ownVersions(v, current)
	n := len(versions) - 1
	for n > 0 && versions[n-1].InstanceCount() == current.InstanceCount() {
		n--
	}

	if n == 0 || !slices.Contains(releases, versions[n].SpecVersion()) || v.Release(current.SpecID()) != nil {
		return 0, false
	}
	return versions[n-1].InstanceCount(), true
}

func (c *Builder) planJobRollback(r *core.JobRelease, versions []core.Timestamp) {
	m := &c.members
	if r.Staged != nil && slices.Contains(versions, r.Staged.Version) {
		m.discardedJobs = append(m.discardedJobs, r.Key)
	}

	if !slices.Contains(versions, r.Version) {
		return
	}

	isCreation := r.Previous == nil
	switch {
	case isCreation && c.Request.Actor.AllowedOnJob(auth.Delete, r.Key.Path()):
		m.deletedJobs = append(m.deletedJobs, r.Key)
	case jobBeforeRelease(&c.Request.Snap.View, r.Key) == nil: // The job has already been rolled back.
	case !isCreation:
		m.restoredJobs = append(m.restoredJobs, r.Key)
	default:
		m.pausedJobs = append(m.pausedJobs, r.Key)
	}
}

// sparePendingDeletions cancels the deletions that the undone releases have postponed. Such a release does not fail by itself if
// the rollback keeps its new apps.
func (c *Builder) sparePendingDeletions(group core.PathID, versions []core.Timestamp) {
	for r := range c.Request.Snap.UnfinishedReleases() {
		isUndone := func(a core.AwaitedSpec) bool { return slices.Contains(versions, a.Config) }
		if !slices.ContainsFunc(r.Awaits, isUndone) {
			continue
		}

		for _, d := range r.Deletions {
			if r.Skipped[d.Name()] != "" || c.Request.Snap.AwaitsRemoval(d.ID) { // The latter depends on its deployment.
				continue
			}

			isSpec := d.Job == "" && d.ID.IsBelow(group) && c.Request.Actor.Allowed(auth.Update, d.ID)
			isJob := d.Job != "" && d.Job.ID().IsBelow(group) && c.Jobs.Allowed(auth.Update, d.Job)
			if isSpec || isJob {
				c.members.spared = append(c.members.spared, d.Name())
			}
		}
	}
}

// keepNeededJobs keeps a rollback from deleting the new jobs on which other jobs have come to depend.
func (c *Builder) keepNeededJobs() {
	view, m := &c.Request.Snap.View, &c.members
	isDeleted := map[core.JobKey]bool{}
	for _, key := range m.deletedJobs {
		isDeleted[key] = true
	}

	for _, key := range sortDependentsFirst(view, m.deletedJobs) {
		stillNeedsJob := func(other core.JobKey) bool {
			if slices.Contains(m.restoredJobs, other) {
				return slices.Contains(jobBeforeRelease(view, other).Prerequisites(), key)
			}
			return !isDeleted[other]
		}
		if slices.ContainsFunc(dialect.BlockingDependents(view, c.Request.Actor, key), stillNeedsJob) {
			m.neededJobs = append(m.neededJobs, key)
			isDeleted[key] = false
		}
	}
	m.deletedJobs = slices.DeleteFunc(m.deletedJobs, func(key core.JobKey) bool { return !isDeleted[key] })
}
