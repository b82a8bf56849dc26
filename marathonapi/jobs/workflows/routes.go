package workflows

import (
	"crypto/hmac"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/jobs/metronome"
	"stadion/marathonapi/types"
)

// OutputPath is the path to which tasks send their outputs. Requests to this path need no password, because a token in
// the query authenticates the task.
const OutputPath = "/v1/workflow-outputs"

const maxIdempotencyKey = 255 // bytes

// Routes returns the routes of the workflow API.
func Routes() []dialect.Route {
	const workflow, run = "/v1/workflows/{id}", "/v1/workflows/{id}/runs/{run}"

	return []dialect.Route{
		{Method: "GET", Pattern: "/v1/workflows", Handle: listWorkflows, Summary: "list workflows", Response: "[]Workflow",
			Query: []string{types.ParamRelatedTo}},
		{Method: "POST", Pattern: "/v1/workflows", Query: dialect.DryRunQuery, Handle: createWorkflow,
			Summary: "create a workflow", Body: "Workflow", Response: "Workflow", Status: 201},
		{Method: "GET", Pattern: workflow, Handle: withWorkflow(auth.View, getWorkflow), Summary: "get a workflow", Response: "Workflow"},
		{Method: "PUT", Pattern: workflow, Query: dialect.SaveQuery, Handle: withWorkflow(auth.Update, putWorkflow),
			Summary: "replace a workflow", Body: "Workflow", Response: "Workflow"},
		{Method: "DELETE", Pattern: workflow, Query: metronome.DeleteQuery, Handle: withWorkflow(auth.Delete, deleteWorkflow),
			Summary: "delete a workflow", Response: "Workflow"},
		{Method: "GET", Pattern: workflow + "/graph", Handle: withWorkflow(auth.View, getGraph),
			Summary: "get the graph of a workflow", Response: "Object", Query: []string{"format"}},
		{Method: "GET", Pattern: workflow + "/explain", Handle: withWorkflow(auth.View, explainWorkflow),
			Summary: "explain a workflow", Response: "Object"},
		{Method: "GET", Pattern: workflow + "/runs", Handle: withWorkflow(auth.View, listRuns),
			Summary: "list runs", Response: "[]Run", Query: []string{"state", "before", "offset", "limit"}},
		{Method: "POST", Pattern: workflow + "/runs", Handle: withWorkflow(auth.Update, startRun),
			Summary: "start a run", Body: "Object", Response: "Run", Status: 201},
		{Method: "GET", Pattern: run, Handle: withWorkflow(auth.View, getRun),
			Summary: "get a run", Response: "Run", Query: []string{"offset", "limit"}},
		{Method: "GET", Pattern: run + "/graph", Handle: withWorkflow(auth.View, getGraph),
			Summary: "get the graph of a run", Response: "Object", Query: []string{"format"}},
		{Method: "POST", Pattern: run + "/actions/{action}", Handle: withWorkflow(auth.Update, controlRun),
			Summary: "stop, pause, resume or retry a run", Body: "Object", Response: "Run"},
		{Method: "PUT", Pattern: OutputPath, Query: []string{"task", "token"}, Handle: putOutputs,
			Summary: "send the outputs of a task", Body: "Object", Status: 204},
	}
}

// withWorkflow wraps a handler for one workflow. It checks the client's permission and looks up the workflow that the
// URL path names.
func withWorkflow(perm auth.Permission, h func(*dialect.Call, *state.JobEntry) error) func(*dialect.Call) error {
	return func(c *dialect.Call) error {
		e, err := c.Job(perm, core.Workflows.Key(c.Vars["id"]))
		if err != nil {
			return translateNotFound(err)
		}
		return translateNotFound(h(c, e))
	}
}

// translateNotFound replaces the error for a missing job by the error for a missing workflow.
func translateNotFound(err error) error {
	if errors.Is(err, jobrunner.ErrJobNotFound) {
		return core.Errorf(core.NotFound, "Workflow not found")
	}
	return err
}

func workflowResponse(c *dialect.Call, j *core.Job) dialect.ExtendedDefinition {
	extra := map[string]any{}
	for _, s := range metronome.Schedules(c, j) {
		extra["schedule"] = s
	}
	return dialect.ExtendedDefinition{Definition: j.Definition, Extra: extra}
}

func listWorkflows(c *dialect.Call) error {
	all := []dialect.ExtendedDefinition{}
	for _, e := range c.Jobs(core.Workflows) {
		all = append(all, workflowResponse(c, e.Job))
	}
	return c.JSON(http.StatusOK, all)
}

func createWorkflow(c *dialect.Call) error {
	j, err := readWorkflow(c)
	if err != nil {
		return err
	}
	if err := metronome.Create(c, j); err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, workflowResponse(c, j))
}

// Response returns the response to a request for one workflow.
func Response(c *dialect.Call, e *state.JobEntry) any { return workflowResponse(c, e.Job) }

func getWorkflow(c *dialect.Call, e *state.JobEntry) error {
	return c.JSON(http.StatusOK, workflowResponse(c, e.Job))
}

func explainWorkflow(c *dialect.Call, e *state.JobEntry) error {
	return c.JSON(http.StatusOK, c.Explain(e))
}

func putWorkflow(c *dialect.Call, e *state.JobEntry) error {
	submitted, err := readWorkflow(c)
	if err != nil {
		return err
	}

	_, err = c.Update(e.Key, func(_ *state.View, j *core.Job) error {
		*j = *replace(j, *submitted)
		return nil
	})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, workflowResponse(c, submitted))
}

func deleteWorkflow(c *dialect.Call, e *state.JobEntry) error {
	j, err := metronome.Delete(c, e.Key)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, workflowResponse(c, j))
}

// decodeOptionalBody decodes the request body, if there is one.
func decodeOptionalBody(c *dialect.Call, into any) error {
	if c.Request.ContentLength == 0 {
		return nil
	}
	return c.Decode(into)
}

func startRun(c *dialect.Call, e *state.JobEntry) error {
	var in struct {
		Parameters   map[string]core.Value `json:"parameters,omitzero" max:"100"`
		ScheduledFor core.Timestamp        `json:"scheduledFor"`
	}
	if err := decodeOptionalBody(c, &in); err != nil {
		return err
	}

	var violations core.Violations
	checkParameters(e.Workflow, in.Parameters, &violations)
	if in.ScheduledFor < 0 || in.ScheduledFor > c.Now {
		violations.Add("/scheduledFor", "must be in the past and not before 1970")
	}
	if len(violations) > 0 {
		return violations.Err(core.ValidationFailedMessage)
	}

	key := strings.ToValidUTF8(c.Request.Header.Get("Idempotency-Key"), "?")
	if len(key) > maxIdempotencyKey {
		return core.Errorf(core.BadRequest, "The Idempotency-Key header must have at most %d bytes.", maxIdempotencyKey)
	}

	r, err := c.SubmitRunCommand("start-run", e.Key, jobrunner.StartRun{
		Job:            e.Key,
		Parameters:     in.Parameters,
		Scheduled:      in.ScheduledFor,
		IdempotencyKey: key,
	})
	if err != nil {
		return err
	}
	return c.JSON(http.StatusCreated, c.Run(r, jobs.Page{Limit: dialect.DefaultLimit}))
}

func controlRun(c *dialect.Call, e *state.JobEntry) error {
	id := c.Vars["run"]
	action := c.Vars["action"]

	var cmd jobrunner.Command
	switch action {
	case "stop":
		cmd = jobrunner.StopRun{Job: e.Key, ID: id}
	case "pause", "resume":
		cmd = jobrunner.PauseRun{Job: e.Key, ID: id, Paused: action == "pause"}
	case "retry":
		var in struct {
			From []string `json:"from" max:"200"`
		}
		if err := decodeOptionalBody(c, &in); err != nil {
			return err
		}
		cmd = jobrunner.RetryRun{Job: e.Key, ID: id, From: in.From}
	default:
		return core.Errorf(core.NotFound, "Unknown action. Valid actions are stop, pause, resume and retry.")
	}

	r, err := c.SubmitRunCommand(action+"-run", e.Key, cmd)
	if err != nil {
		return err
	}
	return c.JSON(http.StatusOK, c.Run(r, jobs.Page{Limit: dialect.DefaultLimit}))
}

var runStates = []core.RunState{core.StateRunning, core.StatePaused, core.StateSucceeded, core.StateFailed,
	core.StateStopped}

// listRuns lists runs in descending order of ID. An ID starts with the run's time, so paging with the before parameter
// is stable even if runs finish or are removed between requests.
func listRuns(c *dialect.Call, e *state.JobEntry) error {
	page, err := c.Page(dialect.DefaultLimit, dialect.MaxLimit)
	if err != nil {
		return err
	}

	wanted := core.RunState(c.Query("state"))
	before := c.Query("before")
	if wanted != "" && !slices.Contains(runStates, wanted) {
		return core.Errorf(core.BadRequest, "The query parameter state must be one of %v.", runStates)
	}

	runs := slices.DeleteFunc(jobs.RunsNewestFirst(e), func(r *core.Run) bool {
		if before != "" && r.ID >= before {
			return true
		}
		return wanted != "" && c.RunSummary(r).State != wanted
	})
	slices.SortFunc(runs, func(a, b *core.Run) int { return strings.Compare(b.ID, a.ID) })
	return c.JSON(http.StatusOK, c.Runs(jobs.Paginate(runs, page)))
}

func getRun(c *dialect.Call, e *state.JobEntry) error {
	page, err := c.Page(dialect.DefaultLimit, dialect.MaxLimit)
	if err != nil {
		return err
	}
	r, ok := e.Run(c.Vars["run"])
	if !ok {
		return jobrunner.ErrRunNotFound
	}
	return c.JSON(http.StatusOK, c.Run(r, page))
}

const typeDot = "text/vnd.graphviz"

// getGraph responds with the step graph of a workflow, as JSON or DOT. The graph of a run includes the state of each
// step.
func getGraph(c *dialect.Call, e *state.JobEntry) error {
	type fields = map[string]string
	w := e.Workflow
	r, ok := e.Run(c.Vars["run"])
	if ok {
		w = e.At(r.Version).Workflow
	} else if c.Vars["run"] != "" {
		return jobrunner.ErrRunNotFound
	}

	nodes, edges := []fields{}, []fields{}
	dot := fmt.Appendf(nil, "digraph %q {\n", e.Key.Name())
	for _, s := range w.Steps {
		node := fields{"id": s.ID, "trigger": s.Trigger}
		if r != nil {
			node["state"] = string(c.View.Step(r, s.ID).State)
		}
		nodes = append(nodes, node)

		dot = fmt.Appendf(dot, "  %q [label=%q];\n", s.ID, strings.TrimSpace(s.ID+"\n"+node["state"]))
		for _, parent := range s.After {
			edges = append(edges, fields{"from": parent, "to": s.ID})
			dot = fmt.Appendf(dot, "  %q -> %q;\n", parent, s.ID)
		}
	}

	if c.Query("format") == "dot" || c.Request.Header.Get("Accept") == typeDot {
		return c.Blob(http.StatusOK, typeDot, append(dot, "}\n"...))
	}
	return c.JSON(http.StatusOK, map[string][]fields{"nodes": nodes, "edges": edges})
}

func putOutputs(c *dialect.Call) error {
	cmd := jobrunner.ReportTask{Task: core.TaskID(c.Query("task"))}
	instance, _ := cmd.Task.Instance()
	var j *core.Job
	if r, ok := c.View.LiveRun(instance.Spec()); ok && r.Element != nil {
		j, _ = c.View.TaskOf(r)
	}
	if j == nil || !hmac.Equal([]byte(j.Workflow.Token(cmd.Task)), []byte(c.Query("token"))) {
		return core.Errorf(core.Forbidden, "The token does not belong to a running task.")
	}

	c.Request.Body = http.MaxBytesReader(c.Response, c.Request.Body, jobrunner.MaxOutputBytes)
	if err := c.DecodeLenient(&cmd.Outputs); err != nil {
		return err
	}

	var violations core.Violations
	checkValues(cmd.Outputs, "", &violations)
	if len(violations) > 0 {
		return violations.Err(core.ValidationFailedMessage)
	}

	_, err := c.Submit(cmd)
	return c.NoBody(http.StatusNoContent, err)
}
