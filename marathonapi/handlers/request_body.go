package handlers

import (
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/definitions"
)

func invalidJSON(path, message string) error {
	return &core.Error{
		Kind:    core.Invalid,
		Message: "Invalid JSON",
		Details: []core.Detail{{Path: path, Errors: []string{message}}},
	}
}

// decodeBody decodes a small JSON body that is not a definition. It reports type errors in Marathon's format.
func decodeBody(body []byte, into any) error {
	err := definitions.Parse(body, into)
	var clientErr *core.Error
	if err == nil || errors.As(err, &clientErr) {
		return err
	}

	// Types with their own decoder, such as timestamps, return arbitrary errors. The body is their only input.
	var typeErr *json.UnmarshalTypeError
	if !errors.As(err, &typeErr) {
		return invalidJSON("", err.Error())
	}

	if typeErr.Field == "" {
		return invalidJSON("", wrongTypeKey(reflect.TypeOf(into).Elem()))
	}
	return invalidJSON(errorPath(typeErr.Field), wrongTypeKey(typeErr.Type))
}

// errorPath converts the field of a type error to Marathon's notation, for example "ids.1" to "/ids(1)".
func errorPath(field string) string {
	var path strings.Builder
	for name := range strings.SplitSeq(field, ".") {
		if _, err := strconv.Atoi(name); err == nil {
			path.WriteString("(" + name + ")")
			continue
		}
		path.WriteString("/" + name)
	}
	return path.String()
}

// wrongTypeKey returns Marathon's error key for a JSON value that does not have the type t.
func wrongTypeKey(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "error.expected.jsstring"
	case reflect.Slice:
		return "error.expected.jsarray"
	case reflect.Struct, reflect.Map:
		return "error.expected.jsobject"
	default:
		return "error.expected.jsnumber"
	}
}
