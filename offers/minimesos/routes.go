package minimesos

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// routes returns the master's HTTP handler. Endpoints are served both with and without the /master prefix.
func (c *Cluster) routes() http.Handler {
	mux := http.NewServeMux()
	handlers := map[string]http.HandlerFunc{
		"/api/v1/scheduler":     c.handleScheduler,
		"/api/v1/scheduler/{$}": c.handleScheduler,
		"/api/v1":               c.handleOperator,
		"/api/v1/{$}":           c.handleOperator,
		"/state":                c.jsonEndpoint(func(m *master, _ *http.Request) any { return m.state() }),
		"/state-summary":        c.jsonEndpoint(func(m *master, _ *http.Request) any { return m.summary() }),
		"/slaves":               c.jsonEndpoint(slavesEndpoint),
		"/frameworks":           c.jsonEndpoint(frameworksEndpoint),
		"/tasks":                c.jsonEndpoint((*master).tasksObject),
		"/roles":                c.jsonEndpoint(func(m *master, _ *http.Request) any { return m.rolesObject() }),
		"/weights":              c.jsonEndpoint(func(*master, *http.Request) any { return []any{} }),
		"/quota":                c.jsonEndpoint(func(*master, *http.Request) any { return object{} }),
		"/flags": c.jsonEndpoint(func(m *master, _ *http.Request) any {
			return object{"flags": m.flagsObject()}
		}),
		"/version": c.jsonEndpoint(func(*master, *http.Request) any {
			return object{"version": mesosVersion}
		}),
		"/metrics/snapshot":     c.jsonEndpoint(func(m *master, _ *http.Request) any { return metricsObject(m.metrics()) }),
		"/maintenance/schedule": c.jsonEndpoint(scheduleEndpoint),
		"/maintenance/status":   c.jsonEndpoint(machinesEndpoint),
		"/teardown":             c.handleTeardown,
		"/health":               func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) },
		"/files/read":           c.fileHandler(readFile),
		"/files/browse":         c.fileHandler(browseFiles),
		"/files/download":       c.fileHandler(downloadFile),
	}
	handlers["/state.json"] = handlers["/state"]

	for path, h := range handlers {
		mux.HandleFunc(path, h)
		mux.HandleFunc("/master"+path, h)
	}
	mux.HandleFunc("/", notFound)
	return mux
}

func notFound(w http.ResponseWriter, _ *http.Request) {
	writeText(w, http.StatusNotFound, "404 Not Found.")
}

func frameworksEndpoint(m *master, r *http.Request) any {
	return m.frameworksObject(r.FormValue("framework_id"))
}

func slavesEndpoint(m *master, r *http.Request) any {
	out, recovered := []any{}, []any{}
	wanted := r.FormValue("slave_id")
	for _, a := range m.agentOrder {
		if wanted == "" || wanted == a.id {
			out = append(out, m.agentObject(a, true))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.recoveredAgents)) {
		recovered = append(recovered, object{"id": id})
	}
	return object{"slaves": out, "recovered_slaves": recovered}
}

func scheduleEndpoint(m *master, _ *http.Request) any {
	s := m.viewSchedule()
	return protoJSON(&s)
}

func machinesEndpoint(m *master, _ *http.Request) any {
	s := m.viewMachines()
	return protoJSON(&s)
}

// handleTeardown serves POST /master/teardown, which takes the form parameter frameworkId.
func (c *Cluster) handleTeardown(w http.ResponseWriter, r *http.Request) {
	if _, ok := c.authenticate(r); !ok {
		writeUnauthorized(w, "mesos-master-readwrite")
		return
	}
	if r.Method != http.MethodPost {
		rejectNonPost(w, r)
		return
	}

	body, err := readBody(r)
	if err != nil {
		return // the client is gone
	}
	id := ""
	for _, pair := range strings.Split(string(body), "&") {
		if key, value, _ := strings.Cut(pair, "="); key == "frameworkId" {
			id = strings.TrimSpace(value)
		}
	}
	if id == "" {
		badRequest("Missing 'frameworkId' query parameter in the request body").write(w)
		return
	}

	c.mu.Lock()
	res := badRequest("No framework found with specified ID")
	if c.master != nil {
		res = c.master.teardownByOperator(id)
	}
	c.mu.Unlock()
	res.write(w)
}
