package dialect

import (
	"maps"
	"reflect"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// CheckSecrets checks the tasks of a job or workflow against the secret policy. If the stored job already violates the
// policy, a change is still allowed as long as the job's secrets and violations stay the same. Such a job can therefore
// always be paused.
func CheckSecrets(cfg *offers.Config, v *state.View, job *core.Job) error {
	if cfg.Secrets == nil {
		return nil
	}

	stored, exists := v.Job(job.Key)
	if !exists {
		return secretViolations(cfg, job, core.InheritedEngine(v, job.Apps()[0])).Err(core.ValidationFailedMessage)
	}

	violations := secretViolations(cfg, job, stored.State.Engine)
	if hasSameSecrets(job, stored.Job) && reflect.DeepEqual(violations, secretViolations(cfg, stored.Job, stored.State.Engine)) {
		return nil
	}
	return violations.Err(core.ValidationFailedMessage)
}

// hasSameSecrets reports whether the tasks of two versions of a job or workflow declare the same secrets.
func hasSameSecrets(a, b *core.Job) bool {
	return slices.EqualFunc(a.Apps(), b.Apps(), func(x, y *core.App) bool { return maps.Equal(x.Secrets, y.Secrets) })
}

// secretViolations returns the violations of the secret policy in the tasks of a job or workflow. The violations use
// the field paths of an app. The engine argument is the job's stored engine, or "".
func secretViolations(cfg *offers.Config, job *core.Job, engine string) (all core.Violations) {
	check := func(prefix string, task *core.JobTask) {
		if task == nil {
			return
		}
		app := core.WithEngine(task.App(job.Key.RunPath("run")), engine)
		for _, v := range cfg.CheckSecrets(job.Key.Path(), app) {
			all.Add(prefix+v.Path, v.Errors...)
		}
	}

	check("", job.Task)
	if job.Workflow != nil {
		for _, step := range job.Workflow.Steps {
			check("/steps/"+step.ID, step.Task)
		}
	}
	return all
}
