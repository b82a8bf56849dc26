package definitions

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"stadion/core"
)

// The fields of definitions are declared once, in the structs of package core. This file decodes them according to
// their tags:
//
//	json      name of the field in the body; with omitempty, an empty value is stored as if the field were absent
//	default   value to use if the body omits the field
//	enum      allowed values, compared without regard to case
//	need      the field is required (written need:"value"); null is reported as a value of the wrong type
//	set       the list is a set, so duplicates are removed
//	validate  limits, in the syntax of the validator package (see bounds.go)
//
// Types with a custom JSON form have their own entry in customReaders.

// fieldReader reads one field of a struct from the JSON object for that struct.
type fieldReader struct {
	name  string
	index int
	def   reflect.Value // default value
	read  func(o object, into reflect.Value)
}

// structReaders holds the field readers for every struct type in a definition. It is filled during initialization.
var structReaders = map[reflect.Type][]fieldReader{}

// customReaders holds the decoders for types with a custom JSON form. Each takes the enclosing object and the name of
// the field.
var customReaders map[reflect.Type]func(o object, name string) any

// postReadHooks holds the functions that run after a struct has been read, for logic that depends on several fields.
var postReadHooks map[reflect.Type]func(o object, v any)

func init() {
	customReaders = map[reflect.Type]func(object, string) any{
		reflect.TypeFor[map[string]core.EnvValue](): func(o object, name string) any { return readVariables(o, name) },
		reflect.TypeFor[map[string]core.Secret]():   func(o object, _ string) any { return nilIfEmptyMap(readSecrets(o)) },
		reflect.TypeFor[*core.Limit]():              func(o object, name string) any { return readLimit(o, name) },
		reflect.TypeFor[core.UnreachableStrategy](): func(o object, _ string) any { return readUnreachable(o) },
		reflect.TypeFor[core.ShellOrArgv]():         func(o object, name string) any { return readCommand(o, name) },
		reflect.TypeFor[*core.Seccomp]():            func(o object, name string) any { return readSeccomp(o, name) },
		reflect.TypeFor[core.PodScaling]():          func(o object, _ string) any { return readScaling(o) },
		reflect.TypeFor[[]core.AppVolume]():         func(o object, name string) any { return readVolumes(o, name) },
		reflect.TypeFor[[]core.PodVolume](): func(o object, name string) any {
			return nilIfEmpty(readObjects(o, name, readPodVolume))
		},
		reflect.TypeFor[[]core.PodConstraint](): func(o object, name string) any {
			return nilIfEmpty(uniqueByJSON(readObjects(o, name, readPodConstraint)))
		},
	}

	postReadHooks = map[reflect.Type]func(object, any){
		reflect.TypeFor[core.HealthCheck]():  func(_ object, v any) { finishHealthCheck(v.(*core.HealthCheck)) },
		reflect.TypeFor[core.PodContainer](): func(o object, _ any) { checkContainerSchema(o) },
		reflect.TypeFor[core.CheckHTTP]():    func(o object, _ any) { checkLength(o, "path") },
	}

	registerStruct(reflect.TypeFor[core.Pod]())
	registerStruct(reflect.TypeFor[discoveryPort]())
	registerStruct(reflect.TypeFor[podCheck]())
	initAppFields()
}

// shortErrorTypes are the types whose missing fields Marathon reports as "error.path.missing".
var shortErrorTypes = map[reflect.Type]bool{
	reflect.TypeFor[core.IPCInfo]():      true,
	reflect.TypeFor[core.CheckExec]():    true,
	reflect.TypeFor[core.PodExec]():      true,
	reflect.TypeFor[core.CommandValue](): true,
	reflect.TypeFor[core.Credential]():   true,
}

// serverAssignedTypes lists the field types that are never copied from a body. IDs are resolved separately, and the
// server assigns versions.
var serverAssignedTypes = map[reflect.Type]bool{
	reflect.TypeFor[core.PathID]():       true,
	reflect.TypeFor[core.Timestamp]():    true,
	reflect.TypeFor[*core.VersionInfo](): true,
}

// jsonName returns the JSON name of a field, or "" if it has none.
func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "-" {
		return ""
	}
	return name
}

// registerStruct builds the field readers for a struct type and for all types that it contains.
func registerStruct(t reflect.Type) {
	if _, known := structReaders[t]; known {
		return
	}
	structReaders[t] = nil // prevents infinite recursion

	var out []fieldReader
	for i := range t.NumField() {
		f := t.Field(i)
		if name := jsonName(f); name != "" && !serverAssignedTypes[f.Type] {
			out = append(out, fieldReader{name: name, index: i, def: defaultValue(f), read: newFieldReader(f, name, true)})
		}
	}
	structReaders[t] = out
}

// decodeStruct reads a struct from o. If o is the zero object, the struct gets its default values.
func decodeStruct(o object, into reflect.Value) {
	t := into.Type()
	o.shortErrors = shortErrorTypes[t]
	for _, f := range structReaders[t] {
		field := into.Field(f.index)
		if o.values == nil {
			field.Set(f.def)
			continue
		}
		f.read(o, field)
	}

	if finish := postReadHooks[t]; finish != nil && o.values != nil {
		finish(o, into.Addr().Interface())
	}
}

// readStruct is like decodeStruct for a type that is known at compile time.
func readStruct[T any](o object) (v T) {
	decodeStruct(o, reflect.ValueOf(&v).Elem())
	return v
}

// defaultValue returns the value of a field that the body omits.
func defaultValue(f reflect.StructField) reflect.Value {
	v := reflect.New(f.Type).Elem()
	t := f.Type
	if t.Kind() == reflect.Struct && customReaders[t] == nil && !hasCustomJSON(t) {
		registerStruct(t)
		decodeStruct(object{}, v)
		return v
	}

	tag, hasDefault := f.Tag.Lookup("default")
	if !hasDefault || t.Kind() == reflect.Pointer {
		return v
	}

	switch {
	case t.Kind() == reflect.String:
		v.SetString(tag)
	case t.Kind() == reflect.Bool:
		v.SetBool(tag == "true")
	case t.Kind() == reflect.Slice:
		v.Set(reflect.ValueOf([]int{mustInt(tag)}))
	case v.CanFloat():
		n, err := strconv.ParseFloat(tag, 64)
		if err != nil {
			panic(err) // invalid default tag
		}
		v.SetFloat(n)
	default:
		v.SetInt(int64(mustInt(tag)))
	}
	return v
}

func mustInt(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err) // invalid default tag
	}
	return n
}

// hasCustomJSON reports whether a struct has no fields with a json tag. Such a struct has a custom JSON form and is
// treated as a single value.
func hasCustomJSON(t reflect.Type) bool {
	for i := range t.NumField() {
		if t.Field(i).Tag.Get("json") != "" {
			return false
		}
	}
	return true
}

// newFieldReader returns the function that reads a field, based on the field's type and tags. If dropEmpty is set and
// the field is tagged omitempty, an empty value is stored as if the field were absent.
func newFieldReader(f reflect.StructField, name string, dropEmpty bool) func(object, reflect.Value) {
	value := newValueReader(f, name, dropEmpty)
	if _, isRequired := f.Tag.Lookup("need"); !isRequired {
		return value
	}

	wrongType := wrongTypeKey(f)
	return func(o object, into reflect.Value) {
		if o.require(name, wrongType) {
			value(o, into)
		}
	}
}

// wrongTypeKey returns the error key that is reported if a required field is null, which counts as the wrong type.
func wrongTypeKey(f reflect.StructField) string {
	switch kind := f.Type.Kind(); {
	case f.Tag.Get("enum") != "":
		return errEnum
	case kind == reflect.String:
		return errString
	case kind == reflect.Slice:
		return errArray
	case kind == reflect.Struct:
		return errObject
	}
	return errNumber
}

func newValueReader(f reflect.StructField, name string, dropEmpty bool) func(object, reflect.Value) {
	if read := customReaders[f.Type]; read != nil {
		return func(o object, into reflect.Value) { into.Set(reflect.ValueOf(read(o, name))) }
	}

	def := defaultValue(f)
	var enumValues []string
	if list := f.Tag.Get("enum"); list != "" {
		enumValues = strings.Split(list, "|")
	}

	_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	// If the field must not be empty, keep an empty list so that validation reports it.
	dropEmpty = dropEmpty && options == "omitempty" && !strings.Contains(f.Tag.Get("validate"), "omitnil,min")

	switch t := f.Type; t {
	case reflect.TypeFor[*string]():
		return func(o object, into reflect.Value) {
			if enumValues == nil {
				into.Set(reflect.ValueOf(o.optString(name)))
			} else {
				into.Set(reflect.ValueOf(new(o.enum(name, f.Tag.Get("default"), enumValues))))
			}
		}
	case reflect.TypeFor[*int]():
		return func(o object, into reflect.Value) { into.Set(reflect.ValueOf(o.optInteger(name))) }
	case reflect.TypeFor[*bool]():
		return func(o object, into reflect.Value) { into.Set(reflect.ValueOf(o.optBoolean(name))) }
	case reflect.TypeFor[*core.Num]():
		return func(o object, into reflect.Value) {
			if o.has(name) {
				into.Set(reflect.ValueOf(new(o.number(name, 0))))
			}
		}
	case reflect.TypeFor[core.Num]():
		return func(o object, into reflect.Value) { into.SetFloat(float64(o.number(name, core.Num(def.Float())))) }
	case reflect.TypeFor[[]string]():
		set := f.Tag.Get("set") != ""
		return func(o object, into reflect.Value) {
			list := o.stringList(name)
			if set {
				list = unique(list)
			}
			if dropEmpty {
				list = nilIfEmpty(list)
			}
			into.Set(reflect.ValueOf(list))
		}
	case reflect.TypeFor[[]int]():
		return func(o object, into reflect.Value) {
			if list := o.integers(name); list != nil {
				into.Set(reflect.ValueOf(unique(list)))
			} else {
				into.Set(def)
			}
		}
	case reflect.TypeFor[map[string]string]():
		return func(o object, into reflect.Value) {
			m := o.stringMap(name)
			if dropEmpty {
				m = nilIfEmptyMap(m)
			} else {
				m = emptyIfNil(m)
			}
			into.Set(reflect.ValueOf(m))
		}
	}

	switch t := f.Type; t.Kind() {
	case reflect.String:
		if enumValues == nil {
			return func(o object, into reflect.Value) { into.SetString(o.str(name, def.String())) }
		}
		return func(o object, into reflect.Value) { into.SetString(o.enum(name, def.String(), enumValues)) }
	case reflect.Int:
		return func(o object, into reflect.Value) { into.SetInt(int64(o.integer(name, int(def.Int())))) }
	case reflect.Bool:
		return func(o object, into reflect.Value) { into.SetBool(o.boolean(name, def.Bool())) }
	case reflect.Struct:
		return func(o object, into reflect.Value) {
			c, _ := o.child(name)
			decodeStruct(c, into)
		}
	case reflect.Pointer:
		registerStruct(t.Elem())
		return func(o object, into reflect.Value) {
			if c, ok := o.child(name); ok {
				into.Set(reflect.New(t.Elem()))
				decodeStruct(c, into.Elem())
			}
		}
	case reflect.Slice:
		registerStruct(t.Elem())
		return func(o object, into reflect.Value) {
			if !o.has(name) && options != "" {
				into.SetZero()
				return
			}

			list, at := o.list(name), o.path.field(name)
			out := reflect.MakeSlice(t, 0, len(list))
			for i, v := range list {
				if e, ok := o.dec.object(v, at.at(i)); ok {
					out = reflect.Append(out, reflect.Zero(t.Elem()))
					decodeStruct(e, out.Index(out.Len()-1))
				}
			}

			if dropEmpty && out.Len() == 0 {
				out = reflect.Zero(t)
			}
			into.Set(out)
		}
	}
	panic(fmt.Sprintf("definitions: no reader for %s %s", name, f.Type))
}
