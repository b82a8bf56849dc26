package compat

import (
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/state"
)

// Translator translates one request and its response.
type Translator struct {
	Version core.CompatVersion // the client's version; the cluster's is in View
	View    *state.View        // the state before the request
	Route   string             // method and pattern, as in "GET /v2/apps/{id+}"
	ID      core.PathID        // the app, pod or group in the URL path; the root if there is none
	Query   url.Values
	// DefaultRole is the value of --mesos_role.
	DefaultRole string
}

var (
	podShape       = objectShape((*Translator).pod)
	podStatusShape = objectShape((*Translator).podStatus)
)

// responseShapes lists the routes whose finished responses are translated. The other routes that read apps, groups and tasks differ
// between releases too, but their handlers use a Release.
var responseShapes = map[string]shape{
	"POST /v2/apps":                         objectShape((*Translator).createdApp),
	"GET /v2/apps/{id+}/versions/{version}": objectShape((*Translator).app),

	"POST /v2/tasks/delete":              inField("tasks", taskListShape),
	"DELETE /v2/apps/{id+}/tasks":        inField("tasks", listOf(objectShape((*Translator).killedTask))),
	"DELETE /v2/apps/{id+}/tasks/{task}": inField("task", objectShape((*Translator).killedTask)),

	"GET /v2/pods":                                listOf(podShape),
	"POST /v2/pods":                               podShape,
	"GET /v2/pods/{id+}":                          podShape,
	"PUT /v2/pods/{id+}":                          podShape,
	"GET /v2/pods/{id+}::versions/{version}":      podShape,
	"GET /v2/pods/::status":                       listOf(podStatusShape),
	"GET /v2/pods/{id+}::status":                  podStatusShape,
	"DELETE /v2/pods/{id+}::instances":            listOf(objectShape((*Translator).killedPodInstance)),
	"DELETE /v2/pods/{id+}::instances/{instance}": objectShape((*Translator).killedPodInstance),

	"GET /v2/queue": inField("queue", listOf(objectShape((*Translator).queueItem))),
	"GET /v2/info":  objectShape((*Translator).info),
}

// requestReaders lists the routes whose bodies contain definitions.
var requestReaders = map[string]func(*Translator, any) error{
	"POST /v2/apps":         (*Translator).readNewApp,
	"PUT /v2/apps":          (*Translator).readAppList,
	"PATCH /v2/apps":        (*Translator).readAppList,
	"PUT /v2/apps/{id+}":    (*Translator).readAppUpdate,
	"PATCH /v2/apps/{id+}":  (*Translator).readAppUpdate,
	"POST /v2/groups":       (*Translator).readGroupBody,
	"PUT /v2/groups":        (*Translator).readGroupBody,
	"POST /v2/groups/{id+}": (*Translator).readGroupBody,
	"PUT /v2/groups/{id+}":  (*Translator).readGroupBody,
	"POST /v2/pods":         (*Translator).readPodBody,
	"PUT /v2/pods/{id+}":    (*Translator).readPodBody,
	"POST /v2/changes":      (*Translator).readChange,
	"POST /v2/releases":     (*Translator).readRelease,
}

// Routes returns the routes that are translated, in the form of Translator.Route.
func Routes() []string {
	return slices.AppendSeq(slices.Collect(maps.Keys(responseShapes)), maps.Keys(requestReaders))
}

// WrapWriter returns a writer that translates the response and passes it to w, or nil if the response needs no
// translation. The caller must close the writer. The caller must not use the writer for a dry run, whose response is
// specific to Stadion.
func (t *Translator) WrapWriter(w http.ResponseWriter) *ResponseWriter {
	shape := responseShapes[t.Route]
	if shape == nil || t.Version == core.CompatNewest {
		return nil
	}
	return &ResponseWriter{ResponseWriter: w, translator: t, shape: shape}
}

// TranslateError translates the error of a request. Before 1.9, an error without details had no "details" field.
func (t *Translator) TranslateError(err error) error {
	if e, ok := errors.AsType[*core.Error](err); ok && e.Direct && t.Version.Before(core.Compat1_9) {
		plain := *e
		plain.Direct = false
		return &plain
	}
	return err
}

// AddressWithoutHostPort returns the address that the plain text task list shows for a port mapping that has no host
// port. It returns "" if the list omits the mapping. The receiver may be nil.
func (t *Translator) AddressWithoutHostPort(instance *core.Instance, mapping core.PortMapping) string {
	switch ips := instance.Tasks[0].IPs; {
	case t == nil || (t.Version.AtLeast(core.Compat1_7) && t.Version != core.Compat1_9): // 1.9.109 behaves like 1.6.
		return ""
	case t.Version == core.Compat1_4 && len(ips) > 0:
		return ips[0].Address + ":" + strconv.Itoa(mapping.ContainerPort)
	}
	return instance.Agent.Host + ":0"
}

// RemovedRouteError returns the error for a route that existed only in Marathon 1.4 and that Stadion does not support.
// It returns nil for other paths and other versions.
func RemovedRouteError(version core.CompatVersion, path string) error {
	isArtifactStore := strings.HasPrefix(strings.TrimRight(path, "/")+"/", "/v2/artifacts/")
	if version == core.Compat1_4 && isArtifactStore {
		return core.Errorf(core.NotFound, "Stadion has no artifact store; serve the file from another web server.")
	}
	return nil
}
