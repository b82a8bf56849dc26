package handlers

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/changes"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/types"
)

// This file has the routes that add jobs to apps which an earlier request has deployed. Each request becomes a release of its own.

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
		return core.NewValidationError("/definition", "must be the definition of a job")
	}
	accepted, err := s.releaseJobs(r, []editable.Definition{definition}, in.Version, in.Apps)
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, s.newCall(r).ReleaseOf(accepted[0]))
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

	if len(in.Definitions) == 0 || len(in.Definitions) > types.MaxReleaseJobs {
		return core.NewValidationError("/definitions", fmt.Sprintf("must contain between 1 and %d jobs", types.MaxReleaseJobs))
	}
	definitions, err := changes.ParseJobs("/definitions", in.Definitions)
	if err != nil {
		return err
	}

	if r.dryRun {
		assumed := map[core.JobKey]bool{}
		for _, key := range in.Assumed {
			assumed[key] = true
		}

		c := s.releaseBuilder(r)
		c.CheckJobs(definitions, assumed)
		return r.respond(http.StatusOK, types.JobPlans{Plans: s.planJobs(r, c, assumed)})
	}

	accepted, err := s.releaseJobs(r, definitions, in.Version, in.Apps)
	states := s.newCall(r).ReleasesOf(accepted)
	if err != nil {
		status, body := errorResponse(r.Request(), err)
		partial := dialect.ExtendedDefinition{Definition: access.JSONOrNil(body), Extra: states}
		return errors.Join(&dialect.HTTPError{Status: status, Body: partial}, err)
	}
	return r.respond(http.StatusOK, states)
}

// releaseJobs submits the jobs before the first invalid one as a release, and returns their keys and the error of that job. The
// release waits for the apps and pods that the given version of the tree has deployed.
func (s *Server) releaseJobs(r *request, definitions []editable.Definition, version core.Timestamp,
	apps []core.PathID) (accepted []core.JobKey, err error) {
	latest := max(core.NewTimestamp(s.now()), r.snap.TreeVersion()).Add(time.Minute)
	if version <= 0 || version > latest {
		return nil, core.NewValidationError("/version", "must be the version of the deployment of the apps, or the current time")
	}

	var specs []core.PathID
	for _, id := range apps {
		if !r.actor.Allowed(auth.View|auth.Create|auth.Update, id) {
			return nil, auth.Denied(auth.View, string(id))
		}
		if len(r.snap.SpecVersions(id)) > 0 {
			specs = append(specs, id)
		}
	}

	err = s.retryIfOutdated(r, func() (rejection error) {
		c := s.releaseBuilder(r)
		c.CheckJobs(definitions, nil)

		var keys []core.JobKey
		for n, p := range c.Planned {
			if rejection = p.Err; rejection != nil {
				c.Planned = c.Planned[:n]
				break
			}
			keys = append(keys, p.Key)
		}
		if len(keys) == 0 {
			return rejection
		}

		release := c.Command()
		release.Specs, release.DeployedAt = specs, version
		if _, err := s.submitRelease(r, c.Builder, nil, release); err != nil {
			return err
		}
		accepted = keys
		return rejection
	})
	return accepted, err
}

// planJobs returns the dry run of each planned job. See types.JobsDeployment for assumed.
func (s *Server) planJobs(r *request, c *changes.Release, assumed map[core.JobKey]bool) (plans []types.JobPlan) {
	if len(c.Planned) == 0 {
		return nil
	}

	facts := s.clusterFacts(r)
	for _, p := range c.Planned {
		out := types.JobPlan{ID: string(p.Key.ID()), Key: p.Key, MissingParents: c.MissingParents(p, assumed)}
		if _, err := c.Jobs.Job(auth.View, p.Key); err == nil {
			out.ID, out.Exists = r.snap.JobName(p.Key), true
		}

		var plan *types.Plan
		err := p.Err
		if err == nil {
			plan, err = s.planJob(r, c.Jobs, facts, p.Change.Put[0])
		}

		if err != nil { // The job's own API words the error.
			method, path := jobfile.SaveRequest(p.Definition, out.Exists)
			status, body := errorResponse(&http.Request{Method: method, URL: &url.URL{Path: path}}, err)
			out.Rejection = &types.Rejection{Status: status, Body: access.JSONOrNil(body)}
		} else {
			out.Differences, out.Warnings = plan.Differences, plan.Warnings
			out.IsRedundant = c.IsJobRedundant(p)
		}
		plans = append(plans, out)
	}
	return plans
}
