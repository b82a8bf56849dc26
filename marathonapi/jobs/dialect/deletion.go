package dialect

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
)

// ParamForce lets a deletion break the dependent jobs that the client may not change. Without it, anyone who may view a job could
// block its deletion forever.
const ParamForce = "force"

// DependentsMessage is the start of Metronome's error for the deletion of a job that other jobs need.
const DependentsMessage = "There are jobs with a dependency on "

// BlockingDependents returns the dependents of a job that prevent its deletion. The children of a Chronos job inherit its triggers
// instead, provided that the actor may change them.
func BlockingDependents(v *state.View, actor *auth.Actor, key core.JobKey) []core.JobKey {
	return slices.DeleteFunc(jobrunner.Dependents(v, key), func(other core.JobKey) bool {
		return key.Dialect() == core.Chronos && actor.AllowedOnJob(auth.Update, other.Path())
	})
}

// CheckDependents returns a Conflict error if other jobs prevent the deletion of a job. The error names no hidden job. A forced
// deletion leaves the jobs that the client may not change as they are, so they work again when the job is restored.
func (c *Call) CheckDependents(v *state.View, key core.JobKey) error {
	isForced, err := c.BoolParam(ParamForce)
	if err != nil {
		return err
	}

	blocking := BlockingDependents(v, c.Actor, key)
	if len(blocking) == 0 {
		return nil
	}

	areAllForeign := !slices.ContainsFunc(blocking, func(other core.JobKey) bool { return c.Allowed(auth.Update, other) })
	if areAllForeign && isForced {
		return c.Authorize(auth.Force, key)
	}

	var names []string
	for _, other := range blocking {
		if c.Allowed(auth.View, other) {
			names = append(names, other.Name())
		}
	}
	if len(names) < len(blocking) {
		names = append(names, "jobs that you may not view")
	}

	message := DependentsMessage + key.Name() + ". children=[" + strings.Join(names, ", ") + "]"
	if areAllForeign {
		message += ". You may not change them, and they stop working if you force the deletion."
	}
	return core.Errorf(core.Conflict, "%s", message)
}

// CheckRestoration returns an error if the actor could not create a deleted job, because of its permissions or of other jobs. The
// argument returning holds the jobs that will have been restored by then.
func CheckRestoration(v *state.View, actor *auth.Actor, j *core.Job, returning map[core.JobKey]*core.Job) error {
	if err := actor.CheckOnJob(auth.Create, j.Key.Path()); err != nil {
		return err
	}

	for _, key := range j.Prerequisites() {
		needed := returning[key]
		if e, exists := v.Job(key); exists {
			needed = e.Job
		}
		if err := checkPrerequisite(actor, j, key, needed); err != nil {
			return err
		}
	}

	if v.IsOwnAncestor(j) {
		return core.Errorf(core.Conflict, "Cannot restore %s, because it would depend on itself through its parents.", j.Key.ID())
	}
	return nil
}

// checkPrerequisite checks the parent of j, or the job of one of its steps. The argument needed is nil if that job does not exist.
func checkPrerequisite(actor *auth.Actor, j *core.Job, key core.JobKey, needed *core.Job) error {
	perm := auth.View
	if j.Workflow != nil {
		perm = auth.Update
	}
	if err := actor.CheckOnJob(perm, key.Path()); err != nil {
		return err
	}

	if needed == nil {
		return core.Errorf(core.Conflict, "Cannot restore %s, because it needs the job %s. Restore that job first.", j.Key.ID(), key.ID())
	}
	if j.Workflow != nil {
		return actor.CheckJobReferences(perm, key.Path(), needed.Apps()[0])
	}
	return nil
}
