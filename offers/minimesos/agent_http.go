package minimesos

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// listen starts the HTTP API of an agent that runs real processes. It listens on the agent's IP address, or on
// 127.0.0.1 if this machine does not have that address. The chosen port is advertised in offers.
func (n *node) listen() error {
	l, err := n.c.listen(net.JoinHostPort(n.cfg.IP, "0"))
	if err != nil {
		l, err = n.c.listen("127.0.0.1:0")
		if err != nil {
			return fmt.Errorf("minimesos: listen for agent %s: %w", n.cfg.Hostname, err)
		}
	}

	n.port = int32(l.Addr().(*net.TCPAddr).Port)
	n.server = &http.Server{Handler: RejectBrowserRequests(n.routes(), n.cfg.Hostname), ReadHeaderTimeout: time.Minute}
	go func() {
		if err := n.server.Serve(l); err != nil && !errors.Is(err, http.ErrServerClosed) {
			n.c.log("minimesos: HTTP server of agent %s failed: %v", n.cfg.Hostname, err)
		}
	}()
	return nil
}

func (n *node) routes() http.Handler {
	mux := http.NewServeMux()
	handlers := map[string]http.HandlerFunc{
		"/health": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) },
		"/version": func(w http.ResponseWriter, r *http.Request) {
			writeJSON(w, r, object{"version": mesosVersion})
		},
		"/flags":              n.handleFlags,
		"/state":              n.handleState,
		"/api/v1":             n.handleV1,
		"/monitor/statistics": n.handleStatistics,
		"/files/read":         n.c.fileHandler(readFile),
		"/files/browse":       n.c.fileHandler(browseFiles),
		"/files/download":     n.c.fileHandler(downloadFile),
	}

	for path, h := range handlers {
		mux.HandleFunc(path, h)
		mux.HandleFunc("/slave(1)"+path, h)
	}
	mux.HandleFunc("/", notFound)
	return mux
}

// handleFlags serves the flags that a real agent needs in order to provide the emulator's features.
func (n *node) handleFlags(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, r, object{"flags": object{
		"containerizers":          "docker,mesos",
		"isolation":               cmp.Or(n.c.cfg.Isolation, "filesystem/linux,docker/runtime,volume/secret"),
		"image_providers":         "docker",
		"agent_subsystems":        "container_exec",
		"network_cni_config_dir":  "/etc/cni/net.d",
		"network_cni_plugins_dir": "/opt/cni/bin",
	}})
}

// handleState serves an agent's /state, which lists frameworks with their executors, tasks and sandbox directories. A
// framework without running tasks is listed as completed.
func (n *node) handleState(w http.ResponseWriter, r *http.Request) {
	n.c.mu.Lock()
	out := object{
		"id":                   n.id,
		"hostname":             n.cfg.Hostname,
		"pid":                  n.pid(),
		"version":              mesosVersion,
		"resources":            n.total.object(true),
		"reserved_resources":   n.total.byRole(),
		"unreserved_resources": n.total.filter(isUnreserved).object(true),
		"attributes":           attributesObject(n.cfg.Attributes),
		"capabilities":         capabilityNames(agentCapabilities),
	}
	if n.c.master != nil {
		out["master_hostname"] = n.c.master.info.GetHostname()
	}

	directories := map[taskKey][]object{}
	executorOf := func(key taskKey, t *nodeTask) any {
		e := t.executorObject(n.id, key)
		directories[key] = append(directories[key], e)
		return e
	}

	finished := map[string][]any{}
	infos := map[string]*mesos.FrameworkInfo{}
	for _, e := range n.completedTasks {
		frameworkID := e.key.framework
		finished[frameworkID] = append(finished[frameworkID], executorOf(e.key, e.task))
		infos[frameworkID] = e.framework
	}

	frameworks, completed := []any{}, []any{}
	for _, frameworkID := range slices.Sorted(maps.Keys(n.frameworks)) {
		executors := []any{}
		for _, key := range n.tasksOf(frameworkID) {
			executors = append(executors, executorOf(key, n.tasks[key]))
		}
		frameworks = append(frameworks, agentFramework(frameworkID, n.frameworks[frameworkID].info, executors, finished[frameworkID]))
		delete(finished, frameworkID)
	}
	for _, frameworkID := range slices.Sorted(maps.Keys(finished)) {
		completed = append(completed, agentFramework(frameworkID, infos[frameworkID], nil, finished[frameworkID]))
	}
	out["frameworks"] = frameworks
	out["completed_frameworks"] = completed
	n.c.mu.Unlock()

	// Look up the sandboxes after releasing the cluster's lock, because the runner takes its own lock.
	for key, list := range directories {
		for _, e := range list {
			e["directory"] = n.runner.sandbox(key.framework, key.task)
		}
	}
	writeJSON(w, r, out)
}

// agentFramework builds a framework entry for an agent's /state.
func agentFramework(frameworkID string, info *mesos.FrameworkInfo, executors, finished []any) object {
	return object{
		"id":                  frameworkID,
		"name":                info.Name,
		"user":                info.User,
		"checkpoint":          info.GetCheckpoint(),
		"failover_timeout":    info.GetFailoverTimeout(),
		"executors":           append([]any{}, executors...),
		"completed_executors": append([]any{}, finished...),
	}
}

// executorID returns the ID of the task's executor. It returns "" for a command task, because a command executor has no
// ID of its own and uses the task's ID.
func executorID(t *nodeTask) string {
	if t.executor == nil {
		return ""
	}
	return t.executor.ExecutorID.Value
}

// executorObject builds the entry for a task's executor in an agent's /state. The entry always has the fields tasks,
// completed_tasks and queued_tasks, even if they are empty, because clients search all three lists.
func (t *nodeTask) executorObject(agent string, key taskKey) object {
	e := object{
		"id":              cmp.Or(executorID(t), key.task),
		"resources":       t.resources.object(true),
		"role":            t.role,
		"source":          key.task,
		"tasks":           []object{},
		"completed_tasks": []object{},
		"queued_tasks":    []object{},
	}

	list := "tasks"
	if isTerminal(t.state) {
		list = "completed_tasks"
	}
	e[list] = []object{{
		"id":           key.task,
		"name":         t.info.Name,
		"framework_id": key.framework,
		"executor_id":  executorID(t),
		"slave_id":     agent,
		"state":        t.state.String(),
		"resources":    t.resources.object(true),
		"role":         t.role,
	}}
	if t.lastStatus != nil && t.lastStatus.ContainerStatus != nil {
		e["container"] = t.lastStatus.ContainerStatus.ContainerID.GetValue()
	}
	return e
}
