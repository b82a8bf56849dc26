package handlers

import (
	"bytes"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/tidwall/gjson"

	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/openapi"
)

// apiSchemas compiles the schemas of the document once. Unlike the published schemas, they reject unknown fields in responses.
var apiSchemas = sync.OnceValues(func() (*jsonschema.Compiler, error) {
	text, err := openAPIDocument()
	if err != nil {
		return nil, err
	}
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	forbidUnknownFields(doc.(openapi.Object))

	c := jsonschema.NewCompiler()
	return c, c.AddResource("openapi.json", doc)
})

// forbidUnknownFields closes the schemas of responses, so that a test fails if the server sends a field that the document lacks.
func forbidUnknownFields(document openapi.Object) {
	definitions := schema.OpenAPISchemas()
	for name, s := range document["components"].(openapi.Object)["schemas"].(openapi.Object) {
		isRequest := definitions[name] != nil || strings.HasSuffix(name, "Request")
		if !isRequest && name != "JobAPIError" {
			s.(openapi.Object)["additionalProperties"] = false
		}
	}
}

var compiled sync.Map // JSON pointer → *jsonschema.Schema

// checkOpenAPI validates an accepted request and its response against the OpenAPI document. The path, method and status must
// be documented, and both bodies must match their schemas.
func checkOpenAPI(t *testing.T, method, path, sent string, res reply) {
	t.Helper()
	path, _, _ = strings.Cut(path, "?")
	route, _, _ := apiRouter().find(method, path)
	if route != nil && res.StatusCode < 300 && sent != "" {
		if route.Body != nil {
			open := openapi.Path(route.Pattern)
			validate(t, "the request "+method+" "+path,
				"#/paths/"+escapePointer(open)+"/"+strings.ToLower(method)+
					"/requestBody/content/application~1json/schema", sent)
		}
	}
	if route == nil || method == http.MethodHead || !strings.HasPrefix(res.Header.Get("Content-Type"), typeJSON) ||
		res.body == "" {
		return
	}
	open := openapi.Path(route.Pattern)
	status := strconv.Itoa(res.StatusCode)
	if res.StatusCode >= 400 {
		status = "default"
	} else if route.Response == nil {
		return
	}
	validate(t, "the answer to "+method+" "+path+" ("+strconv.Itoa(res.StatusCode)+")",
		"#/paths/"+escapePointer(open)+"/"+strings.ToLower(method)+"/responses/"+status+
			"/content/application~1json/schema", res.body)
}

// validate checks text against the schema at a JSON pointer in the OpenAPI document.
func validate(t *testing.T, what, pointer, text string) {
	t.Helper()
	at := "openapi.json" + pointer
	s, ok := compiled.Load(at)
	if !ok {
		c, err := apiSchemas()
		if err != nil {
			t.Fatal(err)
		}
		fresh, err := c.Compile(at)
		if err != nil {
			t.Fatalf("%s is not in the OpenAPI document: %v", what, err)
		}
		s, _ = compiled.LoadOrStore(at, fresh)
	}
	body, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
	if err != nil {
		t.Errorf("%s: %v", what, err)
		return
	}
	if err := s.(*jsonschema.Schema).Validate(body); err != nil {
		t.Errorf("%s does not match the OpenAPI document: %v\n%s", what, err, text)
	}
}

func escapePointer(s string) string {
	return strings.NewReplacer("~", "~0", "/", "~1", "{", "%7B", "}", "%7D").Replace(s)
}

// TestOpenAPI checks that the document compiles, lists every route, and is served.
func TestOpenAPI(t *testing.T) {
	r := newRig(t, Config{}, nil)
	got := r.do("GET", "/v2/openapi.json", "")
	if got.StatusCode != http.StatusOK || !strings.Contains(got.body, `"openapi": "3.1.0"`) {
		t.Fatalf("response = %d %.200s, want 200 with an OpenAPI 3.1.0 document", got.StatusCode, got.body)
	}
	c, err := apiSchemas()
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string]bool{"": true}
	for path, item := range gjson.Get(got.body, "paths").ForEach {
		for method, operation := range item.ForEach {
			id := operation.Get("operationId").Str
			if ids[id] || operation.Get("summary").Str == "" {
				t.Errorf("%s %s lacks a summary or a unique operation ID", method, path)
			}
			ids[id] = true
		}
	}
	for _, match := range regexp.MustCompile(`#/components/schemas/(\w+)`).FindAllStringSubmatch(got.body, -1) {
		if !strings.Contains(got.body, `"`+match[1]+`": {`) {
			t.Errorf("the schema %s is not defined", match[1])
		}
	}
	if kind := gjson.Get(got.body, `paths./v1/jobs.post.parameters.#(name=="dryRun").schema.type`).Str; kind != "boolean" {
		t.Errorf("type of dryRun in POST /v1/jobs = %q, want boolean", kind)
	}
	for name := range gjson.Get(got.body, "components.schemas").Map() {
		if _, err := c.Compile("openapi.json#/components/schemas/" + name); err != nil {
			t.Errorf("schema %s: %v", name, err)
		}
	}
}

func parsedOpenAPI(t *testing.T) gjson.Result {
	t.Helper()
	text, err := openAPIDocument()
	if err != nil {
		t.Fatal(err)
	}
	return gjson.ParseBytes(text)
}

// walkSchemas calls visit for a schema and for all schemas in it. It does not follow references.
func walkSchemas(place string, s gjson.Result, visit func(place string, s gjson.Result)) {
	if !s.IsObject() {
		return
	}

	visit(place, s)
	for _, keyword := range []string{"items", "additionalProperties"} {
		walkSchemas(place+"/"+keyword, s.Get(keyword), visit)
	}
	for _, keyword := range []string{"properties", "anyOf"} {
		for key, child := range s.Get(keyword).ForEach {
			walkSchemas(place+"/"+keyword+"/"+key.String(), child, visit)
		}
	}
}

// TestOpenAPISchemasSuitGenerators checks for the forms that have made generated clients fail. The slow test
// TestGeneratedClients_Slow in compat-tests/clients runs the real generators.
func TestOpenAPISchemasSuitGenerators(t *testing.T) {
	check := func(place string, s gjson.Result) {
		isNamed := !strings.Contains(place, "/")
		if s.Get("properties").Exists() && !isNamed {
			t.Errorf("%s is an object without a name", place)
		}
		if strings.Contains(s.Get("type").Raw, "array") && !s.Get("items").Exists() {
			t.Errorf("%s is an array without items", place)
		}
		if s.Get("additionalProperties").Type == gjson.False {
			t.Errorf("%s forbids unknown fields, although later releases may add fields", place)
		}
		if s.Get("default").Exists() {
			t.Errorf("%s has a default, which a generated client would send in a partial update", place)
		}
	}

	document := parsedOpenAPI(t)
	for name, s := range document.Get("components.schemas").ForEach {
		walkSchemas(name.Str, s, check)
	}
	for path, item := range document.Get("paths").ForEach {
		for method, operation := range item.ForEach {
			place := method.Str + " " + path.Str
			walkSchemas(place+" request", operation.Get("requestBody.content.*.schema"), check)
			for status, response := range operation.Get("responses").ForEach {
				walkSchemas(place+" "+status.Str, response.Get("content.*.schema"), check)
			}
		}
	}
}

func TestOpenAPIOperationsAreDescribed(t *testing.T) {
	document := parsedOpenAPI(t)
	punctuation := regexp.MustCompile(`[^a-z]`)

	for path, item := range document.Get("paths").ForEach {
		for method, operation := range item.ForEach {
			if tag := operation.Get("tags.0"); !document.Get("tags.#(name==" + tag.Raw + ")").Exists() {
				t.Errorf("%s %s has the undeclared tag %q", method, path, tag)
			}

			identifiers := map[string]bool{}
			for _, p := range operation.Get("parameters").Array() {
				name := p.Get("name").Str
				if p.Get("description").Str == "" {
					t.Errorf("%s %s: the parameter %s has no entry in openapi/parameters.go", method, path, name)
				}

				identifier := punctuation.ReplaceAllString(strings.ToLower(name), "")
				if identifiers[identifier] {
					t.Errorf("%s %s: a generator gives the parameter %s the identifier of another parameter", method, path, name)
				}
				identifiers[identifier] = true
			}
		}
	}
}

func TestEveryParameterDescriptionIsUsed(t *testing.T) {
	for _, p := range apiDescription().UnusedParameters() {
		t.Errorf("no route uses the description of %s", p)
	}
}
