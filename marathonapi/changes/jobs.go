package changes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/dialect"
)

// maxNamedMembers is the number of jobs or apps that one sentence of a plan names.
const maxNamedMembers = 10

// memberChanges holds the effects of deleting or rolling back groups through /v2/changes on their members. Marathon's routes
// for groups never change a job.
type memberChanges struct {
	restoredSpecs []core.RunSpec
	removedSpecs  []core.PathID
	keptSpecs     []core.PathID // new apps and pods that a rollback must not delete
	lostSpecs     []core.PathID // deleted apps and pods that have no definition to return to
	undoneGroups  []core.GroupChange

	recreatesGroups bool // undoneGroups holds the removal of a deleted group that returns

	discardedJobs []core.JobKey // jobs that lose their pending definition
	restoredJobs  []core.JobKey
	pausedJobs    []core.JobKey // new jobs that the client may not delete
	deletedJobs   []core.JobKey
	keptJobs      []core.JobKey // jobs that were released with an app that is rolled back alone
	neededJobs    []core.JobKey // new jobs that a rollback keeps, because the jobs of other users depend on them
	lostJobs      []core.JobKey // deleted jobs whose definitions are no longer stored
	recreatedJobs []core.JobKey // deleted jobs that return, with their prerequisites first

	spared []string // the IDs and job keys whose postponed deletions are canceled

	returningJobs map[core.JobKey]*core.Job   // the definitions of recreatedJobs
	jobObstacles  []string                    // the reasons why other jobs of a group cannot return
	groupOfJob    map[core.JobKey]core.PathID // the group in the request with which a job is deleted
}

func (m *memberChanges) deletesJobsBelow(group core.PathID) bool {
	return slices.ContainsFunc(m.deletedJobs, func(key core.JobKey) bool { return key.ID().IsBelow(group) })
}

// describe returns sentences about the effects that are not part of the change of the tree.
func (m *memberChanges) describe(v *state.View) (sentences []string) {
	add := func(template string, keys []core.JobKey) {
		if len(keys) > 0 {
			sentences = append(sentences, fmt.Sprintf(template, ListJobNames(v, keys)))
		}
	}
	add("Discards the pending change of %s.", m.discardedJobs)
	add("Rolls back %s.", m.restoredJobs)
	add("Restores %s, but not the past runs.", m.recreatedJobs)
	add("Keeps %s, which the release has created and which other jobs depend on.", m.neededJobs)
	add("Pauses %s, which the release has created and which you may not delete.", m.pausedJobs)
	add("Deletes %s, including all active and past runs.", m.deletedJobs)
	add("Does not roll back %s, which the same release has changed. The rollback of a group includes its jobs.", m.keptJobs)
	add("Cannot restore %s, for which no definition is stored. Deploy the job files again.", m.lostJobs)
	sentences = append(sentences, m.jobObstacles[:min(len(m.jobObstacles), maxNamedMembers)]...)
	if omitted := len(m.jobObstacles) - maxNamedMembers; omitted > 0 {
		sentences = append(sentences, "Cannot restore "+format.Count(omitted, "other job")+" either.")
	}

	if len(m.lostSpecs) > 0 {
		sentences = append(sentences, "Cannot restore "+listMembers(m.lostSpecs)+", because no promoted version is stored.")
	}

	if len(m.keptSpecs) > 0 {
		sentences = append(sentences, "Keeps "+listMembers(m.keptSpecs)+", which the release has created. A rollback deletes no "+
			"persistent volumes, and no apps without the permission delete.")
	}
	return sentences
}

// DescribedJobs returns the jobs that OtherEffects describes. Call it after PlanJobs.
func (c *Builder) DescribedJobs() []core.JobKey {
	m := &c.members
	return slices.Concat(m.discardedJobs, m.restoredJobs, m.recreatedJobs, m.neededJobs,
		m.pausedJobs, m.deletedJobs, m.keptJobs, m.lostJobs)
}

// ListJobNames returns a phrase such as "the jobs /a, /b".
func ListJobNames(v *state.View, keys []core.JobKey) string {
	var names []string
	for _, key := range keys {
		names = append(names, v.JobName(key))
	}

	if len(names) == 1 {
		return "the job " + names[0]
	}
	return "the jobs " + format.List(names, maxNamedMembers)
}

// planJobDeletion finds the jobs in the groups that the request deletes. It returns an error if another job needs one of them.
func (c *Builder) planJobDeletion() error {
	ids, err := c.ParseIDs(auth.Delete)
	if err != nil {
		return err
	}

	view := &c.Request.Snap.View
	isDeleted := map[core.JobKey]bool{}
	c.members.groupOfJob = map[core.JobKey]core.PathID{}
	for _, id := range ids {
		if _, isSpec := view.Spec(id); isSpec {
			continue
		}
		for job := range view.JobsBelow(id) {
			c.members.deletedJobs = append(c.members.deletedJobs, job.Key)
			c.members.groupOfJob[job.Key] = id
			isDeleted[job.Key] = true
		}
		for r := range view.JobReleases() {
			if r.Staged != nil && r.Key.ID().IsBelow(id) && !isDeleted[r.Key] {
				c.members.discardedJobs = append(c.members.discardedJobs, r.Key)
			}
		}
	}

	// The permission on a group below /jobs does not imply the permission on the jobs in that group.
	for _, key := range slices.Concat(c.members.deletedJobs, c.members.discardedJobs) {
		if err := c.Request.Actor.CheckOnJob(auth.Delete, key.Path()); err != nil {
			return err
		}
	}

	// The deletion of a job must not fail after the apps have been deleted.
	for _, key := range c.members.deletedJobs {
		for _, other := range dialect.BlockingDependents(view, c.Request.Actor, key) {
			if !isDeleted[other] {
				return c.dependentError(other, key)
			}
		}
	}
	return nil
}

// dependentError returns the error for the deletion of a group with a job on which another job depends.
func (c *Builder) dependentError(dependent, key core.JobKey) error {
	subject := "A job that you may not view"
	if c.Request.MayViewJobKey(dependent) {
		subject = "The job " + c.Request.Snap.JobName(dependent)
	}

	name := c.Request.Snap.JobName(key)
	remedy := "Change or delete it first."
	if !c.Request.Actor.AllowedOnJob(auth.Update, dependent.Path()) {
		remedy = "Ask its owner to change it, or break it: stadion delete " + format.ShellQuote(name) + " --force"
	}
	return core.Errorf(core.Conflict, "%s depends on %s. %s", subject, name, remedy)
}

// PlanJobs returns the effects that deleting or rolling back groups has on jobs, or nil if there are none. Call it after Plan.
func (c *Builder) PlanJobs() (*jobrunner.Release, error) {
	view, m := &c.Request.Snap.View, &c.members
	r := &jobrunner.Release{Action: core.ReleaseRollback, By: c.Jobs.Author, Discards: m.discardedJobs, Spares: m.spared}
	if c.Verb == "delete" {
		r.Action = core.ReleaseDelete
	}

	// A job that the server's rules reject now must not keep the apps from being rolled back.
	add := func(keys []core.JobKey, change func(core.JobKey) jobrunner.JobChange) []core.JobKey {
		return slices.DeleteFunc(keys, func(key core.JobKey) bool {
			checked, err := c.Jobs.Check(change(key), false)
			if err != nil {
				m.jobObstacles = append(m.jobObstacles, "Cannot restore "+view.JobName(key)+": "+format.Sentence(err.Error()))
				return true
			}
			r.Jobs = append(r.Jobs, checked)
			return false
		})
	}
	rollBack := func(key core.JobKey) jobrunner.JobChange {
		return jobrunner.JobChange{Put: []*core.Job{jobBeforeRelease(view, key)}, IsRollback: true}
	}
	m.recreatedJobs = add(m.recreatedJobs, func(key core.JobKey) jobrunner.JobChange {
		return jobrunner.JobChange{Put: []*core.Job{m.returningJobs[key]}, IsRestoration: true}
	})
	m.restoredJobs = add(m.restoredJobs, rollBack)
	m.pausedJobs = add(m.pausedJobs, rollBack)

	for _, key := range sortDependentsFirst(view, m.deletedJobs) {
		version := jobrunner.StampOf(view, key).Version()
		r.Deletions = append(r.Deletions, core.ReleaseDeletion{Job: key, Version: version, With: m.groupOfJob[key]})
	}
	if err := c.planHeirs(r); err != nil {
		return nil, err
	}

	if len(r.Jobs)+len(r.Deletions)+len(r.Discards)+len(r.Spares) == 0 {
		return nil, nil
	}
	r.Seen = stampsOf(view, r)
	return r, nil
}

// planHeirs adds the remaining children of deleted Chronos jobs to a release, because they inherit the triggers.
func (c *Builder) planHeirs(r *jobrunner.Release) error {
	view := &c.Request.Snap.View
	isHandled := stampsOf(view, r)
	heirs := map[core.JobKey]*core.Job{}

	// Dependents come first, so an heir passes through a whole chain of deleted jobs.
	for _, d := range r.Deletions {
		if d.Job.Dialect() != core.Chronos {
			continue
		}

		for _, key := range view.Children(d.Job) {
			if _, isChanged := isHandled[key]; !isChanged && heirs[key] == nil {
				child, _ := view.Job(key)
				heirs[key] = new(*child.Job)
			}
		}

		deleted, _ := view.Job(d.Job)
		for _, heir := range heirs {
			if !slices.Contains(heir.Parents, d.Job) {
				continue
			}
			if err := chronos.Inherit(heir, deleted); err != nil {
				return err
			}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(heirs)) {
		change, err := c.Jobs.Check(jobrunner.JobChange{Put: []*core.Job{heirs[key]}}, false)
		if err != nil {
			return err
		}
		r.Jobs = append(r.Jobs, change)
	}
	return nil
}

// stampsOf returns the value of r.Seen.
func stampsOf(v *state.View, r *jobrunner.Release) map[core.JobKey]jobrunner.Stamp {
	keys := slices.Clone(r.Discards)
	for _, change := range r.Jobs {
		keys = append(keys, change.Put[0].Key)
	}
	for _, d := range r.Deletions {
		if d.Job != "" {
			keys = append(keys, d.Job)
		}
	}

	stamps := map[core.JobKey]jobrunner.Stamp{}
	for _, key := range keys {
		stamps[key] = jobrunner.StampOf(v, key)
	}
	return stamps
}

// jobBeforeRelease returns the definition that a job had before its last release. If the release has created the job, it returns
// the paused job. It returns nil if there is nothing to undo.
func jobBeforeRelease(v *state.View, key core.JobKey) *core.Job {
	current, exists := v.Job(key)
	release := v.JobRelease(key)
	if !exists || release.Version == 0 {
		return nil
	}

	j := *cmp.Or(release.Previous, current.Job)
	j.Paused = j.Paused || current.Paused || release.Previous == nil

	isMissing := func(parent core.JobKey) bool {
		_, exists := v.Job(parent)
		return !exists
	}
	if slices.ContainsFunc(j.Parents, isMissing) || v.IsOwnAncestor(&j) {
		j.Parents, j.Schedule = current.Parents, current.Schedule
	}

	if dialect.HasSameDefinition(&j, current.Job) {
		return nil
	}
	return &j
}

// sortDependentsFirst returns jobs in an order in which they can be deleted.
func sortDependentsFirst(v *state.View, keys []core.JobKey) (sorted []core.JobKey) {
	var jobs []*core.Job
	for _, key := range keys {
		if e, exists := v.Job(key); exists {
			jobs = append(jobs, e.Job)
		}
	}

	for _, j := range slices.Backward(jobrunner.SortPrerequisitesFirst(jobs)) {
		sorted = append(sorted, j.Key)
	}
	return sorted
}

func listMembers(ids []core.PathID) string {
	var names []string
	for _, id := range ids {
		names = append(names, string(id))
	}
	return format.List(names, maxNamedMembers)
}
