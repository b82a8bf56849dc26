package dialect

import (
	"bytes"
	"encoding/json"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/types"
)

// Edit applies a change to job definitions if the client has the permissions for every affected job. In a dry run, it
// returns the change without storing it.
func (c *Call) Edit(edit jobrunner.EditJobs) (jobrunner.JobChange, error) {
	precondition, err := types.ReadPrecondition(c.Request.Header)
	if err != nil {
		return jobrunner.JobChange{}, err
	}

	keepsPause, err := c.BoolParam(ParamKeepPause)
	if err != nil {
		return jobrunner.JobChange{}, err
	}

	checked := jobrunner.EditJobs(func(v *state.View, now core.Timestamp) (jobrunner.JobChange, error) {
		ch, err := edit(v, now)
		if err != nil {
			return ch, err
		}
		return c.check(v, now, ch, precondition, keepsPause)
	})

	if c.DryRun {
		ch, err := checked(c.View, c.Now)
		if err == nil && c.previewed != nil {
			*c.previewed = ch
			return ch, errPreviewed
		}
		return ch, err
	}

	before := c.View
	result, err := c.Submit(checked)
	ch, _ := result.(jobrunner.JobChange)

	record := auth.AuditRecordFrom(c.Request.Context())
	after := c.View
	record.DeferMore(func() { AddAuditEntries(record, before, after, ch) })
	return ch, err
}

// Check applies the rules of Edit to a change that becomes part of a release, and returns the change in the form to be stored.
func (c *Call) Check(ch jobrunner.JobChange, keepsPause bool) (jobrunner.JobChange, error) {
	return c.check(c.View, c.Now, ch, "", keepsPause)
}

func (c *Call) check(v *state.View, now core.Timestamp, ch jobrunner.JobChange, precondition types.Precondition,
	keepsPause bool) (jobrunner.JobChange, error) {
	if err := c.authorizeChange(v, ch); err != nil {
		return ch, err
	}
	if err := checkPrecondition(precondition, v, ch); err != nil {
		return ch, err
	}
	if err := c.checkDefinitions(v, ch); err != nil {
		return ch, err
	}

	ch.By = c.Author
	for n, j := range ch.Put {
		if keepsPause && isPausedOnPurpose(v, j.Key) {
			j.Paused = true
		}
		ch.Put[n] = c.withEdit(v, *j, now)
	}
	return ch, nil
}

// isPausedOnPurpose reports whether a job is paused, unless it has disabled itself at the end of its schedule. A new schedule must
// run in that case.
func isPausedOnPurpose(v *state.View, key core.JobKey) bool {
	e, exists := v.Job(key)
	if !exists || !e.Paused {
		return false
	}

	isExhausted := e.Schedule != nil && e.Schedule.NextDue(&e.State) == 0
	return !isExhausted || !e.Rules().DisablesItself
}

// Update calls Edit to modify one existing job. The change function receives a shallow copy of the job.
func (c *Call) Update(key core.JobKey, change func(v *state.View, j *core.Job) error) (*core.Job, error) {
	if err := c.Authorize(auth.Update, key); err != nil {
		return nil, err
	}

	ch, err := c.Edit(func(v *state.View, _ core.Timestamp) (jobrunner.JobChange, error) {
		e, ok := v.Job(key)
		if !ok {
			return jobrunner.JobChange{}, jobrunner.ErrJobNotFound
		}
		j := *e.Job
		return jobrunner.JobChange{Put: []*core.Job{&j}}, change(v, &j)
	})
	if err != nil {
		return nil, err
	}
	return ch.Put[0], nil
}

// authorizeChange checks that the client has the permissions for a change. A deletion modifies only the dependent jobs
// that the client may update.
func (c *Call) authorizeChange(v *state.View, ch jobrunner.JobChange) error {
	if ch.Remove != nil {
		return c.AuthorizeDeletion(v, ch.Remove.Key)
	}

	for _, j := range ch.Put {
		if err := c.AuthorizeSave(v, j.Key); err != nil {
			return err
		}
		if err := c.AuthorizeVolumes(v, j.VolumesOf()); err != nil {
			return err
		}
	}
	return nil
}

// AuthorizeVolumes returns a core.Forbidden error unless the client may run a command on the volumes of an instance, whose ID may be
// empty. Such a command reveals and changes the same data as one in the instance's task, and needs the same permissions.
func (c *Call) AuthorizeVolumes(v *state.View, owner core.InstanceID) error {
	if owner == "" {
		return nil
	}

	app := owner.Spec()
	if !c.Actor.Allowed(auth.Exec, app) {
		return auth.Denied(auth.Exec, string(app))
	}
	if spec, exists := v.Spec(app); exists {
		return c.Actor.CheckCommand(app, spec)
	}
	return nil
}

// AuthorizeDeletion returns a core.Forbidden error unless the client may delete a job. A client that may stop the run of a
// one-off job may also delete the job, because the scheduler would delete it soon afterward.
func (c *Call) AuthorizeDeletion(v *state.View, key core.JobKey) error {
	if e, exists := v.Job(key); exists && e.OneOff != nil && c.Allowed(auth.Update, key) {
		return nil
	}
	return c.Authorize(auth.Delete, key)
}

// checkPrecondition returns an error unless the job that a change saves or deletes has the version that the client expects.
func checkPrecondition(p types.Precondition, v *state.View, ch jobrunner.JobChange) error {
	var key core.JobKey
	switch {
	case p == "":
		return nil
	case ch.Remove != nil:
		key = ch.Remove.Key
	case len(ch.Put) > 0:
		key = ch.Put[0].Key
	default:
		return nil
	}

	current := types.IfAbsent
	if e, exists := v.Job(key); exists {
		current = types.Precondition(jobs.Version(e.Job))
	}
	return p.Check("The job "+string(key.ID()), current)
}

// checkDefinitions applies the server's admission rules to the jobs that a change stores.
func (c *Call) checkDefinitions(v *state.View, ch jobrunner.JobChange) error {
	if c.Admit == nil {
		return nil
	}
	for _, j := range ch.Put {
		if err := c.Admit(v, j); err != nil {
			return err
		}
	}
	return nil
}

// AddAuditEntries describes a change of jobs in an audit record. The views are those before and after the request.
func AddAuditEntries(record *auth.AuditRecord, before, after *state.View, ch jobrunner.JobChange) {
	if ch.Remove != nil {
		record.Add(auth.Entry{ID: ch.Remove.Key.ID(), Job: ch.Remove.Key, Change: "remove"})
	}

	for _, j := range ch.Put {
		entry := auth.Entry{ID: j.Key.ID(), Job: j.Key, Change: "create", Diff: map[string]auth.FieldChange{}}
		var from map[string]json.RawMessage
		if old, ok := before.Job(j.Key); ok {
			entry.Change = "update"
			from = auditFields(old.Job)
		}

		if staged := after.JobRelease(j.Key).Staged; staged != nil && staged.Job == j {
			entry.Change += "-pending"
		}

		to := auditFields(j)
		for _, fields := range []map[string]json.RawMessage{from, to} {
			for name := range fields {
				if !bytes.Equal(from[name], to[name]) {
					entry.Diff[name] = auth.FieldChange{From: from[name], To: to[name]}
				}
			}
		}
		record.Add(entry)
	}
}

// encodeJob returns a job's definition together with its triggers. Encoding these types cannot fail.
func encodeJob(j *core.Job) []byte {
	data, _ := ExtendedDefinition{j.Definition, struct {
		Schedule *core.Schedule `json:"schedule,omitempty"`
		Parents  []string       `json:"parents,omitempty"`
		Paused   bool           `json:"paused"`
		Forbid   bool           `json:"forbidConcurrency"`
	}{j.Schedule, jobs.Names(j.Parents), j.Paused, j.ForbidConcurrent}}.MarshalJSON()
	return data
}

// HasSameDefinition reports whether two versions of a job have the same definition and triggers.
func HasSameDefinition(a, b *core.Job) bool { return bytes.Equal(encodeJob(a), encodeJob(b)) }

func auditFields(j *core.Job) (fields map[string]json.RawMessage) {
	if json.Unmarshal(encodeJob(j), &fields) != nil {
		return nil
	}
	return fields
}

// CheckParents returns the names of a job's unknown parents, and reports whether the job would be its own ancestor. A
// parent that does not exist is unknown. A newly added parent also counts as unknown if the client may not view it.
// A one-off job is unknown too, because it is about to be deleted.
func (c *Call) CheckParents(v *state.View, j *core.Job) (unknown []string, cycle bool) {
	if c.IsOffline {
		return nil, slices.Contains(j.Parents, j.Key)
	}

	old, exists := v.Job(j.Key)
	for _, key := range j.Parents {
		parent := c.Prerequisite(v, key)
		isAlreadyParent := exists && slices.Contains(old.Parents, key)
		mayUse := isAlreadyParent || c.Allowed(auth.View, key)
		if parent == nil || !mayUse || parent.OneOff != nil {
			unknown = append(unknown, key.Name())
		}
	}

	// Only a new parent can close a cycle.
	return unknown, exists && !slices.Equal(old.Parents, j.Parents) && c.isOwnAncestor(v, j)
}

// isOwnAncestor is like state.View.IsOwnAncestor, but prefers the planned definitions.
func (c *Call) isOwnAncestor(v *state.View, j *core.Job) bool {
	seen := map[core.JobKey]bool{}
	for queue := slices.Clone(j.Parents); len(queue) > 0; queue = queue[1:] {
		if parent := c.Prerequisite(v, queue[0]); parent != nil && !seen[parent.Key] {
			seen[parent.Key] = true
			queue = append(queue, parent.Parents...)
		}
	}
	return seen[j.Key]
}
