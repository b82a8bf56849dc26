package handlers

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"stadion/core"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

// bodySchema describes the body of a request or a response. It adds the named schemas that it needs to the components, and returns
// the schema for the operation. Every object has a named schema, because generators create one class for each.
type bodySchema func(c *components, use usage) object

// usage says whether a schema describes a request or a response. A response has every field that is always encoded, whereas a
// request may omit any field or set it to null. Both may have unknown fields.
type usage int

const (
	inRequest usage = iota
	inResponse
)

// schemaOf describes the JSON form of a Go type.
func schemaOf[T any]() bodySchema {
	return func(c *components, use usage) object { return c.ofType(reflect.TypeFor[T](), use, "") }
}

// definitionOf describes a kind of definition.
func definitionOf(kind schema.Kind) bodySchema { return schemaNamed(kind.OpenAPIName()) }

// schemaNamed refers to one of schema.OpenAPISchemas.
func schemaNamed(name string) bodySchema {
	return func(*components, usage) object { return ref(name) }
}

func arrayOf(element bodySchema) bodySchema {
	return func(c *components, use usage) object { return object{"type": "array", "items": element(c, use)} }
}

// anyOf describes a body that has one of several forms. Generated clients take the first form whose required fields are present,
// so a form must precede those that require only some of its fields.
func anyOf(forms ...bodySchema) bodySchema {
	return func(c *components, use usage) object {
		var schemas []object
		for _, form := range forms {
			schemas = append(schemas, form(c, use))
		}
		return object{"anyOf": schemas}
	}
}

// objectWith describes an object that has one required field, and gives its schema a name.
func objectWith(name, field string, value bodySchema) bodySchema {
	return func(c *components, use usage) object {
		return c.add(name, object{"type": "object", "required": []string{field}, "properties": object{field: value(c, use)}})
	}
}

// The following types exist only to generate schemas for the bodies that have hand-written encoders or decoders. The tests
// validate every response against those schemas.

type appInfo struct {
	types.App
	TasksStats *render.TaskStats `json:"tasksStats,omitempty"`
}

type groupInfo struct {
	ID           core.PathID       `json:"id"`
	Apps         []appInfo         `json:"apps"`
	Pods         []types.PodStatus `json:"pods"`
	Groups       []groupInfo       `json:"groups"`
	Dependencies []core.PathID     `json:"dependencies"`
	Version      core.Timestamp    `json:"version,omitzero"`
	EnforceRole  *bool             `json:"enforceRole,omitempty"`
}

type groupSettingsRequest struct {
	EnforceRole bool `json:"enforceRole"`
}

type logLevelRequest struct {
	Logger          string `json:"logger"`
	Level           string `json:"level"`
	DurationSeconds int    `json:"durationSeconds"`
}

type secretReference struct {
	Secret string `json:"secret"`
}

type unreachableTimeouts struct {
	InactiveAfterSeconds int `json:"inactiveAfterSeconds"`
	ExpungeAfterSeconds  int `json:"expungeAfterSeconds"`
}

type jobAPIError struct {
	Message string `json:"message,omitempty"`
	Details any    `json:"details,omitempty"`
}

// schemaNames holds the names of the schemas that are not named after their Go type, because that name is taken or is unclear
// without its package.
var schemaNames = map[reflect.Type]string{
	reflect.TypeFor[groupInfo]():           "Group",
	reflect.TypeFor[errorBody]():           "Error",
	reflect.TypeFor[preview]():             "DryRun",
	reflect.TypeFor[volumeInfo]():          "Volume",
	reflect.TypeFor[explainResponse]():     "Explanation",
	reflect.TypeFor[types.DeploymentRef](): "DeploymentID",
	reflect.TypeFor[types.PodContainer]():  "PodContainerStatus",
	reflect.TypeFor[types.Secret]():        "StoredSecret",
}

// components collects the named schemas of the OpenAPI document.
type components struct {
	schemas map[string]object
	owners  map[string]reflect.Type // the struct that each name belongs to
	errs    []error                 // one for each name that two different schemas need
}

func newComponents() *components {
	return &components{schemas: schema.OpenAPISchemas(), owners: map[string]reflect.Type{}}
}

func ref(name string) object { return object{"$ref": "#/components/schemas/" + name} }

// add adds a named schema and returns a reference to it.
func (c *components) add(name string, s object) object {
	if existing, isTaken := c.schemas[name]; isTaken && !reflect.DeepEqual(existing, s) {
		c.errs = append(c.errs, fmt.Errorf("two different schemas are named %s", name))
	}
	c.schemas[name] = s
	return ref(name)
}

// ofType returns the schema of a type. The argument place names the field that has the type, and is used for an anonymous struct.
func (c *components) ofType(t reflect.Type, use usage, place string) object {
	if s := c.ofCustomType(t, use); s != nil {
		return s
	}

	switch t.Kind() {
	case reflect.Pointer:
		return c.ofType(t.Elem(), use, place)
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Uint, reflect.Uint8, reflect.Uint16:
		return object{"type": "integer"}
	case reflect.Int64, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "format": "int64"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return object{"type": "array", "items": c.ofType(t.Elem(), use, place)}
	case reflect.Map:
		if t.Elem().Kind() == reflect.Interface {
			return object{"type": "object"}
		}
		return object{"type": "object", "additionalProperties": c.ofType(t.Elem(), use, place)}
	case reflect.Struct:
		return c.ofStruct(t, use, place)
	}
	return object{}
}

// ofCustomType returns the schema of a type whose JSON form cannot be derived from its fields, or nil for other types.
func (c *components) ofCustomType(t reflect.Type, use usage) object {
	text := object{"type": "string"}
	switch t {
	case reflect.TypeFor[core.Timestamp]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[core.CompatVersion]():
		return text
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	case reflect.TypeFor[core.ExternalOption]():
		return object{"type": "object"}
	case reflect.TypeFor[core.Constraint]():
		return object{"type": "array", "items": text, "minItems": 2, "maxItems": 3}
	case reflect.TypeFor[core.EnvValue]():
		return object{"anyOf": []object{text, schemaOf[secretReference]()(c, use)}}
	case reflect.TypeFor[core.Limit]():
		return object{"anyOf": []object{{"type": "number"}, {"type": "string", "const": "unlimited"}}}
	case reflect.TypeFor[core.UnreachableStrategy]():
		return object{"anyOf": []object{schemaOf[unreachableTimeouts]()(c, use), {"type": "string", "const": "disabled"}}}
	}

	hasUnknownForm := t.Kind() == reflect.Struct && reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]())
	if hasUnknownForm {
		return object{}
	}
	return nil
}

// ofStruct adds the named schema of a struct and returns a reference to it.
func (c *components) ofStruct(t reflect.Type, use usage, place string) object {
	stem := cmp.Or(schemaNames[t], capitalize(t.Name()), place)
	name := stem
	if use == inRequest {
		name = strings.TrimSuffix(stem, "Request") + "Request"
	}

	if c.owners[name] == t {
		return ref(name)
	}
	if _, isTaken := c.schemas[name]; isTaken {
		c.errs = append(c.errs, fmt.Errorf("the name %s of the schema for %v is taken; choose another name in schemaNames", name, t))
		return ref(name)
	}

	// The name is reserved first, because a struct may contain itself.
	properties := object{}
	s := object{"type": "object", "properties": properties}
	c.owners[name] = t
	c.schemas[name] = s

	required := c.addFields(t, use, stem, properties)
	if use == inResponse && len(required) > 0 {
		s["required"] = required
	}
	return ref(name)
}

// addFields adds the fields of a struct to properties, and returns the names of the fields that are always encoded.
func (c *components) addFields(t reflect.Type, use usage, stem string, properties object) (required []string) {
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
			property = object{"anyOf": []object{property, {"type": "null"}}}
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
