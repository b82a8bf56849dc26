package importer

import (
	"context"
	"maps"
	"net/url"

	"stadion/core"
	"stadion/offers/mesos"
)

// MesosView holds the Mesos master's information about Marathon's framework.
type MesosView struct {
	Principal string // the framework's principal; empty if it has none
	Agents    []byte // response of /master/slaves
	// Running holds the tasks that were running on Mesos both before and after Marathon's task list was fetched.
	// Marathon's list should therefore contain all of these tasks.
	Running map[core.TaskID]bool
	// Unreachable lists the tasks whose agents have lost contact with the master.
	Unreachable []core.TaskID
}

// mesosMaster queries the master about one framework.
type mesosMaster struct {
	config    mesos.Config
	framework string
}

// view returns the master's view of the framework. If runningBefore is not nil, it must be an earlier result of
// listTasks. The view then includes only the tasks that were running at both times.
func (m mesosMaster) view(ctx context.Context, runningBefore map[core.TaskID]bool) (*MesosView, error) {
	running, unreachable, err := m.listTasks(ctx)
	if err != nil {
		return nil, err
	}
	if runningBefore != nil {
		maps.DeleteFunc(running, func(id core.TaskID, _ bool) bool { return !runningBefore[id] })
	}

	agents, err := mesos.ReadMaster(ctx, m.config, "/master/slaves")
	if err != nil {
		return nil, err
	}
	return &MesosView{Principal: m.principal(ctx), Agents: agents, Running: running, Unreachable: unreachable}, nil
}

// get requests a path and decodes the response.
func (m mesosMaster) get(ctx context.Context, path string, into any) error {
	body, err := mesos.ReadMaster(ctx, m.config, path)
	if err != nil {
		return err
	}
	return decode("GET "+path, body, into)
}

// principal returns the principal that the framework registered with, or "" if it is not known.
func (m mesosMaster) principal(ctx context.Context) string {
	var list struct {
		Frameworks []struct{ ID, Principal string }
	}
	if m.get(ctx, "/master/frameworks?framework_id="+url.QueryEscape(m.framework), &list) != nil {
		return ""
	}

	for _, f := range list.Frameworks {
		if f.ID == m.framework {
			return f.Principal
		}
	}
	return ""
}

// listTasks returns the framework's staging, starting and running tasks, and its unreachable tasks.
func (m mesosMaster) listTasks(ctx context.Context) (running map[core.TaskID]bool, unreachable []core.TaskID, err error) {
	var list struct {
		Tasks []struct {
			ID        core.TaskID    `json:"id"`
			Framework string         `json:"framework_id"`
			State     core.TaskState `json:"state"`
		} `json:"tasks"`
	}
	const all = "1000000" // overrides the master's default limit of 100 tasks
	path := "/master/tasks?limit=" + all + "&framework_id=" + url.QueryEscape(m.framework)
	if err := m.get(ctx, path, &list); err != nil {
		return nil, nil, err
	}

	running = map[core.TaskID]bool{}
	for _, t := range list.Tasks {
		if t.Framework != m.framework {
			continue
		}
		switch t.State {
		case core.TaskRunning, core.TaskStarting, core.TaskStaging:
			running[t.ID] = true
		case core.TaskUnreachable:
			unreachable = append(unreachable, t.ID)
		}
	}
	return running, unreachable, nil
}
