package handlers

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/types"
)

// object is a JSON object of the OpenAPI document.
type object = map[string]any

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
func init() { openAPIDocument = sync.OnceValues(buildOpenAPI) }

func buildOpenAPI() ([]byte, error) {
	c := newComponents()
	paths := map[string]object{}
	for _, r := range slices.Concat(Routes(), dialectRoutes(chronos.Config{})) {
		path := openAPIPath(r)
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(r.Method)] = openAPIOperation(r, c)
	}
	if err := errors.Join(c.errs...); err != nil {
		return nil, fmt.Errorf("generate the OpenAPI document: %w", err)
	}

	var tags []object
	for _, s := range slices.Concat(Sections, jobSections) {
		tags = append(tags, object{"name": s.Tag, "description": s.Title})
	}

	return json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{"title": "Stadion", "version": "1.11",
			"description": "Stadion's Marathon, Metronome and Chronos APIs. App, group and pod IDs in paths " +
				"may contain slashes, including repeated slashes and %2F. A server without users needs no credentials. " +
				"Later releases may add fields to any response.",
			"license": object{"name": "Apache License 2.0", "identifier": "Apache-2.0"}},
		"servers":  []object{{"url": "/"}},
		"security": []object{{"password": []string{}}, {"token": []string{}}},
		"tags":     tags,
		"paths":    paths,
		"components": object{"schemas": c.schemas, "securitySchemes": object{
			"password": object{"type": "http", "scheme": "basic"},
			"token":    object{"type": "http", "scheme": "bearer", "description": "An API token."}}},
	}, "", " ")
}

// openAPIPath converts a route's pattern to an OpenAPI path template.
func openAPIPath(r Route) string { return strings.ReplaceAll(r.Pattern, "+}", "}") }

// operationID derives a stable name from a route's method and path, such as getV2AppsByIdTasks.
func operationID(r Route) string {
	id := strings.ToLower(r.Method)
	path := strings.NewReplacer("{", "by/", "*", "all").Replace(r.Pattern)
	for word := range strings.FieldsFuncSeq(path, func(c rune) bool { return strings.ContainsRune("/}+:.-", c) }) {
		id += capitalize(word)
	}
	return id
}

func openAPIOperation(r Route, c *components) object {
	op := object{"operationId": operationID(r), "summary": r.Summary, "tags": []string{r.Tag()}, "responses": openAPIResponses(r, c)}
	if r.Pattern == workflows.OutputPath {
		op["security"] = []object{} // The token in the query authenticates the task.
	}
	if params := openAPIParameters(r); len(params) > 0 {
		op["parameters"] = params
	}

	switch {
	case r.Body != nil:
		op["requestBody"] = object{"required": true, "content": contentOf(typeJSON, r.Body(c, inRequest))}
	case r.HasRawBody:
		op["requestBody"] = object{"required": true, "content": contentOf(typeBytes, object{"type": "string", "format": "binary"})}
	}
	return op
}

func openAPIResponses(r Route, c *components) object {
	errorSchema := schemaOf[errorBody]()
	if dialectOf(r.Pattern) != "" {
		errorSchema = schemaOf[jobAPIError]()
	}

	errorContent := contentOf(typeJSON, errorSchema(c, inResponse))
	responses := object{
		"401":     object{"description": "Missing or invalid credentials", "content": errorContent},
		"403":     object{"description": "Missing permission", "content": errorContent},
		"default": object{"description": "Error", "content": errorContent},
	}

	codes := r.Success
	if codes == nil {
		codes = []int{http.StatusOK}
	}
	for _, code := range codes {
		response := object{"description": http.StatusText(code)}
		if r.Response != nil && code != http.StatusAccepted && code != http.StatusNoContent {
			response["content"] = contentOf(typeJSON, r.Response(c, inResponse))
		}
		responses[strconv.Itoa(code)] = response
	}
	return responses
}

func contentOf(mediaType string, schema object) object {
	return object{mediaType: object{"schema": schema}}
}

// getOpenAPI handles GET /v2/openapi.json, which is an extension.
func (s *Server) getOpenAPI(r *request) error {
	b, err := openAPIDocument()
	if err != nil {
		return err
	}
	return r.Blob(http.StatusOK, typeJSON, b)
}
