package handlers

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/leader/observed"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/types"
)

// This file has the routes that deploy the jobs of a release. Each job's own API checks its definition and the client's permissions.

const notAJobDefinition = "must be the definition of a job"

// deployJob handles POST /v2/jobs.
func (s *Server) deployJob(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	var in types.JobDeployment
	if err := decodeBody(body, &in); err != nil {
		return err
	}

	definition, err := editable.Parse(in.Definition)
	if err != nil {
		return core.NewValidationError("/definition", notAJobDefinition)
	}
	release, err := s.findJobRelease(r, in.Version, in.Apps)
	if err != nil {
		return err
	}

	return dialectHandler(func(c *dialect.Call) error {
		c.Release = release
		if err := s.saveJob(c, definition); err != nil {
			return err
		}
		return c.JSON(http.StatusOK, c.ReleaseOf(jobfile.Key(definition)))
	})(s, r)
}

// deployJobs handles POST /v2/releases/jobs.
func (s *Server) deployJobs(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	var in types.JobsDeployment
	if err := decodeBody(body, &in); err != nil {
		return err
	}

	definitions, err := parseJobDefinitions(in.Definitions)
	if err != nil {
		return err
	}
	if r.dryRun {
		return dialectHandler(func(c *dialect.Call) error { return s.planJobs(r, c, definitions, in.Assumed) })(s, r)
	}

	release, err := s.findJobRelease(r, in.Version, in.Apps)
	if err != nil {
		return err
	}

	return dialectHandler(func(c *dialect.Call) error {
		c.Release = release
		var accepted []core.JobKey
		for _, definition := range definitions {
			if err := s.saveJob(c, definition); err != nil {
				status, body := errorResponse(c.Request, err)
				partial := dialect.ExtendedDefinition{Definition: access.JSONOrNil(body), Extra: c.ReleasesOf(accepted)}
				return errors.Join(&dialect.HTTPError{Status: status, Body: partial}, err)
			}
			accepted = append(accepted, jobfile.Key(definition))
		}
		return c.JSON(http.StatusOK, c.ReleasesOf(accepted))
	})(s, r)
}

func parseJobDefinitions(all []json.RawMessage) (definitions []editable.Definition, err error) {
	if len(all) == 0 || len(all) > types.MaxReleaseJobs {
		return nil, core.NewValidationError("/definitions", fmt.Sprintf("must contain between 1 and %d jobs", types.MaxReleaseJobs))
	}

	for n, data := range all {
		definition, err := editable.Parse(data)
		if err != nil {
			return nil, core.NewValidationError(fmt.Sprintf("/definitions(%d)", n), notAJobDefinition)
		}
		definitions = append(definitions, definition)
	}
	return definitions, nil
}

// findJobRelease returns the release of the jobs that are deployed with the given apps and pods, in a version of the tree.
func (s *Server) findJobRelease(r *request, version core.Timestamp, apps []core.PathID) (*jobrunner.Release, error) {
	latest := max(core.NewTimestamp(s.now()), r.snap.TreeVersion()).Add(time.Minute)
	if version <= 0 || version > latest {
		return nil, core.NewValidationError("/version", "must be the version of the deployment of the apps, or the current time")
	}

	// A pending job stores a reference to each of these apps.
	apps = slices.Compact(slices.Sorted(slices.Values(apps)))
	for _, id := range apps {
		if !r.actor.Allowed(auth.View|auth.Create|auth.Update, id) {
			return nil, auth.Denied(auth.View, string(id))
		}
	}
	return &jobrunner.Release{Version: version, Awaits: observed.AwaitedConfigs(&r.snap.View, apps, version)}, nil
}

// saveJob creates or replaces a job.
func (s *Server) saveJob(c *dialect.Call, definition editable.Definition) error {
	key := jobfile.Key(definition)
	_, existed := c.View.Job(key)
	err := s.forwardSave(c, definition, existed)

	// The scheduler may have saved a pending definition in the meantime, so that the job must be replaced instead of created.
	if _, exists := c.View.Job(key); err != nil && exists && !existed {
		return s.forwardSave(c, definition, true)
	}
	return err
}

func (s *Server) forwardSave(c *dialect.Call, definition editable.Definition, exists bool) error {
	method, path := jobfile.SaveRequest(definition, exists)
	return s.forward(c, method, path+"?"+jobfile.PauseQuery(definition), jobfile.Complete(definition).JSON())
}

// planJobs responds with the dry run of each job. See types.JobsDeployment for assumed.
func (s *Server) planJobs(r *request, c *dialect.Call, definitions []editable.Definition, assumed []core.JobKey) error {
	isAssumed := map[core.JobKey]bool{}
	for _, key := range assumed {
		isAssumed[key] = true
	}

	var out types.JobPlans
	for _, definition := range definitions {
		plan := s.planReleasedJob(r, *c, definition, isAssumed)
		if len(plan.Differences) > 0 {
			isAssumed[jobfile.Key(definition)] = true
		}
		out.Plans = append(out.Plans, plan)
	}
	return c.JSON(http.StatusOK, out)
}

// planReleasedJob returns the dry run of one job. It takes a copy of the call, which a dry run modifies.
func (s *Server) planReleasedJob(r *request, c dialect.Call, definition editable.Definition, isAssumed map[core.JobKey]bool) types.JobPlan {
	key := jobfile.Key(definition)
	out := types.JobPlan{ID: string(key.ID())}
	if _, err := c.Job(auth.View, key); err == nil {
		out.ID, out.Exists = c.View.JobName(key), true
	}

	for _, parent := range jobfile.Parents(definition) {
		if isAssumed[parent] {
			c.IsOffline = true
		} else if _, exists := c.View.Job(parent); !exists && c.Allowed(auth.View, parent) {
			out.MissingParents = append(out.MissingParents, parent)
		}
	}

	plan, err := s.planJob(r, &c, func(c *dialect.Call) error { return s.forwardSave(c, definition, out.Exists) })
	if err != nil {
		// The job's own API words the error.
		method, path := jobfile.SaveRequest(definition, out.Exists)
		status, body := errorResponse(&http.Request{Method: method, URL: &url.URL{Path: path}}, err)
		out.Rejection = &types.Rejection{Status: status, Body: access.JSONOrNil(body)}
		return out
	}

	out.Differences, out.Warnings = plan.Differences, plan.Warnings
	out.IsRedundant = c.IsPreviewRedundant()
	return out
}
