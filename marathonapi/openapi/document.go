package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"
)

// Object is a JSON object of the OpenAPI document.
type Object = map[string]any

// Document describes an API.
type Document struct {
	Operations []Operation
	Tags       []Tag
	// SchemaNames holds the names of those schemas that are not named after their Go type.
	SchemaNames map[reflect.Type]string
}

// Tag names a group of operations.
type Tag struct{ Name, Description string }

// Operation describes one route.
type Operation struct {
	Method   string
	Pattern  string   // {x} matches one segment, and {x+} matches one or more
	Query    []string // names of the query parameters; see the table parameters
	Summary  string
	Tag      string
	IsPublic bool // the route needs no credentials

	Body       Schema // nil if the request has no JSON body
	HasRawBody bool   // the request body is a sequence of bytes
	Success    []int  // status codes on success; nil means only 200
	Response   Schema // nil if a successful response is empty or free-form
	Error      Schema
}

// Encode returns the document as JSON. It returns an error if two different schemas need the same name.
func (d Document) Encode() ([]byte, error) {
	c := newComponents(d.SchemaNames)
	paths := map[string]Object{}
	for _, r := range d.Operations {
		path := Path(r.Pattern)
		if paths[path] == nil {
			paths[path] = Object{}
		}
		paths[path][strings.ToLower(r.Method)] = describeOperation(r, c)
	}
	if err := errors.Join(c.errs...); err != nil {
		return nil, fmt.Errorf("generate the OpenAPI document: %w", err)
	}

	var tags []Object
	for _, tag := range d.Tags {
		tags = append(tags, Object{"name": tag.Name, "description": tag.Description})
	}

	return json.MarshalIndent(Object{
		"openapi": "3.1.0",
		"info": Object{"title": "Stadion", "version": "1.11",
			"description": "Stadion's Marathon, Metronome and Chronos APIs. App, group and pod IDs in paths " +
				"may contain slashes, including repeated slashes and %2F. A server without users needs no credentials. " +
				"Later releases may add fields to any response.",
			"license": Object{"name": "Apache License 2.0", "identifier": "Apache-2.0"}},
		"servers":  []Object{{"url": "/"}},
		"security": []Object{{"password": []string{}}, {"token": []string{}}},
		"tags":     tags,
		"paths":    paths,
		"components": Object{"schemas": c.schemas, "securitySchemes": Object{
			"password": Object{"type": "http", "scheme": "basic"},
			"token":    Object{"type": "http", "scheme": "bearer", "description": "An API token."}}},
	}, "", " ")
}

// Path returns the path under which the document lists a pattern.
func Path(pattern string) string { return strings.ReplaceAll(pattern, "+}", "}") }

// operationID derives a stable name from a route's method and path, such as getV2AppsByIdTasks.
func operationID(r Operation) string {
	id := strings.ToLower(r.Method)
	path := strings.NewReplacer("{", "by/", "*", "all").Replace(r.Pattern)
	for word := range strings.FieldsFuncSeq(path, func(c rune) bool { return strings.ContainsRune("/}+:.-", c) }) {
		id += capitalize(word)
	}
	return id
}

func describeOperation(r Operation, c *components) Object {
	op := Object{"operationId": operationID(r), "summary": r.Summary, "tags": []string{r.Tag}, "responses": describeResponses(r, c)}
	if r.IsPublic {
		op["security"] = []Object{}
	}
	if params := describeParameters(r); len(params) > 0 {
		op["parameters"] = params
	}

	switch {
	case r.Body != nil:
		op["requestBody"] = Object{"required": true, "content": contentOf("application/json", r.Body(c, inRequest))}
	case r.HasRawBody:
		op["requestBody"] = Object{"required": true, "content": contentOf("application/octet-stream", Object{"type": "string",
			"format": "binary"})}
	}
	return op
}

func describeResponses(r Operation, c *components) Object {
	errorContent := contentOf("application/json", r.Error(c, inResponse))
	responses := Object{
		"401":     Object{"description": "Missing or invalid credentials", "content": errorContent},
		"403":     Object{"description": "Missing permission", "content": errorContent},
		"default": Object{"description": "Error", "content": errorContent},
	}

	codes := r.Success
	if codes == nil {
		codes = []int{http.StatusOK}
	}
	for _, code := range codes {
		response := Object{"description": http.StatusText(code)}
		if r.Response != nil && code != http.StatusAccepted && code != http.StatusNoContent {
			response["content"] = contentOf("application/json", r.Response(c, inResponse))
		}
		responses[strconv.Itoa(code)] = response
	}
	return responses
}

func contentOf(mediaType string, schema Object) Object {
	return Object{mediaType: Object{"schema": schema}}
}
