package handlers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

var sandboxRoutes = []Route{
	{
		Method: "GET", Pattern: "/v2/tasks/{task}/logs", Query: []string{"container", "stream", "tail", "since", "timestamps", "follow"},
		IsExtension: true, Summary: "get a task's log as plain text (extension)", Needs: needAny,
		handle: withSandbox(auth.View, (*Server).taskLog),
	},
	{
		Method: "GET", Pattern: "/v2/tasks/{task}/files", Query: []string{"container", "path"}, Produces: jsonOnly,
		IsExtension: true, Summary: "list a directory in a task's sandbox (extension)", Response: openapi.SchemaOf[types.Directory](),
		Needs: needAny, handle: withSandbox(auth.Exec, (*Server).taskFiles),
	},
	{
		Method: "GET", Pattern: "/v2/tasks/{task}/files/{path+}", Query: []string{"container"}, IsExtension: true,
		Summary: "download a file from a task's sandbox (extension)", Needs: needAny,
		handle: downloadWithPermission,
	},
	{
		Method: "GET", Pattern: "/v2/tasks/{task}/exec", IsExtension: true,
		Query:   []string{"container", "command", "tty", "rows", "columns"},
		Summary: "run a command in a task's container over a WebSocket (extension)", Success: []int{101},
		Needs: needAny, handle: withSandbox(auth.Exec, (*Server).taskExec),
	},
}

// sandbox identifies the task that a request addresses and the engine that provides access to it.
type sandbox struct {
	inspect.Task
	instance core.InstanceID
	spec     core.PathID
	version  core.Timestamp // of the app or pod; zero for a run
	agent    core.AgentInfo
	engine   inspect.Engine
}

// withSandbox returns a handler that finds the task in the URL path, checks that the client has perm on the task's
// spec, and then calls handle. The call counts toward maxTaskStreams. The context passed to handle is canceled when the
// request ends or the server closes its streams.
func withSandbox(perm auth.Permission,
	handle func(*Server, context.Context, *request, sandbox) error) func(*Server, *request) error {
	return func(s *Server, r *request) error {
		box, err := r.findSandbox()
		if err != nil {
			return err
		}
		if !r.caller().IsAllowed(perm, box.spec) {
			return core.Errorf(core.Forbidden, "Reading files and running commands in %s requires the exec permission.", box.spec)
		}

		box.engine = s.inspectors()[box.agent.Engine]
		if box.engine == nil {
			return core.Errorf(core.Unavailable, "This server is not connected to %s.", box.agent.Engine)
		}

		ctx, release, err := s.taskStreams.Register(r.Request().Context(), r.actor)
		if err != nil {
			return err
		}
		defer release()
		return handle(s, ctx, r, box)
	}
}

// logFile matches the paths of a task's logs in its sandbox, including those that Mesos has rotated.
var logFile = regexp.MustCompile(`^std(out|err)(\.\d+(\.gz)?)?$`)

// downloadWithPermission downloads a log with the permission view, which monitoring and gateways have. Other files need exec,
// because they can hold fetched credentials and the data of volumes.
func downloadWithPermission(s *Server, r *request) error {
	perm := auth.Exec
	if logFile.MatchString(r.vars["path"]) {
		perm = auth.View
	}
	return withSandbox(perm, (*Server).taskDownload)(s, r)
}

// findSandbox finds the task that the URL path identifies by a task ID or an instance ID. A task that the client may
// not view is reported as not found.
func (r *request) findSandbox() (sandbox, error) {
	id := r.vars["task"]
	container := r.QueryParam("container")
	box, tasks := findLaunch(r.snap, id)
	if len(tasks) == 0 || !r.caller().MayView(box.spec) {
		return box, notFoundDirect(fmt.Sprintf("Task '%s' does not exist, has not been launched yet, or terminated too "+
			"long ago", id))
	}

	var names []string
	for _, task := range tasks {
		name, _ := core.ParseTaskID(task)
		isSelectedByID := container == "" && (id == string(task) || id == string(box.instance))
		if container == name.Container || isSelectedByID {
			box.ID = task
			box.AgentID = box.agent.ID
			if spec, ok := r.snap.SpecAt(box.spec, box.version); ok {
				box.SharedVolumes = offers.SharedVolumes(spec, name.Container)
			}
			return box, nil
		}
		names = append(names, name.Container)
	}
	return box, notFoundDirect(fmt.Sprintf("%s has no container %q. Its containers are: %s", box.spec, container,
		strings.Join(names, ", ")))
}

// findLaunch finds one launch of an instance and returns its sandbox and all of its tasks, with failed tasks first. If
// id is a task ID, findLaunch selects the launch that the task belongs to. If id is an instance ID, it selects the
// latest launch of that instance.
func findLaunch(snap *state.Snapshot, id string) (box sandbox, tasks []core.TaskID) {
	instance, isInstanceID := core.ParseInstanceID(id)
	if !isInstanceID {
		name, _ := core.ParseTaskID(core.TaskID(id))
		instance = name.Instance
	}

	if instance.Spec().IsRun() { // Permissions for a run are checked on its job.
		run, attempt, ok := snap.RunOfTask(core.TaskID(id))
		if !ok {
			return box, nil
		}
		agent := core.AgentInfo{Engine: attempt.Engine, ID: attempt.AgentID, Host: attempt.Host}
		return sandbox{instance: instance, spec: run.Job.Path(), agent: agent}, []core.TaskID{attempt.TaskID}
	}

	if i, ok := snap.Instance(instance); ok && i.Agent != nil {
		for _, t := range i.Tasks {
			if t.Condition == core.Failed {
				tasks = slices.Insert(tasks, 0, t.ID)
			} else {
				tasks = append(tasks, t.ID)
			}
		}
		isLatestLaunch := isInstanceID && len(tasks) > 0
		if isLatestLaunch || slices.Contains(tasks, core.TaskID(id)) {
			return sandbox{instance: i.ID, spec: i.Spec, version: i.Version, agent: *i.Agent}, tasks
		}
	}

	ended := snap.EndedInstances(instance.Spec())
	if launch, isRecorded := snap.RolledBackLaunch(core.TaskID(id)); isRecorded {
		ended = []*core.EndedInstance{launch}
	}
	for _, terminated := range ended {
		if terminated.ID == instance && (isInstanceID || slices.Contains(terminated.Tasks, core.TaskID(id))) {
			agent := core.AgentInfo{Engine: terminated.Engine, ID: terminated.AgentID, Host: terminated.Host}
			return sandbox{instance: terminated.ID, spec: terminated.Spec, version: terminated.Version, agent: agent}, terminated.Tasks
		}
	}
	return box, nil
}

// taskCondition returns the current condition of the task. A task that is no longer in the state is reported as
// finished.
func (s *Server) taskCondition(box sandbox) core.Condition {
	if i, ok := s.loop.Snapshot().Instance(box.instance); ok {
		for _, t := range i.Tasks {
			if t.ID == box.ID {
				return t.Condition
			}
		}
	}
	return core.Finished
}

// clientError converts an error from the engine to an error for the client. If ctx was canceled, the cause of the
// cancellation is reported instead of err.
func (b sandbox) clientError(ctx context.Context, err error) error {
	err = cmp.Or(context.Cause(ctx), err)
	if _, known := errors.AsType[*core.Error](err); known {
		return err
	}
	return core.Errorf(core.Unavailable, "Cannot reach the task on %s: %v", b.agent.Host, err)
}
