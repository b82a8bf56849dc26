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
//	json      name in the body; with omitempty, an empty value is stored as absent because responses omit it
//	default   value to use if the body omits the field
//	enum      allowed values, compared without regard to case
//	need      the field is required; null is reported as a value of the wrong type
//	set       the list is a set, so duplicates are removed
//	validate  limits, in the syntax of the validator package (see bounds.go)
//
// Types with a custom JSON form have their own entry in readers.

// fieldReader reads one field of a struct from the JSON object for that struct.
type fieldReader struct {
	name  string
	index int
	def   reflect.Value // default value
	read  func(o object, into reflect.Value)
}

// shapes holds the field readers for every struct type in a definition. It is filled during initialization.
var shapes = map[reflect.Type][]fieldReader{}

// readers holds the decoders for types with a custom JSON form. Each takes the enclosing object and the name of the
// field.
var readers map[reflect.Type]func(o object, name string) any

// finishers holds the functions that run after a struct has been read, for logic that depends on several fields.
var finishers map[reflect.Type]func(o object, v any)

func init() {
	readers = map[reflect.Type]func(object, string) any{
		reflect.TypeFor[map[string]core.EnvValue](): func(o object, name string) any { return readVariables(o, name) },
		reflect.TypeFor[map[string]core.Secret]():   func(o object, _ string) any { return omitEmpty(readSecrets(o)) },
		reflect.TypeFor[*core.Limit]():              func(o object, name string) any { return readLimit(o, name) },
		reflect.TypeFor[core.UnreachableStrategy](): func(o object, _ string) any { return readUnreachable(o) },
		reflect.TypeFor[core.ShellOrArgv]():         func(o object, name string) any { return readCommand(o, name) },
		reflect.TypeFor[*core.Seccomp]():            func(o object, name string) any { return readSeccomp(o, name) },
		reflect.TypeFor[core.PodScaling]():          func(o object, _ string) any { return readScaling(o) },
		reflect.TypeFor[[]core.AppVolume]():         func(o object, name string) any { return readVolumes(o, name) },
		reflect.TypeFor[[]core.PodVolume](): func(o object, name string) any {
			return nonEmpty(objects(o, name, readPodVolume))
		},
		reflect.TypeFor[[]core.PodConstraint](): func(o object, name string) any {
			return nonEmpty(distinct(objects(o, name, readPodConstraint)))
		},
	}
	finishers = map[reflect.Type]func(object, any){
		reflect.TypeFor[core.HealthCheck]():  func(_ object, v any) { finishHealthCheck(v.(*core.HealthCheck)) },
		reflect.TypeFor[core.PodContainer](): func(o object, _ any) { checkContainerSchema(o) },
		reflect.TypeFor[core.CheckHTTP]():    func(o object, _ any) { checkLength(o, "path") },
	}
	addShape(reflect.TypeFor[core.Pod]())
	addShape(reflect.TypeFor[discoveryPort]())
	addShape(reflect.TypeFor[podCheck]())
	addAppFields()
}

// terseTypes are the types whose missing fields Marathon reports as "error.path.missing".
var terseTypes = map[reflect.Type]bool{
	reflect.TypeFor[core.IPCInfo](): true, reflect.TypeFor[core.CheckExec](): true,
	reflect.TypeFor[core.PodExec](): true, reflect.TypeFor[core.CommandValue](): true,
	reflect.TypeFor[core.Credential](): true,
}

// assigned lists the field types that are never copied from a body. IDs are resolved separately, and the server assigns
// versions.
var assigned = map[reflect.Type]bool{reflect.TypeFor[core.PathID](): true, reflect.TypeFor[core.Timestamp](): true,
	reflect.TypeFor[*core.VersionInfo](): true}

// nameOf returns the JSON name of a field, or "" if it has none.
func nameOf(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "-" {
		return ""
	}
	return name
}

// addShape builds the field readers for a struct type and for all types that it contains.
func addShape(t reflect.Type) {
	if _, known := shapes[t]; known {
		return
	}
	shapes[t] = nil // prevents infinite recursion
	var out []fieldReader
	for i := range t.NumField() {
		f := t.Field(i)
		if name := nameOf(f); name != "" && !assigned[f.Type] {
			out = append(out, fieldReader{name: name, index: i, def: defaultOf(f), read: readerOf(f, name, true)})
		}
	}
	shapes[t] = out
}

// fill reads a struct from o. If o is the zero object, the struct gets its default values.
func fill(o object, into reflect.Value) {
	t := into.Type()
	o.terse = terseTypes[t]
	for _, f := range shapes[t] {
		field := into.Field(f.index)
		if o.m == nil {
			field.Set(f.def)
			continue
		}
		f.read(o, field)
	}
	if finish := finishers[t]; finish != nil && o.m != nil {
		finish(o, into.Addr().Interface())
	}
}

// readStruct is like fill for a type that is known at compile time.
func readStruct[T any](o object) (v T) {
	fill(o, reflect.ValueOf(&v).Elem())
	return v
}

// defaultOf returns the value of a field that the body omits.
func defaultOf(f reflect.StructField) reflect.Value {
	v := reflect.New(f.Type).Elem()
	text, given := f.Tag.Lookup("default")
	switch t := f.Type; {
	case t.Kind() == reflect.Struct && readers[t] == nil && !isLeaf(t):
		addShape(t)
		fill(object{}, v)
	case !given || t.Kind() == reflect.Pointer:
	case t.Kind() == reflect.String:
		v.SetString(text)
	case t.Kind() == reflect.Bool:
		v.SetBool(text == "true")
	case t.Kind() == reflect.Slice:
		v.Set(reflect.ValueOf([]int{mustInt(text)}))
	case v.CanFloat():
		n, err := strconv.ParseFloat(text, 64)
		if err != nil {
			panic(err) // invalid default tag
		}
		v.SetFloat(n)
	default:
		v.SetInt(int64(mustInt(text)))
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

// isLeaf reports whether a struct has no fields with a json tag. Such a struct has a custom JSON form and is treated as
// a single value.
func isLeaf(t reflect.Type) bool {
	for i := range t.NumField() {
		if t.Field(i).Tag.Get("json") != "" {
			return false
		}
	}
	return true
}

// readerOf returns the function that reads a field, based on its type and tags. If drops is set, empty values of
// omitempty fields are stored as absent.
func readerOf(f reflect.StructField, name string, drops bool) func(object, reflect.Value) {
	value, needed := valueReader(f, name, drops), f.Tag.Get("need")
	if needed == "" {
		return value
	}
	wrongType := wrongTypeKey(f)
	return func(o object, into reflect.Value) {
		if o.require(name, wrongType) {
			value(o, into)
		}
	}
}

// wrongTypeKey returns the violation for a value that does not have the type of a required field.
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

func valueReader(f reflect.StructField, name string, drops bool) func(object, reflect.Value) {
	if read := readers[f.Type]; read != nil {
		return func(o object, into reflect.Value) { into.Set(reflect.ValueOf(read(o, name))) }
	}
	def := defaultOf(f)
	var words []string
	if list := f.Tag.Get("enum"); list != "" {
		words = strings.Split(list, "|")
	}
	_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	// An empty list that is not allowed is kept, so that validation reports it.
	drops = drops && options == "omitempty" && !strings.Contains(f.Tag.Get("validate"), "omitnil,min")
	switch t := f.Type; t {
	case reflect.TypeFor[*string]():
		return func(o object, into reflect.Value) {
			if words == nil {
				into.Set(reflect.ValueOf(o.optText(name)))
			} else {
				into.Set(reflect.ValueOf(new(o.enum(name, f.Tag.Get("default"), words))))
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
			list := o.texts(name)
			if set {
				list = unique(list)
			}
			if drops {
				list = nonEmpty(list)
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
			m := o.textMap(name)
			if drops {
				m = omitEmpty(m)
			} else {
				m = orEmpty(m)
			}
			into.Set(reflect.ValueOf(m))
		}
	}
	switch t := f.Type; t.Kind() {
	case reflect.String:
		if words == nil {
			return func(o object, into reflect.Value) { into.SetString(o.text(name, def.String())) }
		}
		return func(o object, into reflect.Value) { into.SetString(o.enum(name, def.String(), words)) }
	case reflect.Int:
		return func(o object, into reflect.Value) { into.SetInt(int64(o.integer(name, int(def.Int())))) }
	case reflect.Bool:
		return func(o object, into reflect.Value) { into.SetBool(o.boolean(name, def.Bool())) }
	case reflect.Struct:
		return func(o object, into reflect.Value) {
			c, _ := o.child(name)
			fill(c, into)
		}
	case reflect.Pointer:
		addShape(t.Elem())
		return func(o object, into reflect.Value) {
			if c, ok := o.child(name); ok {
				into.Set(reflect.New(t.Elem()))
				fill(c, into.Elem())
			}
		}
	case reflect.Slice:
		addShape(t.Elem())
		return func(o object, into reflect.Value) {
			if !o.has(name) && options != "" {
				into.SetZero()
				return
			}
			list, at := o.list(name), o.path.field(name)
			out := reflect.MakeSlice(t, 0, len(list))
			for i, v := range list {
				if e, ok := o.r.object(v, at.at(i)); ok {
					out = reflect.Append(out, reflect.Zero(t.Elem()))
					fill(e, out.Index(out.Len()-1))
				}
			}
			if drops && out.Len() == 0 {
				out = reflect.Zero(t)
			}
			into.Set(out)
		}
	}
	panic(fmt.Sprintf("definitions: no reader for %s %s", name, f.Type))
}
