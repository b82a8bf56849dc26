package schema

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// OpenAPIName returns the name of the kind's schema in the OpenAPI document, such as AppRequest.
func (k Kind) OpenAPIName() string {
	stem, suffix := k.nameParts()
	return stem + suffix
}

// nameParts returns the start and the end of the names of a kind's schemas. The job APIs respond with the definitions that they
// accept. The responses for the other kinds have schemas of their own.
func (k Kind) nameParts() (stem, suffix string) {
	for word := range strings.SplitSeq(string(k), "-") {
		stem += capitalize(word)
	}
	if k.IsJob() {
		return stem, ""
	}
	return stem, "Request"
}

// OpenAPISchemas returns the schemas of all kinds of definitions and of the objects in them, by name. A nested object is named after
// the first place where it occurs, as in AppHealthCheckRequest.
//
// The schemas are meant for generators of clients. They allow unknown fields, and they require no field, because an update may be
// partial. Defaults appear only in the descriptions, because a generated client would send them and so reset the fields that a
// partial update leaves out.
func OpenAPISchemas() map[string]map[string]any {
	w := componentWriter{schemas: map[string]map[string]any{}, names: map[string]string{}}
	for _, kind := range Kinds {
		w.kind = kind
		stem, _ := kind.nameParts()
		w.writeObject(Of(kind), stem)
	}
	return w.schemas
}

// componentWriter collects the named schemas of the OpenAPI document.
type componentWriter struct {
	kind    Kind                      // the kind that is being written
	schemas map[string]map[string]any // by name
	names   map[string]string         // name by encoded schema, so that equal objects share one schema
}

// write returns the schema of a value. The stem is the name for the objects in it, without the kind's suffix.
func (w componentWriter) write(f *Field, stem string) map[string]any {
	if f.Ref != "" {
		return componentRef(f.Ref.OpenAPIName())
	}

	var alternatives []map[string]any
	for _, jsonType := range f.acceptedTypes(w.kind) {
		alternatives = append(alternatives, w.writeAs(jsonType, f, stem))
	}

	// The API treats a field that is null as omitted.
	if f.Name != "" && len(alternatives) > 0 {
		alternatives = append(alternatives, map[string]any{"type": typeNull})
	}

	switch len(alternatives) {
	case 0:
		return map[string]any{}
	case 1:
		return alternatives[0]
	}
	return map[string]any{"anyOf": alternatives}
}

// writeAs returns the schema of the values of one JSON type that a field accepts.
func (w componentWriter) writeAs(jsonType string, f *Field, stem string) map[string]any {
	s := map[string]any{"type": jsonType}
	switch jsonType {
	case typeObject:
		if len(f.Fields) > 0 {
			return w.writeObject(f, stem)
		}
		if f.Values != nil {
			s["additionalProperties"] = w.write(f.Values, singular(stem))
		}

	case typeArray:
		s["items"] = map[string]any{}
		if f.Items != nil {
			s["items"] = w.write(f.Items, singular(stem))
		}

	case typeString:
		// An enum would make a generated client reject the other capitalizations that the API accepts.
		if f.Enum != nil {
			s["pattern"] = enumPattern(w.kind, f.Enum)
		}

	case typeNumber, typeInteger:
		if f.Min != nil {
			s["minimum"] = *f.Min
		}
		if f.Max != nil {
			s["maximum"] = *f.Max
		}
	}
	return s
}

// writeObject adds the schema of an object with known fields, unless an equal schema exists, and returns a reference to it.
func (w componentWriter) writeObject(f *Field, stem string) map[string]any {
	properties := map[string]any{}
	for _, child := range f.Fields {
		property := w.write(child, stem+capitalize(child.Name))
		property["description"] = child.describeWithValues()
		if child.Deprecated {
			property["deprecated"] = true
		}
		if child.ReadOnly {
			property["readOnly"] = true
		}
		properties[child.Name] = property
	}

	s := map[string]any{"type": typeObject, "properties": properties}
	if f.Values != nil {
		s["additionalProperties"] = w.write(f.Values, stem+"Value")
	}
	if f == Of(w.kind) {
		s["description"] = f.Description
	}

	encoded, _ := json.Marshal(s) // The schema holds only JSON values.
	name, exists := w.names[string(encoded)]
	if !exists {
		_, suffix := w.kind.nameParts()
		name = stem + suffix
		w.names[string(encoded)] = name
		w.schemas[name] = s
	}
	return componentRef(name)
}

// describeWithValues returns the description of a field, followed by its allowed strings and its default.
func (f *Field) describeWithValues() string {
	description := f.Description
	if f.Enum != nil {
		allowed, _ := json.Marshal(f.Enum)
		description += fmt.Sprintf(" Allowed strings: %s.", allowed)
	}
	if f.Default != nil {
		value, _ := json.Marshal(f.Default)
		description += fmt.Sprintf(" Default: %s.", value)
	}
	return description
}

// acceptedTypes returns the JSON types other than null that the API accepts for a field. For Chronos jobs, it reflects that the API
// converts between strings, numbers and booleans.
func (f *Field) acceptedTypes(kind Kind) []string {
	types := slices.Clone(f.Types)
	convertsScalars := kind == ChronosJob && !f.allows(typeObject) && !f.allows(typeArray)
	switch {
	case !convertsScalars:
		return types
	case f.allows(typeString):
		return append(types, typeNumber, typeBoolean)
	}
	return append(types, typeString)
}

func componentRef(name string) map[string]any {
	return map[string]any{"$ref": "#/components/schemas/" + name}
}

func capitalize(word string) string { return strings.ToUpper(word[:1]) + word[1:] }

// singular returns the name of one element of a list or map.
func singular(name string) string {
	if stem, ok := strings.CutSuffix(name, "ies"); ok {
		return stem + "y"
	}
	return strings.TrimSuffix(name, "s")
}
