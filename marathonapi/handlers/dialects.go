package handlers

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/dryrun"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/jobs/metronome"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// dialectOf returns the API that a path belongs to: Chronos, Metronome, or "" for Marathon.
func dialectOf(path string) core.Dialect {
	switch {
	case slices.ContainsFunc(chronos.Prefixes, func(p string) bool { return strings.HasPrefix(path, p) }):
		return core.Chronos
	case strings.HasPrefix(path, "/v1/"), strings.HasPrefix(path, "/v0/"), path == "/info", path == "/leader":
		return core.Metronome
	}
	return ""
}

// dialectRoutes returns the routes of the job APIs. Their handlers check permissions per job.
func dialectRoutes(cfg chronos.Config) []Route {
	all := []Route{
		{Method: "GET", Pattern: "/v1/metrics", Summary: "get metrics as in Metronome", Needs: needSystem,
			handle: (*Server).metronomeMetrics},
		{Method: "GET", Pattern: types.JobEventsPath, Summary: "subscribe to job events", Needs: needAny, handle: (*Server).streamEvents},
	}

	for _, prefix := range append([]string{""}, chronos.Prefixes...) {
		all = append(all, Route{Method: "GET", Pattern: prefix + "/leader", Summary: "get the current leader", Needs: needAny,
			handle: (*Server).getLeader})
	}

	for _, r := range slices.Concat(metronome.Routes(), chronos.Routes(cfg), workflows.Routes()) {
		handle := dialectHandler(r.Handle)
		if slices.Contains(r.Query, types.ParamRelatedTo) {
			handle = jobListHandler(r.Handle)
		}

		all = append(all, Route{
			Method:   r.Method,
			Pattern:  r.Pattern,
			Query:    r.Query,
			Summary:  r.Summary,
			Body:     schemaByName(r.Body),
			Response: schemaByName(r.Response),
			Success:  []int{cmp.Or(r.Status, http.StatusOK)},
			handle:   handle,
		})
	}
	return all
}

// schemaByName returns the schema for a name in a dialect.Route, or nil for "".
func schemaByName(name string) openapi.Schema {
	if element, isList := strings.CutPrefix(name, "[]"); isList {
		return openapi.ArrayOf(schemaByName(element))
	}

	switch name {
	case "":
		return nil
	case "Object":
		return openapi.SchemaOf[openapi.Object]()
	case "Run":
		return runSchema
	}
	return openapi.SchemaNamed(name)
}

// dialectHandler adapts a job API handler, which does not depend on this package, to a route handler.
func dialectHandler(handle func(*dialect.Call) error) func(*Server, *request) error {
	return func(s *Server, r *request) error {
		c := s.newCall(r)
		if r.dryRun && r.hasEmbed("plan") {
			return s.previewJob(r, c, handle)
		}
		return handle(c)
	}
}

// jobListHandler is like dialectHandler for a list that supports the parameter relatedTo.
func jobListHandler(handle func(*dialect.Call) error) func(*Server, *request) error {
	return func(s *Server, r *request) error {
		relatedTo, err := s.parseRelatedTo(r)
		if err != nil {
			return err
		}

		c := s.newCall(r)
		if relatedTo != "" {
			c.IsListed = s.related.Jobs(r.caller(), relatedTo)
		}
		return handle(c)
	}
}

// newCall returns the view of a request that the job APIs have.
func (s *Server) newCall(r *request) *dialect.Call {
	caller := r.caller()
	c := &dialect.Call{
		Request:  r.Request(),
		Response: r.Response(),
		Vars:     r.vars,
		Actor:    r.actor,
		DryRun:   r.dryRun,
		Reader: jobs.Reader{
			View:         &r.snap.View,
			Offers:       s.cfg.Offers,
			Now:          core.NewTimestamp(s.now()),
			CanView:      caller.MayView,
			CanViewJob:   caller.MayViewJobKey,
			AgentsNeeded: s.agentsNeeded,
		},
		Definitions:   &s.definitions,
		SecretPattern: s.cfg.SecretPattern,
		Body:          r.readBody,
		ReserveMemory: func(response any) error { return r.memory().reserveForEncoding(r.ctx, response) },
		Author:        r.author(),
		Admit:         func(v *state.View, job *core.Job) error { return s.admissionService().AdmitJob(caller, v, job) },
	}
	c.Submit = func(cmd jobrunner.Command) (any, error) {
		result, err := s.loop.Submit(c.Request.Context(), r.withBudgetScope(machine.JobCommand{Command: cmd}))
		if snap := s.loop.Snapshot(); snap != nil && snap.Term == r.snap.Term {
			c.View = &snap.View
		}
		return result, err
	}
	return c
}

// previewJob responds with the plan of a dry run that saves a job. With anyway=true, the jobs that it refers to need not exist.
func (s *Server) previewJob(r *request, c *dialect.Call, handle func(*dialect.Call) error) error {
	c.IsOffline = r.boolParam(paramAnyway)
	job, err := c.Preview(handle)
	if err != nil {
		return err
	}
	if job == nil {
		return badRequest("Only a request that saves a job supports embed=plan.")
	}

	plan, err := s.planJob(r, c, s.clusterFacts(r), job)
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, dryrun.Response{Steps: []core.WireStep{}, Plan: plan})
}

// planJob returns the plan for saving a job.
func (s *Server) planJob(r *request, c *dialect.Call, facts *checks.Cluster, job *core.Job) (*types.Plan, error) {
	differences, err := c.Differences(job)
	if err != nil {
		return nil, err
	}

	change := checks.Change{Before: facts, After: facts}
	engine := core.InheritedEngine(c.View, job.Apps()[0])
	if stored, exists := c.View.Job(job.Key); exists {
		engine = stored.State.Engine
		change.From = checks.Job(stored.Job, engine)
	}
	change.To = checks.Job(job, engine)

	plan := &types.Plan{Title: c.View.JobName(job.Key), Effects: []string{}, Differences: differences}
	plan.Warnings = append(change.Run(), s.placeJob(r, c.View, job, engine)...)
	if _, exists := c.View.Job(job.Key); !exists {
		plan.Warnings = append(plan.Warnings, dryrun.SharedIDWarnings(r.caller(), job.Key.ID(), plan.Title, job.Key)...)
	}
	return plan, nil
}

// placeJob returns a warning about the first task of a job that its engine cannot run or that fits no agent.
func (s *Server) placeJob(r *request, v *state.View, job *core.Job, engine string) []types.Warning {
	isOwnTask := func(step core.WorkflowStep) bool { return step.Task != nil }
	if job.Workflow != nil && !slices.ContainsFunc(job.Workflow.Steps, isOwnTask) {
		return nil
	}

	name := v.JobName(job.Key)
	agents := s.agentService().Current(r.caller())
	effort := 0
	for _, app := range job.Apps() {
		spec := core.WithEngine(app, engine)
		compiled := offers.Compile(&s.cfg.Offers, spec)
		if reason := cmp.Or(compiled.Unsupported(&core.Instance{}), observed.CertainFilesObstacle(v, &s.cfg.Offers, spec)); reason != "" {
			return []types.Warning{types.Unrunnable(job.Key.ID(), name, reason)}
		}
		if _, reason := dryrun.ExplainNoFit(spec, compiled, agents, &effort); reason != "" {
			w := types.Warning{ID: job.Key.ID(), Kind: types.WarningPlacement, Remedy: dryrun.PlacementRemedy, Unplaced: 1}
			return []types.Warning{w.WithMessage(name, "fits no agent: "+reason)}
		}
	}
	return nil
}

// findRoute is like router.find, but it also covers the routes of the job APIs. As in Metronome, a Metronome route
// never responds with 405 and does not match a path with a trailing slash.
func (s *Server) findRoute(r *http.Request) (*Route, map[string]string, []string) {
	switch dialectOf(r.URL.Path) {
	case core.Chronos:
		return s.dialectRouter().find(r.Method, r.URL.Path)
	case core.Metronome:
		if strings.HasSuffix(r.URL.Path, "/") {
			return nil, nil, nil
		}
		route, vars, _ := s.dialectRouter().find(r.Method, strings.ReplaceAll(r.URL.Path, "//", "/"))
		return route, vars, nil
	}
	return s.router.findURL(r.Method, r.URL)
}

var errNoRoute = notFound("URI not found")

// errorResponse returns the status and the body for a failed request, in the error format of the API that the request
// addressed.
func errorResponse(r *http.Request, err error) (int, any) {
	status, body := toHTTPError(err)
	e := &core.Error{Message: body.Message}
	e.Details, _ = body.Details.([]core.Detail)

	var custom *dialect.HTTPError
	switch {
	case errors.As(err, &custom):
		return custom.Status, custom.Body
	case errors.Is(err, dialect.ErrMediaType):
		status, e.Message = http.StatusUnsupportedMediaType, "Expecting text/json or application/json body"
	case errors.Is(err, errNoRoute):
		e.Message = "Unknown route."
	}

	switch dialectOf(r.URL.Path) {
	case core.Chronos:
		return chronos.ErrorResponse(r, status, e)
	case core.Metronome:
		return metronome.ErrorResponse(r, status, e)
	}
	return status, body
}

func (s *Server) metronomeMetrics(r *request) error {
	return r.respond(http.StatusOK, s.stats.registry.JSONWithPrefix("metronome"))
}

// WithChronosCORS allows cross-origin reads of the Chronos routes from any site, as Chronos does. Use it only on a port
// where Stadion replaces a Chronos server. On other ports, a web page must not be able to read definitions unless the
// operator has allowed the page's origin.
func WithChronosCORS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if dialectOf(r.URL.Path) == core.Chronos {
			w.Header().Set("Access-Control-Allow-Origin", "*")
		}
		next.ServeHTTP(w, r)
	})
}
