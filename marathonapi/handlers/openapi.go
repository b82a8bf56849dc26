package handlers

import (
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"stadion/core"
	"stadion/marathonapi/dryrun"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/render"
	"stadion/marathonapi/status/volumes"
	"stadion/marathonapi/types"
)

// Section is a group of related routes. It is a tag in the OpenAPI document and a section of the manual's API reference.
type Section struct {
	Tag      string // generated clients use it as the name of a module
	Title    string
	prefixes []string // of the patterns of its routes
}

// Sections lists the sections of Marathon's API and its extensions, in the order of the manual.
var Sections = []Section{
	{"apps", "Apps", []string{"/v2/apps"}},
	{"pods", "Pods", []string{"/v2/pods"}},
	{"groups", "Groups", []string{"/v2/groups"}},
	{"deployments", "Deployments", []string{"/v2/deployments", "/v2/queue"}},
	{"tasks", "Tasks, volumes and Services", []string{"/v2/tasks", "/v2/unknowntasks", "/v2/volumes", "/v2/services"}},
	{"agents", "Agents", []string{"/v2/agents"}},
	{"jobs", "Jobs of all dialects", []string{"/v2/jobs", types.ReleaseJobsPath}},
	{"credentials", "Tokens and secrets", []string{"/v2/whoami", "/v2/tokens", "/v2/secret"}},
	{"status", "Views for the web UI and the command line", []string{"/v2/status", types.ReleaseProgressPath}},
	{"releases", "Releases", []string{types.ReleasesPath}},
	{"cluster", "Cluster", []string{"/v2/"}},
	{"server", "Server", []string{"/"}},
}

// jobSections lists the sections of the job APIs.
var jobSections = []Section{
	{"workflows", "Workflows", []string{"/v1/workflow"}},
	{"chronos", "Jobs (Chronos)", chronos.Prefixes},
	{"metronome", "Jobs (Metronome)", []string{"/"}},
}

// Tag returns the tag of the route's section, which is the first section with a matching prefix.
func (t *Route) Tag() string {
	sections := Sections
	if dialectOf(t.Pattern) != "" {
		sections = jobSections
	}

	n := slices.IndexFunc(sections, func(s Section) bool {
		return slices.ContainsFunc(s.prefixes, func(prefix string) bool { return strings.HasPrefix(t.Pattern, prefix) })
	})
	return sections[n].Tag // The last section matches every pattern.
}

// openAPIDocument returns the OpenAPI 3.1 document for all routes. The document is generated on first use.
var openAPIDocument func() ([]byte, error)

// init assigns openAPIDocument. An initializer would create an initialization cycle through the route table.
func init() {
	openAPIDocument = sync.OnceValues(func() ([]byte, error) { return apiDescription().Encode() })
}

// apiDescription returns the input of the OpenAPI document, which comes from the route table.
func apiDescription() openapi.Document {
	d := openapi.Document{SchemaNames: schemaNames}
	for _, s := range slices.Concat(Sections, jobSections) {
		d.Tags = append(d.Tags, openapi.Tag{Name: s.Tag, Description: s.Title})
	}
	for _, r := range slices.Concat(Routes(), dialectRoutes(chronos.Config{})) {
		d.Operations = append(d.Operations, r.operation())
	}
	return d
}

func (t *Route) operation() openapi.Operation {
	errorSchema := openapi.SchemaOf[errorBody]()
	if dialectOf(t.Pattern) != "" {
		errorSchema = openapi.SchemaOf[jobAPIError]()
	}

	return openapi.Operation{
		Method:     t.Method,
		Pattern:    t.Pattern,
		Query:      t.Query,
		Summary:    t.Summary,
		Tag:        t.Tag(),
		IsPublic:   t.Pattern == workflows.OutputPath, // The token in the query authenticates the task.
		Body:       t.Body,
		HasRawBody: t.HasRawBody,
		Success:    t.Success,
		Response:   t.Response,
		Error:      errorSchema,
	}
}

// getOpenAPI handles GET /v2/openapi.json, which is an extension.
func (s *Server) getOpenAPI(r *request) error {
	b, err := openAPIDocument()
	if err != nil {
		return err
	}
	return r.Blob(http.StatusOK, typeJSON, b)
}

type appInfo struct {
	types.App
	TasksStats *render.TaskStats `json:"tasksStats,omitempty"`
}

type groupInfo struct {
	ID           core.PathID       `json:"id"`
	Apps         []appInfo         `json:"apps"`
	Pods         []types.PodStatus `json:"pods"`
	Groups       []groupInfo       `json:"groups"`
	Dependencies []core.PathID     `json:"dependencies"`
	Version      core.Timestamp    `json:"version,omitzero"`
	EnforceRole  *bool             `json:"enforceRole,omitempty"`
}

type groupSettingsRequest struct {
	EnforceRole bool `json:"enforceRole"`
}

type logLevelRequest struct {
	Logger          string `json:"logger"`
	Level           string `json:"level"`
	DurationSeconds int    `json:"durationSeconds"`
}

type jobAPIError struct {
	Message string `json:"message,omitempty"`
	Details any    `json:"details,omitempty"`
}

// schemaNames holds the names of the schemas that are not named after their Go type, because that name is taken or is unclear
// without its package.
var schemaNames = map[reflect.Type]string{
	reflect.TypeFor[groupInfo]():           "Group",
	reflect.TypeFor[errorBody]():           "Error",
	reflect.TypeFor[dryrun.Response]():     "DryRun",
	reflect.TypeFor[volumes.Info]():        "Volume",
	reflect.TypeFor[explainResponse]():     "Explanation",
	reflect.TypeFor[types.DeploymentRef](): "DeploymentID",
	reflect.TypeFor[types.PodContainer]():  "PodContainerStatus",
	reflect.TypeFor[types.Promotion]():     "CanarySelection",
	reflect.TypeFor[types.Secret]():        "StoredSecret",
}
