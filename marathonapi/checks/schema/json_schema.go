package schema

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// JSONSchema returns the JSON Schema (draft 7) of a kind of definition, for editors. Unlike the API, the schema rejects
// unknown fields. JSONSchema returns an error if the kind is unknown.
func JSONSchema(kind Kind) ([]byte, error) {
	if Of(kind) == nil {
		return nil, fmt.Errorf("unknown kind of definition %q; valid kinds are %s", kind, kindNames())
	}

	w := schemaWriter{kind: kind, refs: map[Kind]string{Group: "#", App: "#/definitions/app"}}
	document := w.write(Of(kind))
	document["$schema"] = "http://json-schema.org/draft-07/schema#"
	document["title"] = "Stadion " + string(kind)
	if kind == Group {
		document["definitions"] = map[Kind]any{App: w.write(Of(App))}
	}

	text, err := json.MarshalIndent(document, "", "  ")
	return append(text, '\n'), err
}

func kindNames() string {
	var names []string
	for _, kind := range Kinds {
		names = append(names, string(kind))
	}
	return strings.Join(names, ", ")
}

type schemaWriter struct {
	kind Kind
	refs map[Kind]string
}

func (w schemaWriter) write(f *Field) map[string]any {
	if f.Ref != "" {
		return map[string]any{"$ref": w.refs[f.Ref]}
	}

	s := map[string]any{}
	set := func(keyword string, value any, isPresent bool) {
		if isPresent {
			s[keyword] = value
		}
	}

	set("description", f.Description, f.Description != "")
	set("type", w.types(f), len(f.Types) > 0)
	set("default", f.Default, f.Default != nil)
	set("minimum", f.Min, f.Min != nil)
	set("maximum", f.Max, f.Max != nil)
	set("deprecated", true, f.Deprecated)
	set("readOnly", true, f.ReadOnly)
	// The enum lets editors suggest values. The pattern additionally accepts non-string values and, if the API ignores
	// letter case, any capitalization.
	set("anyOf", []map[string]any{{"enum": f.Enum}, {"pattern": enumPattern(w.kind, f.Enum)}}, f.Enum != nil)

	if len(f.Fields) > 0 {
		properties := map[string]any{}
		required := []string{}
		for _, child := range f.Fields {
			properties[child.Name] = w.write(child)
			if child.Required {
				required = append(required, child.Name)
			}
		}
		s["properties"] = properties
		set("required", required, len(required) > 0)
		s["additionalProperties"] = false
		set("patternProperties", map[string]any{commentPattern: true}, w.kind.ignoresUnknownFields())
	}

	if f.Values != nil {
		s["additionalProperties"] = w.write(f.Values)
	}
	if f.labelsOf != "" {
		w.addLabels(s, f.labelsOf)
	}
	if f.Items != nil {
		s["items"] = w.write(f.Items)
	}
	return s
}

// types returns the JSON types that the API accepts for a field. The result includes null for an optional field, because the API
// treats null as an omitted field.
func (w schemaWriter) types(f *Field) []string {
	types := f.acceptedTypes(w.kind)
	if f.Name != "" && !f.Required {
		types = append(types, typeNull)
	}
	return types
}

// enumPattern returns a regular expression that matches the values. Like the APIs, the expression is case-insensitive
// for apps, pods and groups, and case-sensitive for jobs.
func enumPattern(kind Kind, values []string) string {
	var alternatives []string
	for _, value := range values {
		var pattern strings.Builder
		for _, r := range value {
			if unicode.IsLetter(r) && !kind.IsJob() {
				fmt.Fprintf(&pattern, "[%c%c]", unicode.ToUpper(r), unicode.ToLower(r))
			} else {
				pattern.WriteString(regexp.QuoteMeta(string(r)))
			}
		}
		alternatives = append(alternatives, pattern.String())
	}
	return "^(" + strings.Join(alternatives, "|") + ")$"
}

// IsJob reports whether definitions of this kind are sent to one of the job APIs.
func (k Kind) IsJob() bool { return k == Job || k == Workflow || k == ChronosJob }
