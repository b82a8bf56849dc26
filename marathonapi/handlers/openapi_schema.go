package handlers

import (
	"encoding/json"
	"reflect"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

var (
	timestampSchema = object{"type": "string", "format": "date-time"}
	numberSchema    = object{"type": "number"}
)

// customSchemas holds the schemas of types whose JSON form cannot be derived from their fields.
var customSchemas = map[reflect.Type]object{
	reflect.TypeFor[core.Timestamp]():  timestampSchema,
	reflect.TypeFor[core.Num]():        numberSchema,
	reflect.TypeFor[json.RawMessage](): {},
	reflect.TypeFor[core.Constraint](): {"type": "array", "items": stringSchema, "minItems": 2,
		"maxItems": 3},
	reflect.TypeFor[core.EnvValue](): oneOf(stringSchema,
		object{"type": "object", "required": []string{"secret"}, "properties": object{"secret": stringSchema}}),
	reflect.TypeFor[core.CompatVersion]():  stringSchema,
	reflect.TypeFor[core.Limit]():          oneOf(numberSchema, object{"const": "unlimited"}),
	reflect.TypeFor[core.ExternalOption](): {"type": "object"},
	reflect.TypeFor[core.UnreachableStrategy](): oneOf(object{"const": "disabled"},
		object{"type": "object", "properties": object{"inactiveAfterSeconds": object{"type": "integer"},
			"expungeAfterSeconds": object{"type": "integer"}}}),
}

// namedSchemas lists the types that have a named schema in components/schemas.
var namedSchemas = map[string]reflect.Type{
	"AppInfo":             reflect.TypeFor[appInfoShape](),
	"Pod":                 reflect.TypeFor[core.Pod](),
	"Task":                reflect.TypeFor[types.Task](),
	"Group":               reflect.TypeFor[groupShape](),
	"Deployment":          reflect.TypeFor[types.Deployment](),
	"DeploymentResult":    reflect.TypeFor[deploymentResult](),
	"SeparateDeployments": reflect.TypeFor[types.SeparateDeployments](),
	"PodStatus":           reflect.TypeFor[types.PodStatus](),
	"QueueItem":           reflect.TypeFor[queueItem](),
	"Info":                reflect.TypeFor[types.Info](),
	"Error":               reflect.TypeFor[errorBody](),
	"DryRun":              reflect.TypeFor[preview](),
	"DeploymentID":        reflect.TypeFor[types.DeploymentRef](),
	"Agent":               reflect.TypeFor[types.Agent](),
	"AgentList":           reflect.TypeFor[types.AgentList](),
	"DrainResult":         reflect.TypeFor[types.DrainResult](),
	"Directory":           reflect.TypeFor[types.Directory](),
	"Compatibility":       reflect.TypeFor[types.Compatibility](),
	"CapacityReport":      reflect.TypeFor[types.CapacityReport](),
	"RestoreResult":       reflect.TypeFor[types.RestoreResult](),
	"Token":               reflect.TypeFor[types.Token](),
	"SecretKeys":          reflect.TypeFor[types.SecretKeys](),
	"StoredSecret":        reflect.TypeFor[types.Secret](),
	"TokenRequest":        reflect.TypeFor[types.TokenRequest](),
	"CurrentUser":         reflect.TypeFor[types.CurrentUser](),
	"Explanation":         reflect.TypeFor[explainResponse](),
	"ServiceList":         reflect.TypeFor[serviceList](),
	"UnknownTask":         reflect.TypeFor[core.UnknownTask](),
	"Volume":              reflect.TypeFor[volumeInfo](),
	"SafeMode":            reflect.TypeFor[safeMode](),
	"VolumeSwitch":        reflect.TypeFor[types.VolumeSwitch](),
}

// schemas returns the components/schemas section of the OpenAPI document.
func schemas() object {
	out := object{}
	for name, t := range namedSchemas {
		out[name] = structSchema(t, true)
	}
	addRequestSchemas(out)
	return out
}

// schemaOf returns the JSON schema of a type. If isResponse is set, the schema requires every field that is always
// encoded, and forbids unknown fields. Otherwise, the schema describes a request, which may omit fields and contain
// unknown fields.
func schemaOf(t reflect.Type, isResponse bool) object {
	if s, ok := customSchemas[t]; ok {
		return s
	}

	switch t.Kind() {
	case reflect.Pointer:
		return schemaOf(t.Elem(), isResponse)
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return stringSchema
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint8,
		reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer"}
	case reflect.Float32, reflect.Float64:
		return numberSchema
	case reflect.Slice, reflect.Array:
		return arrayOf(schemaOf(t.Elem(), isResponse))
	case reflect.Map:
		if t.Elem().Kind() == reflect.Interface {
			return object{"type": "object"}
		}
		return object{"type": "object", "additionalProperties": schemaOf(t.Elem(), isResponse)}
	case reflect.Struct:
		if t.Implements(reflect.TypeFor[json.Marshaler]()) ||
			reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) {
			return object{} // custom encoding, so any value is allowed
		}
		return structSchema(t, isResponse)
	}
	return object{}
}

func structSchema(t reflect.Type, isResponse bool) object {
	props := object{}
	required := addFields(t, props, isResponse)
	s := object{"type": "object", "properties": props}
	if isResponse {
		s["additionalProperties"] = false
		if len(required) > 0 {
			s["required"] = required
		}
	}
	return s
}

// addFields adds the fields of a struct to props and returns the names of the fields that are always encoded.
func addFields(t reflect.Type, props object, isResponse bool) (required []string) {
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous {
			required = append(required, addFields(f.Type, props, isResponse)...)
			continue
		}

		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || name == "" || !f.IsExported() {
			continue
		}

		schema := schemaOf(f.Type, isResponse)
		if f.Type.Kind() == reflect.Pointer && options == "" {
			schema = object{"oneOf": []object{schema, {"type": "null"}}}
		}
		if !isResponse { // in a request, null is equivalent to an omitted field
			schema = object{"anyOf": []object{schema, {"type": "null"}}}
		}
		props[name] = schema

		// As in Marathon, responses omit a pod's placement if it is empty, so that field is not required.
		if options == "" && f.Type != reflect.TypeFor[core.PodPlacement]() {
			required = append(required, name)
		}
	}
	return required
}
