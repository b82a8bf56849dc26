package changes

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/types"
)

// maxHealthySeconds limits types.ReleaseRequest.HealthySeconds to a year.
const maxHealthySeconds = 365 * 24 * 60 * 60

// Release plans a request to /v2/releases. Its Builder has the verb deploy.
type Release struct {
	*Builder
	Chronos chronos.Config
	// Prepare plans a change with the request's policy, and also returns the deployments that lock it.
	Prepare func(core.Change) (update *deployments.Update, locks []string, err error)

	// Plan fills in the remaining fields.
	Planned   []PlannedJob
	Deletions []types.PlannedDeletion
	Kept      []types.KeptMember

	defined         map[string]bool // the IDs of the request's apps and pods, and the keys of its jobs
	otherDeletions  map[string]bool // see pendingDeletions
	forcesDeletions bool            // see types.ReleaseRequest
}

// PlannedJob is the result of checking one definition of a job.
type PlannedJob struct {
	Definition editable.Definition
	Key        core.JobKey
	Change     jobrunner.JobChange // unusable if Err is set
	Err        error               // in the words of the job's own API
}

// ParseJobs parses the definitions of jobs in the given field of a request.
func ParseJobs(field string, all []json.RawMessage) (definitions []editable.Definition, err error) {
	for n, data := range all {
		definition, err := editable.Parse(data)
		if err != nil {
			return nil, core.NewValidationError(fmt.Sprintf("%s(%d)", field, n), "must be the definition of a job")
		}
		definitions = append(definitions, definition)
	}
	return definitions, nil
}

// CheckJobs adds definitions to Planned. Each may refer to the earlier ones, and in a dry run to the assumed jobs.
func (c *Release) CheckJobs(definitions []editable.Definition, assumed map[core.JobKey]bool) {
	call := c.Jobs
	call.Planned = map[core.JobKey]*core.Job{}
	isAssumed := func(key core.JobKey) bool { return assumed[key] && call.Planned[key] == nil }

	for _, d := range definitions {
		call.IsOffline = len(assumed) > 0 && slices.ContainsFunc(jobfile.Parents(d), isAssumed)
		p := PlannedJob{Definition: d, Key: jobfile.Key(d)}
		if p.Change, p.Err = jobfile.Plan(call, d, c.Chronos); p.Err == nil {
			p.Key = p.Change.Put[0].Key
			call.Planned[p.Key] = p.Change.Put[0]
		}
		c.Planned = append(c.Planned, p)
	}
	call.IsOffline = false
}

// Plan checks the jobs and the deletions of a request. It returns the function that builds the change of the apps and pods in
// Definitions. A group is the caller's concern.
func (c *Release) Plan(in *types.ReleaseRequest) (Func, error) {
	if err := validateRelease(in, c.Request.IsDryRun); err != nil {
		return nil, err
	}
	c.Verb, c.Definitions = "deploy", in.Definitions
	c.forcesDeletions = in.ForcesDeletions

	if err := c.planJobs(in.Jobs); err != nil {
		return nil, err
	}
	if err := c.planDeletions(in); err != nil {
		return nil, err
	}
	c.Separately = len(c.Definitions)+len(c.Delete) > 1

	return func(tree core.Tree) (core.Change, error) {
		for _, d := range c.Deletions {
			if spec, exists := tree.Spec(d.ID); exists && !d.IsPostponed && configOf(spec) != d.Version {
				return core.Change{}, jobrunner.ErrOutdated
			}
		}
		return c.deploy(tree)
	}, nil
}

func validateRelease(in *types.ReleaseRequest, isDryRun bool) error {
	hasDeletions := len(in.Delete) > 0 || in.Prune != ""
	switch {
	case len(in.Definitions)+len(in.Group)+len(in.Jobs) == 0:
		return core.NewValidationError("/definitions", "must contain at least one app or pod, unless the request has a group or jobs")
	case len(in.Group) > 0 && (len(in.Definitions) > 0 || hasDeletions):
		return core.NewValidationError("/group", "must not be combined with definitions, delete or prune")
	case in.Prune != "" && (!isDryRun || len(in.Delete) > 0):
		return core.NewValidationError("/prune", "is allowed only in a dry run without delete; send its deletions in delete instead")
	case len(in.Delete) > types.MaxReleaseIDs:
		return core.NewValidationError("/delete", fmt.Sprintf("must contain at most %d apps, pods and jobs", types.MaxReleaseIDs))
	case in.HealthySeconds != nil && (*in.HealthySeconds < 0 || *in.HealthySeconds > maxHealthySeconds):
		return core.NewValidationError("/healthySeconds", fmt.Sprintf("must be between 0 and %d", maxHealthySeconds))
	}
	return nil
}

// planJobs checks the jobs of a request, and returns the first error with the name of its job.
func (c *Release) planJobs(all []json.RawMessage) error {
	definitions, err := ParseJobs("/jobs", all)
	if err != nil {
		return err
	}
	if err := jobfile.CheckCycles(definitions); err != nil {
		return err
	}
	c.CheckJobs(jobfile.SortParentsFirst(definitions), nil)

	c.defined = map[string]bool{}
	for _, p := range c.Planned {
		if e, isKnown := errors.AsType[*core.Error](p.Err); isKnown {
			named := *e
			named.Message = fmt.Sprintf("Job %s: %s", p.Key.ID(), e.Message)
			return &named
		}
		if p.Err != nil {
			return p.Err
		}
		c.defined[string(p.Key)] = true
	}

	isListed := map[core.JobKey]bool{}
	for n, d := range definitions {
		key := jobfile.Key(d)
		if isListed[key] {
			return core.NewValidationError(fmt.Sprintf("/jobs(%d)", n), fmt.Sprintf("must not define the job %s twice", key.ID()))
		}
		isListed[key] = true
	}
	return nil
}

// Command returns the planned jobs and deletions in the form in which the scheduler accepts them.
func (c *Release) Command() *jobrunner.Release {
	r := &jobrunner.Release{Action: core.ReleaseDeploy, By: c.Jobs.Author, Force: c.forcesDeletions}
	for _, p := range c.Planned {
		r.Jobs = append(r.Jobs, p.Change)
	}

	r.LacksForce = map[core.PathID]bool{}
	for _, d := range c.Deletions {
		r.Deletions = append(r.Deletions, core.ReleaseDeletion{ID: d.ID, Job: d.Job, Version: d.Version})
		if d.Job == "" && !c.Request.Actor.Allowed(auth.Force, d.ID) {
			r.LacksForce[d.ID] = true
		}
	}

	r.Seen = stampsOf(&c.Request.Snap.View, r)
	return r
}

// IsRedundant reports whether the request has no effect apart from its change of the tree.
func (c *Release) IsRedundant() bool {
	for name := range c.pendingDeletions() {
		if c.defined[name] {
			return false
		}
	}
	return len(c.Deletions) == 0 && !slices.ContainsFunc(c.Planned, func(p PlannedJob) bool { return !c.IsJobRedundant(p) })
}

// IsJobRedundant reports whether it would have no effect to deploy a planned job.
func (c *Release) IsJobRedundant(p PlannedJob) bool {
	return !c.pendingDeletions()[string(p.Key)] && c.Jobs.IsRedundant(*p.Change.Put[0])
}

// pendingDeletions returns the names of the objects that other releases are going to delete. Deploying one cancels its deletion.
func (c *Release) pendingDeletions() map[string]bool {
	if c.otherDeletions != nil {
		return c.otherDeletions
	}

	c.otherDeletions = map[string]bool{}
	for r := range c.Request.Snap.UnfinishedReleases() {
		for _, d := range r.Deletions {
			if r.Skipped[d.Name()] == "" {
				c.otherDeletions[d.Name()] = true
			}
		}
	}
	return c.otherDeletions
}

// MissingParents returns the prerequisites of a planned job that the client may know not to exist.
func (c *Release) MissingParents(p PlannedJob, assumed map[core.JobKey]bool) []core.JobKey {
	return slices.DeleteFunc(jobfile.Parents(p.Definition), func(key core.JobKey) bool {
		return assumed[key] || c.Jobs.Prerequisite(c.Jobs.View, key) != nil || !c.Jobs.Allowed(auth.View, key)
	})
}
