package openapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"stadion/core"
	"stadion/marathonapi/checks/schema"
)

// Schema describes the body of a request or a response. It adds the named schemas that it needs to the components, and returns
// the schema for the operation. Every object has a named schema, because generators create one class for each.
type Schema func(c *components, use usage) Object

// usage says whether a schema describes a request or a response. A response has every field that is always encoded, whereas a
// request may omit any field or set it to null. Both may have unknown fields.
type usage int

const (
	inRequest usage = iota
	inResponse
)

// SchemaOf describes the JSON form of a Go type.
func SchemaOf[T any]() Schema {
	return func(c *components, use usage) Object { return c.ofType(reflect.TypeFor[T](), use, "") }
}

// DefinitionOf describes a kind of definition.
func DefinitionOf(kind schema.Kind) Schema { return SchemaNamed(kind.OpenAPIName()) }

// SchemaNamed refers to one of schema.OpenAPISchemas.
func SchemaNamed(name string) Schema {
	return func(*components, usage) Object { return ref(name) }
}

// ArrayOf returns the schema of an array with the given elements.
func ArrayOf(element Schema) Schema {
	return func(c *components, use usage) Object { return Object{"type": "array", "items": element(c, use)} }
}

// AnyOf describes a body that has one of several forms. Generated clients take the first form whose required fields are present,
// so a form must precede those that require only some of its fields.
func AnyOf(forms ...Schema) Schema {
	return func(c *components, use usage) Object {
		var schemas []Object
		for _, form := range forms {
			schemas = append(schemas, form(c, use))
		}
		return Object{"anyOf": schemas}
	}
}

// ObjectWith describes an object that has one required field, and gives its schema a name.
func ObjectWith(name, field string, value Schema) Schema {
	return func(c *components, use usage) Object {
		return c.add(name, Object{"type": "object", "required": []string{field}, "properties": Object{field: value(c, use)}})
	}
}

// The following types exist only to generate schemas for the bodies that have hand-written encoders or decoders. The tests
// validate every response against those schemas.

type secretReference struct {
	Secret string `json:"secret"`
}

type unreachableTimeouts struct {
	InactiveAfterSeconds int `json:"inactiveAfterSeconds"`
	ExpungeAfterSeconds  int `json:"expungeAfterSeconds"`
}

// components collects the named schemas of the OpenAPI document.
type components struct {
	names   map[reflect.Type]string // see Document.SchemaNames
	schemas map[string]Object
	owners  map[string]reflect.Type // the struct that each name belongs to
	errs    []error                 // one for each name that two different schemas need
}

func newComponents(names map[reflect.Type]string) *components {
	return &components{names: names, schemas: schema.OpenAPISchemas(), owners: map[string]reflect.Type{}}
}

func ref(name string) Object { return Object{"$ref": "#/components/schemas/" + name} }

// add adds a named schema and returns a reference to it.
func (c *components) add(name string, s Object) Object {
	if existing, isTaken := c.schemas[name]; isTaken && !reflect.DeepEqual(existing, s) {
		c.errs = append(c.errs, fmt.Errorf("two different schemas are named %s", name))
	}
	c.schemas[name] = s
	return ref(name)
}

// ofType returns the schema of a type. The argument place names the field that has the type, and is used for an anonymous struct.
func (c *components) ofType(t reflect.Type, use usage, place string) Object {
	if s := c.ofCustomType(t, use); s != nil {
		return s
	}

	switch t.Kind() {
	case reflect.Pointer:
		return c.ofType(t.Elem(), use, place)
	case reflect.Bool:
		return Object{"type": "boolean"}
	case reflect.String:
		return Object{"type": "string"}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Uint, reflect.Uint8, reflect.Uint16:
		return Object{"type": "integer"}
	case reflect.Int64, reflect.Uint32, reflect.Uint64:
		return Object{"type": "integer", "format": "int64"}
	case reflect.Float32, reflect.Float64:
		return Object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return Object{"type": "array", "items": c.ofType(t.Elem(), use, place)}
	case reflect.Map:
		if t.Elem().Kind() == reflect.Interface {
			return Object{"type": "object"}
		}
		return Object{"type": "object", "additionalProperties": c.ofType(t.Elem(), use, place)}
	case reflect.Struct:
		return c.ofStruct(t, use, place)
	}
	return Object{}
}

// ofCustomType returns the schema of a type whose JSON form cannot be derived from its fields, or nil for other types.
func (c *components) ofCustomType(t reflect.Type, use usage) Object {
	text := Object{"type": "string"}
	switch t {
	case reflect.TypeFor[core.Timestamp]():
		return Object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[core.CompatVersion]():
		return text
	case reflect.TypeFor[json.RawMessage]():
		return Object{}
	case reflect.TypeFor[core.ExternalOption]():
		return Object{"type": "object"}
	case reflect.TypeFor[core.Constraint]():
		return Object{"type": "array", "items": text, "minItems": 2, "maxItems": 3}
	case reflect.TypeFor[core.EnvValue]():
		return Object{"anyOf": []Object{text, SchemaOf[secretReference]()(c, use)}}
	case reflect.TypeFor[core.Limit]():
		return Object{"anyOf": []Object{{"type": "number"}, {"type": "string", "const": "unlimited"}}}
	case reflect.TypeFor[core.UnreachableStrategy]():
		return Object{"anyOf": []Object{SchemaOf[unreachableTimeouts]()(c, use), {"type": "string", "const": "disabled"}}}
	}

	hasUnknownForm := t.Kind() == reflect.Struct && reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]())
	if hasUnknownForm {
		return Object{}
	}
	return nil
}

// ofStruct adds the named schema of a struct and returns a reference to it.
func (c *components) ofStruct(t reflect.Type, use usage, place string) Object {
	stem := cmp.Or(c.names[t], capitalize(t.Name()), place)
	name := stem
	if use == inRequest {
		name = strings.TrimSuffix(stem, "Request") + "Request"
	}

	if c.owners[name] == t {
		return ref(name)
	}
	if _, isTaken := c.schemas[name]; isTaken {
		c.errs = append(c.errs, fmt.Errorf("the name %s of the schema for %v is taken; choose another name in Document.SchemaNames",
			name, t))
		return ref(name)
	}

	// The name is reserved first, because a struct may contain itself.
	properties := Object{}
	s := Object{"type": "object", "properties": properties}
	c.owners[name] = t
	c.schemas[name] = s

	required := c.addFields(t, use, stem, properties)
	if use == inResponse && len(required) > 0 {
		s["required"] = required
	}
	return ref(name)
}

// addFields adds the fields of a struct to properties, and returns the names of the fields that are always encoded.
func (c *components) addFields(t reflect.Type, use usage, stem string, properties Object) (required []string) {
	for f := range t.Fields() {
		if f.Anonymous {
			required = append(required, c.addFields(f.Type, use, stem, properties)...)
			continue
		}

		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || name == "" || !f.IsExported() {
			continue
		}

		property := c.ofType(f.Type, use, stem+f.Name)
		isAlwaysEncoded := options == ""
		encodesNull := isAlwaysEncoded && f.Type.Kind() == reflect.Pointer
		if encodesNull || use == inRequest {
			property = Object{"anyOf": []Object{property, {"type": "null"}}}
		}
		properties[name] = property

		// As in Marathon, responses omit a pod's placement if it is empty, so that field is not required.
		if isAlwaysEncoded && f.Type != reflect.TypeFor[core.PodPlacement]() {
			required = append(required, name)
		}
	}
	return required
}

// capitalize converts the first letter of an ASCII string, which may be empty, to upper case.
func capitalize(s string) string {
	n := min(1, len(s))
	return strings.ToUpper(s[:n]) + s[n:]
}

// Percent is the schema of an integer from 0 to 100.
func Percent(*components, usage) Object {
	return Object{"type": "integer", "minimum": 0, "maximum": 100}
}
