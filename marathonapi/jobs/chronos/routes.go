package chronos

import (
	"cmp"
	"errors"
	"net/http"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/types"
)

// Config holds the Chronos flags that affect definitions and responses. A zero field selects Chronos's default.
type Config struct {
	CPUs, Mem, Disk core.Num // default resources; Mem and Disk in MiB
	User            string   // the framework's user
	HistoryLimit    int      // number of tasks listed in a job's statistics
}

func withDefaults(cfg Config) Config {
	cfg.CPUs = cmp.Or(cfg.CPUs, 0.1)
	cfg.Mem = cmp.Or(cfg.Mem, 128)
	cfg.Disk = cmp.Or(cfg.Disk, 256)
	cfg.User = cmp.Or(cfg.User, "root")
	cfg.HistoryLimit = cmp.Or(cfg.HistoryLimit, 5)
	return cfg
}

// Prefixes lists the path prefixes of the Chronos 3 and Chronos 2 APIs.
var Prefixes = []string{"/v1/scheduler", "/scheduler"}

// Routes returns Chronos's routes under each of the Prefixes. The routes that report on the server's own state are
// defined elsewhere.
func Routes(cfg Config) (all []dialect.Route) {
	cfg = withDefaults(cfg)

	deleteQuery := append([]string{dialect.ParamForce}, dialect.DryRunQuery...)
	for _, p := range Prefixes {
		all = append(all, []dialect.Route{
			{Method: "GET", Pattern: p + "/jobs", Handle: listJobs, Summary: "list jobs", Response: "[]ChronosJob",
				Query: []string{types.ParamRelatedTo}},
			{Method: "GET", Pattern: p + "/jobs/search", Handle: searchJobs,
				Summary: "search jobs", Response: "[]ChronosJob", Query: []string{"name", "command", "any", "offset", "limit"}},
			{Method: "GET", Pattern: p + "/jobs/summary", Handle: getSummary, Summary: "summarize all jobs", Response: "Object"},
			{Method: "POST", Pattern: p + "/iso8601", Query: dialect.SaveQuery, Handle: cfg.putScheduled,
				Summary: "save a scheduled job", Body: "ChronosJob", Status: 204},
			{Method: "PUT", Pattern: p + "/iso8601", Query: dialect.SaveQuery, Handle: cfg.putScheduled,
				Summary: "save a scheduled job", Body: "ChronosJob", Status: 204},
			{Method: "POST", Pattern: p + "/dependency", Query: dialect.SaveQuery, Handle: cfg.putDependent,
				Summary: "save a dependent job", Body: "ChronosJob", Status: 204},
			{Method: "PUT", Pattern: p + "/dependency", Query: dialect.SaveQuery, Handle: cfg.putDependent,
				Summary: "save a dependent job", Body: "ChronosJob", Status: 204},
			{Method: "GET", Pattern: p + "/job/{name}", Handle: withJob(auth.View, getJob), Summary: "get a job", Response: "ChronosJob"},
			{Method: "PUT", Pattern: p + "/job/{name}", Query: []string{"arguments"},
				Handle: withJob(auth.Update, runJob), Summary: "start a run", Status: 204},
			{Method: "DELETE", Pattern: p + "/job/{name}", Query: deleteQuery, Handle: withJob(auth.Delete, deleteJob),
				Summary: "delete a job", Status: 204},
			{Method: "PUT", Pattern: p + "/job/success/{name}", Handle: markSuccess, Summary: "mark a job as successful"},
			{Method: "GET", Pattern: p + "/job/stat/{name}", Handle: withJob(auth.View, cfg.getJobStats),
				Summary: "get the statistics of a job", Response: "Object"},
			{Method: "GET", Pattern: p + "/job/{name}/explain", Handle: withJob(auth.View, explainJob),
				Summary: "explain a job", Response: "Object"},
			{Method: "POST", Pattern: p + "/job/{name}/task/{task}/progress", Handle: withJob(auth.Update, reportProgress),
				Summary: "report the progress of a task", Body: "Object", Status: 204},
			{Method: "DELETE", Pattern: p + "/task/kill/{name}", Handle: withJob(auth.Update, killTasks),
				Summary: "kill the tasks of a job", Status: 204},
			{Method: "PUT", Pattern: p + "/task/{task}", Handle: reportTask,
				Summary: "report the result of a task", Body: "Object", Status: 204},
			{Method: "GET", Pattern: p + "/stats/{percentile}", Handle: getStats, Summary: "list run times", Response: "[]Object"},
			{Method: "GET", Pattern: p + "/graph/dot", Handle: graphDot, Summary: "get the dependency graph as DOT"},
			{Method: "GET", Pattern: p + "/graph/csv", Handle: graphCSV, Summary: "get the dependency graph as CSV"},
		}...)
	}
	return append(all, dialect.Route{Method: "DELETE", Pattern: "/scheduler/task/all", Handle: purgeQueue,
		Summary: "stop all waiting runs", Status: 204})
}

type object = map[string]any

func badRequest(format string, args ...any) error {
	return core.Errorf(core.BadRequest, format, args...)
}

// withJob wraps a handler for one job. It checks the client's permission and looks up the job that the URL path names.
func withJob(perm auth.Permission, h func(*dialect.Call, *state.JobEntry) error) func(*dialect.Call) error {
	return func(c *dialect.Call) error {
		e, err := c.Job(perm, core.Chronos.Key(c.Vars["name"]))
		if err != nil {
			return translateNotFound(c, err)
		}
		return translateNotFound(c, h(c, e))
	}
}

// translateNotFound replaces the error for a missing job by Chronos's error, which has the status 400.
func translateNotFound(c *dialect.Call, err error) error {
	if errors.Is(err, jobrunner.ErrJobNotFound) {
		return badRequest("Job '%s' not found", c.Vars["name"])
	}
	return err
}

// ErrorResponse returns the status and body of an error response in Chronos's format. The body has a single message,
// and statuses 409 and 422 become 400.
func ErrorResponse(_ *http.Request, status int, e *core.Error) (int, any) {
	if status == http.StatusUnprocessableEntity || status == http.StatusConflict {
		status = http.StatusBadRequest
	}
	return status, object{"message": e.Error(), "status": http.StatusText(status)}
}
