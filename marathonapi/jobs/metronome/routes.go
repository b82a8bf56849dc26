package metronome

import (
	"errors"
	"net/http"
	"regexp"
	"strings"

	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/types"
)

// Routes returns Metronome's routes. The routes that report on the server's own state are defined elsewhere.
func Routes() []dialect.Route {
	const job, schedule, run = "/v1/jobs/{id}", "/v1/jobs/{id}/schedules/{schedule}", "/v1/jobs/{id}/runs/{run}"
	dry := dialect.DryRunQuery

	return []dialect.Route{
		{Method: "GET", Pattern: "/v1/jobs", Handle: listJobs, Summary: "list jobs", Response: "[]Job",
			Query: []string{"embed", types.ParamRelatedTo}},
		{Method: "POST", Pattern: "/v1/jobs", Query: createQuery, Handle: createJob,
			Summary: "create a job", Body: "Job", Response: "Job", Status: 201},
		{Method: "GET", Pattern: job, Handle: withJob(getJob), Summary: "get a job", Response: "Job", Query: []string{"embed"}},
		{Method: "PUT", Pattern: job, Query: dialect.SaveQuery, Handle: withJob(putJob(false)),
			Summary: "replace a job and keep its schedule", Body: "Job", Response: "Job"},
		{Method: "DELETE", Pattern: job, Query: DeleteQuery, Handle: withJob(deleteJob), Summary: "delete a job", Response: "Job"},
		{Method: "GET", Pattern: job + "/explain", Handle: withJob(explainJob), Summary: "explain a job", Response: "Object"},
		{Method: "GET", Pattern: job + "/schedules", Handle: withJob(getSchedules), Summary: "list schedules", Response: "[]JobSchedule"},
		{Method: "POST", Pattern: job + "/schedules", Query: dry, Handle: withJob(createSchedule),
			Summary: "add a schedule", Body: "JobSchedule", Response: "JobSchedule", Status: 201},
		{Method: "GET", Pattern: schedule, Handle: withJob(getSchedule), Summary: "get a schedule", Response: "JobSchedule"},
		{Method: "PUT", Pattern: schedule, Query: dry, Handle: withJob(putSchedule),
			Summary: "replace a schedule", Body: "JobSchedule", Response: "JobSchedule"},
		{Method: "DELETE", Pattern: schedule, Query: dry, Handle: withJob(deleteSchedule), Summary: "delete a schedule"},
		{Method: "POST", Pattern: job + "/runs", Handle: withJob(startRun), Summary: "start a run", Response: "Object", Status: 201},
		{Method: "GET", Pattern: job + "/runs", Handle: withJob(listRuns), Summary: "list active runs", Response: "[]Object"},
		{Method: "GET", Pattern: run, Handle: withJob(getRun), Summary: "get a run", Response: "Object"},
		{Method: "POST", Pattern: run + "/actions/stop", Handle: withJob(stopRun), Summary: "stop a run", Response: "Object"},
		// The metronome-client library uses "action" instead of "actions".
		{Method: "POST", Pattern: run + "/action/stop", Handle: withJob(stopRun), Summary: "stop a run", Response: "Object"},
		{Method: "GET", Pattern: "/v1/queue", Handle: getQueue, Summary: "list waiting runs", Response: "[]Object"},
		{Method: "POST", Pattern: "/v0/scheduled-jobs", Query: dry, Handle: createJob,
			Summary: "create a job with its schedule", Body: "Job", Response: "Job", Status: 201},
		{Method: "PUT", Pattern: "/v0/scheduled-jobs/{id}", Query: dialect.SaveQuery, Handle: withJob(putJob(true)),
			Summary: "replace a job and its schedule", Body: "Job", Response: "Job"},
		{Method: "GET", Pattern: "/info", Handle: getInfo, Summary: "get the Metronome version", Response: "Object"},
		{Method: "GET", Pattern: "/v1/info", Handle: getInfo, Summary: "get the Metronome version", Response: "Object"},
	}
}

// ID is the ID of a job.
type ID string

var idPattern = regexp.MustCompile(`^([a-z0-9]+(\-+[a-z0-9]+)*)(\.([a-z0-9]+(\-+[a-z0-9]+)*))*$`)

// Pattern returns the regular expression that job IDs must match.
func (ID) Pattern() *regexp.Regexp { return idPattern }

// Matches reports whether the ID is valid.
func (id ID) Matches() bool { return idPattern.MatchString(core.PlainJobName(string(id))) }

type handler func(*dialect.Call, core.JobKey) error

type object = map[string]any

// withJob wraps a handler for one job. It validates the ID in the path and converts not-found errors to Metronome's 404
// bodies.
func withJob(h handler) func(*dialect.Call) error {
	return func(c *dialect.Call) error {
		id := c.Vars["id"]
		if !ID(id).Matches() {
			return core.Errorf(core.BadRequest, "Not a valid id: %s", id)
		}

		var body object
		err := h(c, core.Metronome.Key(id))
		switch {
		case errors.Is(err, jobrunner.ErrJobNotFound):
			body = object{"id": id, "message": err.Error()}
		case errors.Is(err, errNoSchedule):
			body = object{"id": c.Vars["schedule"], "message": err.Error()}
		case errors.Is(err, jobrunner.ErrRunNotFound):
			body = object{"jobSpec": id, "id": c.Vars["run"], "message": err.Error()}
		default:
			return err
		}
		return &dialect.HTTPError{Status: http.StatusNotFound, Body: body}
	}
}

var escapeHTML = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&quot;", "'", "&#x27;")

// ErrorResponse returns the status and body of an error response in Metronome's format.
func ErrorResponse(r *http.Request, status int, e *core.Error) (int, any) {
	switch {
	case len(e.Details) > 0:
		return status, object{"message": e.Message, "details": e.Details}
	case status == http.StatusConflict, status == http.StatusUnprocessableEntity:
		return status, object{"message": e.Message}
	}
	return status, object{"message": escapeHTML.Replace(e.Message), "requestPath": escapeHTML.Replace(r.URL.Path)}
}

func getInfo(c *dialect.Call) error {
	return c.JSON(http.StatusOK, object{"version": "0.6.48", "libVersion": "1.7.202", "config": object{}})
}

// timestamp is a timestamp that is encoded in the format that the DC/OS CLI parses. The zero value is encoded as null.
type timestamp core.Timestamp

func (t timestamp) MarshalJSON() ([]byte, error) {
	if t == 0 {
		return []byte("null"), nil
	}
	return core.Timestamp(t).Time().AppendFormat(nil, `"2006-01-02T15:04:05.000-0700"`), nil
}
