package handlers

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"stadion/core"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

// object is a JSON object of the OpenAPI document.
type object = map[string]any

// The following types exist only to generate schemas for the responses that have hand-written encoders. The tests
// validate every response against those schemas.

type appInfoShape struct {
	types.App
	TasksStats *render.TaskStats `json:"tasksStats,omitempty"`
}

type groupShape struct {
	ID           core.PathID       `json:"id"`
	Apps         []appInfoShape    `json:"apps"`
	Pods         []types.PodStatus `json:"pods"`
	Groups       []object          `json:"groups"`
	Dependencies []core.PathID     `json:"dependencies"`
	Version      core.Timestamp    `json:"version,omitzero"`
	EnforceRole  *bool             `json:"enforceRole,omitempty"`
}

func ref(name string) object      { return object{"$ref": "#/components/schemas/" + name} }
func arrayOf(items object) object { return object{"type": "array", "items": items} }
func oneOf(s ...object) object    { return object{"oneOf": s} }

func objectWith(key string, value object) object {
	return object{"type": "object", "required": []string{key}, "properties": object{key: value},
		"additionalProperties": false}
}

// openAPIDocument returns the OpenAPI 3.1 document for all routes. The document is generated on first use.
var openAPIDocument func() ([]byte, error)

// init assigns openAPIDocument. An initializer would create an initialization cycle through the route table.
func init() { openAPIDocument = sync.OnceValues(buildOpenAPI) }

func buildOpenAPI() ([]byte, error) {
	paths := object{}
	for _, r := range slices.Concat(Routes(), dialectRoutes(chronos.Config{})) {
		path, params := openAPIPath(r)
		item, ok := paths[path].(object)
		if !ok {
			item = object{}
			paths[path] = item
		}
		item[strings.ToLower(r.Method)] = openAPIOperation(r, params)
	}

	return json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{"title": "Stadion", "version": "1.11",
			"description": "Stadion's Marathon, Metronome and Chronos APIs. App, group and pod IDs in paths " +
				"may contain slashes, including repeated slashes and %2F. A server without users needs no credentials.",
			"license": object{"name": "Apache License 2.0", "identifier": "Apache-2.0"}},
		"servers":  []object{{"url": "/"}},
		"security": []object{{"password": []string{}}, {"token": []string{}}},
		"paths":    paths,
		"components": object{"schemas": schemas(), "securitySchemes": object{
			"password": object{"type": "http", "scheme": "basic"},
			"token":    object{"type": "http", "scheme": "bearer", "description": "An API token."}}},
	}, "", " ")
}

// openAPIPath converts a route's pattern to an OpenAPI path template, and returns its path and query parameters.
func openAPIPath(r Route) (string, []object) {
	var params []object
	path := pathVariable.ReplaceAllStringFunc(r.Pattern, func(v string) string {
		name := strings.Trim(v, "{}+")
		params = append(params, object{"name": name, "in": "path", "required": true,
			"schema": object{"type": "string"}, "x-greedy": strings.HasSuffix(v, "+}")})
		return "{" + name + "}"
	})

	for _, q := range r.Query {
		params = append(params, object{"name": q, "in": "query", "required": false, "schema": querySchema(q)})
	}
	return path, params
}

func querySchema(name string) object {
	switch {
	case boolParams[name], slices.Contains([]string{"all", "flat", "follow", "timestamps", "tty", "stopCurrentJobRuns"}, name):
		return object{"type": "boolean"}
	case slices.Contains([]string{paramCanary, "offset", "limit", "tail", "rows", "columns"}, name):
		return object{"type": "integer", "minimum": 0}
	case slices.Contains([]string{"embed", "event_type", "status[]", "command"}, name):
		return arrayOf(stringSchema)
	}
	return stringSchema
}

// operationID derives a stable name from a route's method and path, such as getV2AppsByIdTasks.
func operationID(r Route) string {
	id := strings.ToLower(r.Method)
	path := strings.NewReplacer("{", "by/", "*", "all").Replace(r.Pattern)
	for word := range strings.FieldsFuncSeq(path, func(c rune) bool { return strings.ContainsRune("/}+:.-", c) }) {
		id += strings.ToUpper(word[:1]) + word[1:]
	}
	return id
}

func openAPIOperation(r Route, params []object) object {
	op := object{"operationId": operationID(r), "summary": r.Summary}
	if r.Pattern == workflows.OutputPath {
		op["security"] = []object{} // The token in the query authenticates the task.
	}
	if len(params) > 0 {
		op["parameters"] = params
	}

	if r.Body != nil {
		op["requestBody"] = object{"required": true, "content": object{typeJSON: object{"schema": r.Body}}}
	} else if r.Consumes != "" && r.Consumes != typeJSON {
		op["requestBody"] = object{"required": true, "content": object{r.Consumes: object{}}}
	}

	codes := r.Success
	if codes == nil {
		codes = []int{http.StatusOK}
	}

	errorSchema := ref("Error")
	if dialectOf(r.Pattern) != "" {
		errorSchema = object{"type": "object", "properties": object{"message": stringSchema}}
	}
	responses := object{}
	for code, description := range map[string]string{
		"401":     "Missing or invalid credentials",
		"403":     "Missing permission",
		"default": "Error",
	} {
		responses[code] = object{"description": description, "content": object{typeJSON: object{"schema": errorSchema}}}
	}

	for _, c := range codes {
		res := object{"description": http.StatusText(c)}
		if r.Response != nil && c != http.StatusAccepted && c != http.StatusNoContent {
			res["content"] = object{typeJSON: object{"schema": r.Response}}
		}
		responses[strconv.Itoa(c)] = res
	}

	op["responses"] = responses
	return op
}

// getOpenAPI handles GET /v2/openapi.json, which is an extension.
func (s *Server) getOpenAPI(r *request) error {
	b, err := openAPIDocument()
	if err != nil {
		return err
	}
	return r.Blob(http.StatusOK, typeJSON, b)
}
