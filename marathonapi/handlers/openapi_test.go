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
)

// apiSchemas compiles the schemas of the document once.
var apiSchemas = sync.OnceValues(func() (*jsonschema.Compiler, error) {
	text, err := openAPIDocument()
	if err != nil {
		return nil, err
	}
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	c := jsonschema.NewCompiler()
	return c, c.AddResource("openapi.json", doc)
})

var compiled sync.Map // JSON pointer → *jsonschema.Schema

// checkOpenAPI validates an accepted request and its response against the OpenAPI document. The path, method and status must
// be documented, and both bodies must match their schemas.
func checkOpenAPI(t *testing.T, method, path, sent string, res reply) {
	t.Helper()
	path, _, _ = strings.Cut(path, "?")
	route, _, _ := apiRouter().find(method, path)
	if route != nil && res.StatusCode < 300 && sent != "" {
		if route.Body != nil {
			open, _ := openAPIPath(*route)
			validate(t, "the request "+method+" "+path,
				"#/paths/"+escapePointer(open)+"/"+strings.ToLower(method)+
					"/requestBody/content/application~1json/schema", sent)
		}
	}
	if route == nil || method == http.MethodHead || !strings.HasPrefix(res.Header.Get("Content-Type"), typeJSON) ||
		res.body == "" {
		return
	}
	open, _ := openAPIPath(*route)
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
	for name := range schemas() {
		if _, err := c.Compile("openapi.json#/components/schemas/" + name); err != nil {
			t.Errorf("schema %s: %v", name, err)
		}
	}
}
