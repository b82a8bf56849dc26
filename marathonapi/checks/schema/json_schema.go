package schema

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// JSONSchema returns the JSON Schema (draft 7) of a kind of definition, for editors. Unlike the API, the schema rejects
// unknown fields. JSONSchema returns an error if the kind is unknown.
func JSONSchema(kind Kind) ([]byte, error) {
	if Of(kind) == nil {
		return nil, fmt.Errorf("unknown kind of definition %q; valid kinds are %s", kind, kindNames())
	}

	w := schemaWriter{kind: kind, isStrict: true, refs: map[Kind]string{Group: "#", App: "#/definitions/app"}}
	document := w.write(Of(kind))
	document["$schema"] = "http://json-schema.org/draft-07/schema#"
	document["title"] = "Stadion " + string(kind)
	if kind == Group {
		document["definitions"] = map[Kind]any{App: w.write(Of(App))}
	}

	text, err := json.MarshalIndent(document, "", "  ")
	return append(text, '\n'), err
}

// RequestSchema returns the schema of a request body for the OpenAPI document. The schema allows unknown fields. It has
// no required fields, because an update may be partial. The refs argument maps each kind of definition that a group can
// contain to its $ref value.
func RequestSchema(kind Kind, refs map[Kind]string) map[string]any {
	return schemaWriter{kind: kind, refs: refs}.write(Of(kind))
}

func kindNames() string {
	var names []string
	for _, kind := range Kinds {
		names = append(names, string(kind))
	}
	return strings.Join(names, ", ")
}

type schemaWriter struct {
	kind     Kind
	isStrict bool // whether unknown fields are rejected and required fields are enforced
	refs     map[Kind]string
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
	set("anyOf", []map[string]any{{"enum": f.Enum}, {"pattern": w.enumPattern(f.Enum)}}, f.Enum != nil)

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
		set("required", required, w.isStrict && len(required) > 0)
		set("additionalProperties", false, w.isStrict)
		set("patternProperties", map[string]any{commentPattern: true}, w.isStrict && w.kind.ignoresUnknownFields())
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

// types returns the JSON types that the API accepts for a field. The result may include null, which the API treats as
// an omitted field. For Chronos jobs, it also reflects that the API converts between strings, numbers and booleans.
func (w schemaWriter) types(f *Field) []string {
	types := slices.Clone(f.Types)
	convertsScalars := w.kind == ChronosJob && !f.allows(typeObject) && !f.allows(typeArray)
	if convertsScalars {
		if f.allows(typeString) {
			types = append(types, typeNumber, typeBoolean)
		} else {
			types = append(types, typeString)
		}
	}

	isEnforced := f.Required && w.isStrict
	if f.Name != "" && !isEnforced {
		types = append(types, "null")
	}
	return types
}

// enumPattern returns a regular expression that matches the values. Like the APIs, the expression is case-insensitive
// for apps, pods and groups, and case-sensitive for jobs.
func (w schemaWriter) enumPattern(values []string) string {
	var alternatives []string
	for _, value := range values {
		var pattern strings.Builder
		for _, r := range value {
			if unicode.IsLetter(r) && !w.kind.IsJob() {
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
