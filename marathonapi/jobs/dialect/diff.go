package dialect

import (
	"errors"
	"reflect"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

const (
	maxEdits         = 20      // edits that are kept for each job
	maxEditFields    = 10      // fields that are kept for each edit
	maxEditLineBytes = 4 << 10 // size of the line-by-line differences that are kept for each edit
	maxNameLength    = 100
)

// errPreviewed stops the handler of a preview before it responds.
var errPreviewed = errors.New("the change was previewed")

// Preview runs the handler of a dry run up to its call of Edit. It returns the job that would be stored, or nil if there is none.
func (c *Call) Preview(handle func(*Call) error) (*core.Job, error) {
	c.previewed = &jobrunner.JobChange{}
	if err := handle(c); !errors.Is(err, errPreviewed) {
		return nil, err
	}
	if len(c.previewed.Put) == 0 || c.previewed.Remove != nil {
		return nil, nil
	}
	return c.previewed.Put[0], nil
}

// Differences returns the differences between a job and its stored version. The result is empty if there are none.
func (c *Call) Differences(job *core.Job) ([]types.Difference, error) {
	id := core.PathID(c.View.JobName(job.Key))
	old, exists := c.View.Job(job.Key)
	if !exists {
		return []types.Difference{{B: id}}, nil
	}

	if err := c.Authorize(auth.View, job.Key); err != nil {
		return nil, err
	}
	fields := specdiff.DiffFields(encodeJob(old.Job), encodeJob(job))
	if len(fields) == 0 {
		return nil, nil
	}
	return []types.Difference{{A: id, B: id, Fields: c.maskFields(fields)}}, nil
}

// IsRedundant reports whether it would have no effect on a job to deploy the given definition.
func (c *Call) IsRedundant(job core.Job) bool {
	stored, exists := c.View.Job(job.Key)
	if !exists {
		return false
	}

	release, scope := c.View.JobRelease(job.Key), c.Actor.Scope()
	endsRelease := release.Staged != nil || release.Discarded != ""
	endsMigration := stored.State.Stage != ""
	changesPayer := scope != core.WholeTree && scope != stored.State.Scope

	job.Created, job.Version = stored.Created, stored.Version
	return !endsRelease && !endsMigration && !changesPayer && reflect.DeepEqual(&job, stored.Job)
}

// withEdit returns the job with the edits of its stored version, preceded by a new edit if the two versions differ.
func (c *Call) withEdit(v *state.View, j core.Job, now core.Timestamp) *core.Job {
	edit := core.JobEdit{At: now, By: c.Author, Action: core.EditCreated, Text: "created it"}
	if len(j.Edits) > 0 { // A new definition has no edits.
		edit.Action, edit.Text = core.EditRestored, "restored it"
	}

	if old, exists := v.Job(j.Key); exists {
		j.Edits = old.Edits
		fields := specdiff.DiffFields(encodeJob(old.Job), encodeJob(&j))
		if len(fields) == 0 {
			return &j
		}
		edit.Action, edit.Text = describeEdit(old.Job, &j, len(fields))
		edit.Fields = c.maskFields(fields[:min(len(fields), maxEditFields)])

		remaining := maxEditLineBytes
		for n := range edit.Fields {
			remaining -= specdiff.LimitLines(&edit.Fields[n], remaining)
		}
	}

	j.Edits = append([]core.JobEdit{edit}, j.Edits[:min(len(j.Edits), maxEdits-1)]...)
	return &j
}

// describeEdit returns the action and the text of an edit that has changed the given number of fields. The text must begin with
// the action, because version 0.1.0 reads it from there after a rollback of the servers.
func describeEdit(old, j *core.Job, fields int) (action core.EditAction, text string) {
	switch {
	case old.Paused == j.Paused || fields > 1:
		return core.EditChanged, "changed " + format.Count(fields, "field")
	case j.Paused:
		return core.EditPaused, "paused it"
	}
	return core.EditResumed, "resumed it"
}

// maskFields hides secret values. It copies the strings, which would otherwise keep both definitions in memory.
func (c *Call) maskFields(fields []types.Field) (masked []types.Field) {
	for _, f := range fields {
		shown := specdiff.DisplayField(c.SecretPattern, f)
		shown.Name = strings.Clone(format.Truncate(shown.Name, maxNameLength))
		shown.From, shown.To = strings.Clone(shown.From), strings.Clone(shown.To)
		masked = append(masked, shown)
	}
	return masked
}
