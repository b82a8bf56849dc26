package marathonapi

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"stadion/core"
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
	for _, r := range Routes() {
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
			"description": "Stadion's implementation of the Marathon API. App, group and pod IDs in paths " +
				"may contain slashes, including repeated slashes and %2F. These labels enable extensions, which are " +
				"off by default: STADION_PLACEMENT (first, spread, binpack, random), " +
				"STADION_ENGINE, STADION_CANARY, STADION_ROLLBACK."},
		"paths":      paths,
		"components": object{"schemas": schemas()},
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
		schema := object{"type": "string"}
		if q == "embed" || q == "event_type" || q == "status[]" {
			schema = arrayOf(object{"type": "string"})
		}
		params = append(params, object{"name": q, "in": "query", "required": false, "schema": schema})
	}
	return path, params
}

func openAPIOperation(r Route, params []object) object {
	op := object{"summary": r.Summary, "x-section": r.Section}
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
	responses := object{"default": object{"description": "Error",
		"content": object{typeJSON: object{"schema": ref("Error")}}}}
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
