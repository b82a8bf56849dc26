package handlers

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/status/search"
	"stadion/marathonapi/types"
)

const jobPattern = "/v2/jobs/{dialect}/{name}"

var (
	jobSchema = openapi.SchemaOf[types.JobSummary]()
	runSchema = openapi.SchemaOf[types.Run]()

	jobReleaseSchema = openapi.SchemaOf[types.JobRelease]()
)

// jobRoutes provide one API to deploy, view and control the jobs of all dialects.
var jobRoutes = []Route{
	{
		Method: "GET", Pattern: "/v2/jobs", Query: []string{"q", "dialect", "within", "offset", "limit"}, Produces: jsonOnly,
		IsExtension: true, Summary: "list the jobs of all dialects, failed jobs first",
		Response: openapi.SchemaOf[types.JobList](), Needs: needFilter, handle: dialectHandler(listJobs),
	},
	{
		Method: "GET", Pattern: types.JobContentsPath, Query: []string{"q", "dialect", "within", "active", "offset", "limit"},
		Produces: jsonOnly, IsExtension: true, Summary: "list jobs with their definitions and active runs",
		Response: openapi.SchemaOf[types.JobContents](), Needs: needFilter, handle: dialectHandler(listJobContents),
	},
	{
		Method: "POST", Pattern: types.PauseJobsPath, Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary: "pause up to 100 jobs, either all or none", Body: openapi.SchemaOf[types.JobSelection](),
		Response: openapi.SchemaOf[types.PausedJobs](), Needs: needAny, handle: dialectHandler(pauseJobs(true)),
	},
	{
		Method: "POST", Pattern: types.ResumeJobsPath, Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary: "resume up to 100 jobs, either all or none", Body: openapi.SchemaOf[types.JobSelection](),
		Response: openapi.SchemaOf[types.PausedJobs](), Needs: needAny, handle: dialectHandler(pauseJobs(false)),
	},
	{
		Method: "POST", Pattern: "/v2/jobs", Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary: "save a job of any dialect once the release of its apps has succeeded", Response: jobReleaseSchema,
		Body: openapi.SchemaOf[types.JobDeployment](), Needs: needAny, handle: (*Server).deployJob,
	},
	{
		Method: "POST", Pattern: types.ReleaseJobsPath, Query: dialect.DryRunQuery, Consumes: typeJSON, Produces: jsonOnly,
		IsExtension: true, Summary: "save several jobs once the release of their apps has succeeded",
		Body: openapi.SchemaOf[types.JobsDeployment](), Response: openapi.AnyOf(openapi.SchemaOf[types.JobReleases](),
			openapi.SchemaOf[types.JobPlans]()),
		Needs: needAny, handle: (*Server).deployJobs,
	},
	{
		Method: "POST", Pattern: types.ReleaseProgressPath, Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary: "get the state of many deployments, apps, pods and jobs without changing anything",
		Body:    openapi.SchemaOf[types.ProgressQuery](), Response: openapi.SchemaOf[types.ReleaseProgress](),
		Needs: needAny, handle: (*Server).getProgress,
	},
	{
		Method: "GET", Pattern: jobPattern + "/release", Produces: jsonOnly, IsExtension: true,
		Summary: "get the state of the definition that was deployed last", Response: jobReleaseSchema, Needs: needAny,
		handle: dialectHandler(getJobRelease),
	},
	{
		Method: "GET", Pattern: jobPattern, Query: []string{"offset", "limit"}, Produces: jsonOnly, IsExtension: true,
		Summary: "get a job with its runs", Response: openapi.SchemaOf[types.JobDetail](), Needs: needAny,
		handle: (*Server).getJob,
	},
	{
		Method: "POST", Pattern: jobPattern + "/pause", Query: dialect.DryRunQuery, Produces: jsonOnly, IsExtension: true,
		Summary: "pause a job, so that it does not start automatically", Response: jobSchema, Needs: needAny,
		handle: withJob(auth.Update, pauseJob(true)),
	},
	{
		Method: "POST", Pattern: jobPattern + "/resume", Query: dialect.DryRunQuery, Produces: jsonOnly, IsExtension: true,
		Summary: "resume a job, skipping the runs that it missed", Response: jobSchema, Needs: needAny,
		handle: withJob(auth.Update, pauseJob(false)),
	},
	{
		Method: "PUT", Pattern: jobPattern + "/history", Consumes: typeJSON, IsExtension: true,
		Summary: "import a job's counters and runs from another scheduler", Success: []int{204},
		Body: openapi.SchemaOf[types.JobHistory](), Needs: needAny,
		handle: withJob(auth.Update, importRuns),
	},
	{
		Method: "PUT", Pattern: jobPattern + "/progress", Consumes: typeJSON, IsExtension: true,
		Summary: "record the progress of a job's migration", Success: []int{204},
		Body: openapi.SchemaOf[types.JobProgress](), Needs: needAny,
		handle: withJob(auth.Update, setJobProgress),
	},
	{
		Method: "POST", Pattern: jobPattern + "/runs", Produces: jsonOnly, IsExtension: true, Summary: "run a job now",
		Response: runSchema, Success: []int{201}, Needs: needAny, handle: withJob(auth.Update, startRun),
	},
	{
		Method: "GET", Pattern: jobPattern + "/runs/{run}", Query: []string{"offset", "limit"}, Produces: jsonOnly,
		IsExtension: true, Summary: "get a run with its tasks or steps", Response: runSchema, Needs: needAny,
		handle: withJob(auth.View, getRun),
	},
	{
		Method: "POST", Pattern: jobPattern + "/runs/{run}/stop", Produces: jsonOnly, IsExtension: true,
		Summary: "stop a run", Response: runSchema, Needs: needAny, handle: withJob(auth.Update, stopRun),
	},
}

type jobHandler func(*dialect.Call, *state.JobEntry, jobs.Page) error

// withJob returns a handler that looks up the job in the path, checks that the client has the permission on it, and
// calls h.
func withJob(perm auth.Permission, h jobHandler) func(*Server, *request) error {
	return dialectHandler(func(c *dialect.Call) error {
		e, err := c.Job(perm, core.Dialect(c.Vars["dialect"]).Key(c.Vars["name"]))
		if err != nil {
			return err
		}
		page, err := c.Page(dialect.DefaultLimit, dialect.MaxLimit)
		if err != nil {
			return err
		}
		return h(c, e, page)
	})
}

func listJobs(c *dialect.Call) error {
	filter, page, err := parseJobFilter(c)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, c.List(filter, page))
}

// parseJobFilter parses the query parameters that select the jobs of a list.
func parseJobFilter(c *dialect.Call) (filter jobs.Filter, page jobs.Page, err error) {
	page, err = c.Page(dialect.DefaultLimit, dialect.MaxLimit)
	if err != nil {
		return filter, page, err
	}

	filter.Dialect = core.Dialect(c.Query("dialect"))
	if !slices.Contains([]core.Dialect{"", core.Metronome, core.Chronos, core.Workflows}, filter.Dialect) {
		return filter, page, badRequest("The query parameter dialect must be metronome, chronos or workflow.")
	}

	filter.Search, err = search.Parse(c.Query("q"), search.Scope{View: c.View, CanView: c.CanView, CanViewJob: c.CanViewJob})
	if err != nil {
		return filter, page, err
	}

	if within := c.Query("within"); within != "" {
		filter.Within, err = core.ParsePath(within, core.Root)
		if err != nil {
			return filter, page, badRequest("The query parameter within must be the ID of a job or group, such as /shop.")
		}
	}
	return filter, page, nil
}

func getJobRelease(c *dialect.Call) error {
	key := core.Dialect(c.Vars["dialect"]).Key(c.Vars["name"])
	if err := c.Authorize(auth.View, key); err != nil {
		return err
	}
	return c.JSON(http.StatusOK, c.ReleaseOf(key))
}

func (s *Server) getJob(r *request) error {
	respond := func(c *dialect.Call, e *state.JobEntry, page jobs.Page) error {
		detail := c.Detail(e, page)
		detail.Warnings = checks.Run(checks.Job(e.Job, e.State.Engine), s.clusterFacts(r))
		return c.JSON(http.StatusOK, detail)
	}
	return withJob(auth.View, respond)(s, r)
}

func pauseJob(paused bool) jobHandler {
	return func(c *dialect.Call, e *state.JobEntry, _ jobs.Page) error {
		ch, err := c.Edit(setPaused([]core.JobKey{e.Key}, paused))
		if err != nil {
			return err
		}

		after := *e
		if stored, ok := c.View.Job(e.Key); ok && !c.DryRun {
			after = *stored
		} else {
			after.Job = ch.Put[0]
			after.State.HandledUntil = c.Now
		}
		return c.JSON(http.StatusOK, c.Summary(&after))
	}
}

func importRuns(c *dialect.Call, e *state.JobEntry, _ jobs.Page) error {
	body, err := c.Body()
	if err != nil {
		return err
	}
	var h types.JobHistory
	if err := json.Unmarshal(body, &h); err != nil {
		return badRequest("Invalid JSON: " + err.Error())
	}

	rows, err := jobs.ImportedRuns(&h, e.Key)
	if err != nil {
		return err
	}
	_, err = c.SubmitRunCommand("import-history", e.Key, jobrunner.ImportHistory{Job: e.Key, Counters: h.JobCounters, Runs: rows})
	return c.NoBody(http.StatusNoContent, err)
}

func setJobProgress(c *dialect.Call, e *state.JobEntry, _ jobs.Page) error {
	body, err := c.Body()
	if err != nil {
		return err
	}
	var p types.JobProgress
	if err := json.Unmarshal(body, &p); err != nil {
		return badRequest("Invalid JSON: " + err.Error())
	}

	switch {
	case !p.Stage.IsCopy() && !p.Stage.IsHeld():
		return core.NewValidationError("/stage", "must be disabled, copied, heldOld or heldNew")
	case p.HandledUntil < 0 || p.HandledUntil > c.Now.Add(time.Minute):
		return core.NewValidationError("/handledUntil", "must be between 1970 and now; check the clocks of both schedulers")
	case len(p.SucceededParents) > len(e.Parents):
		return core.NewValidationError("/succeededParents", "must list only parents of the job")
	}

	_, err = c.SubmitRunCommand("import-progress", e.Key,
		jobrunner.SetJobStage{Job: e.Key, Stage: p.Stage, HandledUntil: p.HandledUntil, SucceededParents: p.SucceededParents})
	return c.NoBody(http.StatusNoContent, err)
}

func startRun(c *dialect.Call, e *state.JobEntry, page jobs.Page) error {
	r, err := c.SubmitRunCommand("start-run", e.Key, jobrunner.StartRun{Job: e.Key, SkipIfBusy: e.Key.Dialect() == core.Chronos})
	if err != nil {
		return err
	}
	if r == nil {
		return core.Errorf(core.Conflict, "Cannot start the Chronos job: it is paused, has a queued run, "+
			"or is already running and does not allow concurrent runs.")
	}
	return c.JSON(http.StatusCreated, c.Run(r, page))
}

func getRun(c *dialect.Call, e *state.JobEntry, page jobs.Page) error {
	r, ok := e.Run(c.Vars["run"])
	if !ok {
		return jobrunner.ErrRunNotFound
	}
	return c.JSON(http.StatusOK, c.Run(r, page))
}

func stopRun(c *dialect.Call, e *state.JobEntry, page jobs.Page) error {
	r, err := c.SubmitRunCommand("stop-run", e.Key, jobrunner.StopRun{Job: e.Key, ID: c.Vars["run"]})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, c.Run(r, page))
}
