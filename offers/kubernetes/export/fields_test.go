package export

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/offers/kubernetes/spectest"
)

// fieldPaths returns the paths of the innermost fields of a type.
func fieldPaths(path string, t reflect.Type) (paths []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() == reflect.Struct {
		for field := range t.Fields() {
			if p := jsonFieldPath(path, field); p != "" {
				paths = append(paths, fieldPaths(p, field.Type)...)
			}
		}
	}
	if len(paths) == 0 {
		return []string{path}
	}
	return paths
}

// isInSet reports whether a set contains a path or one of its parents.
func isInSet(set map[string]bool, path string) bool {
	n := strings.LastIndexByte(path, '.')
	return set[path] || n >= 0 && isInSet(set, path[:n])
}

// visitFields calls visit for each innermost field in v.
func visitFields(path string, v reflect.Value, visit func(path string, v reflect.Value)) {
	switch inner := reflect.Indirect(v); {
	case !inner.IsValid():
	case fieldPaths(path, v.Type())[0] == path:
		visit(path, v)
	case inner.Kind() == reflect.Slice:
		for n := range inner.Len() {
			visitFields(path, inner.Index(n), visit)
		}
	default:
		for field, value := range inner.Fields() {
			if p := jsonFieldPath(path, field); p != "" {
				visitFields(p, value, visit)
			}
		}
	}
}

// otherWords maps the values of enumerations to other valid values.
var otherWords = map[string]string{"RO": "RW", "tcp": "udp", "host": core.NetworkBridge, "DOCKER": "MESOS", "IPv6": "IPv4",
	"HTTP": "HTTPS", "SHARE_PARENT": "PRIVATE", "UNIQUE": "GROUP_BY"}

// changeValue gives v another value. It changes no memory that v refers to, so that the caller can restore v.
func changeValue(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer:
		other := reflect.New(v.Type().Elem())
		other.Elem().Set(v.Elem())
		changeValue(other.Elem())
		v.Set(other)
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.Kind() == reflect.String && otherWords[v.String()] != "":
		v.SetString(otherWords[v.String()])
	case v.Kind() == reflect.String:
		v.SetString(v.String() + "1")
	case v.CanInt():
		v.SetInt(v.Int() ^ 1)
	case v.CanFloat():
		v.SetFloat(v.Float() / 2)
	default:
		v.SetZero()
	}
}

// K-43: each field of a definition is either exported or listed. A field that exportedFields contains must have an
// example in testdata/export_fields.json for which another value changes the output. All other fields are listed by
// reportFields, which the examples show too.
func TestEveryFieldIsExportedOrListed(t *testing.T) {
	text, err := os.ReadFile("testdata/export_fields.json")
	if err != nil {
		t.Fatal(err)
	}
	var examples []json.RawMessage
	if err := json.Unmarshal(text, &examples); err != nil {
		t.Fatal(err)
	}
	export := func(spec core.RunSpec) []byte {
		out, _, err := ToYAML(testConfig(), []Item{{Spec: spec}}, nil)
		if err != nil {
			t.Fatalf("ToYAML(%s) failed: %v", spec.SpecID(), err)
		}
		return out
	}
	unproven := makeSet(append(fieldPaths("", reflect.TypeFor[core.App]()), fieldPaths("", reflect.TypeFor[core.Pod]())...)...)
	maps.DeleteFunc(unproven, func(path string, _ bool) bool { return !isInSet(exportedFields, path) })
	for _, example := range examples {
		spec := spectest.ParseWithDefaults(t, example)
		original := export(spec)
		if bytes.Contains(original, []byte("NO MANIFEST")) {
			t.Fatalf("ToYAML() = %s, want a manifest", original)
		}
		listed := make(map[string]bool)
		for line := range strings.Lines(string(original)) {
			path, _, _ := strings.Cut(strings.TrimPrefix(line, "# not exported: "), ":")
			listed[strings.TrimSpace(path)] = true
		}
		visitFields("", reflect.ValueOf(spec), func(path string, v reflect.Value) {
			saved := reflect.New(v.Type()).Elem()
			saved.Set(v)
			defer v.Set(saved)
			if isInSet(exportedFields, path) {
				if changeValue(v); !bytes.Equal(export(spec), original) {
					delete(unproven, path)
				}
			} else if !isInSet(generatedFields, path) && !isInSet(listed, path) {
				if changeValue(v); !v.IsZero() && bytes.Equal(export(spec), original) {
					t.Errorf("ToYAML(%s) ignores the field %s, want it to be listed", spec.SpecID(), path)
				}
			}
		})
	}
	for _, path := range slices.Sorted(maps.Keys(unproven)) {
		t.Errorf("ToYAML() ignores the field %s in all examples; add an example or remove it from exportedFields", path)
	}
}
