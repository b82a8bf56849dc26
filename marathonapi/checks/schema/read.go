package schema

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/yamlfile"
)

// Source is one definition in a file.
type Source struct {
	JSON     string // an object without repeated fields
	Kind     Kind
	Location *Location
}

// ReadDefinitions returns the definitions in the bytes of a JSON or YAML file. The file holds a sequence of documents, each of which
// is an object or a list of objects. An empty list is valid, but a file without any document is an error.
func ReadDefinitions(data []byte) ([]Source, error) { return ReadFile("", data) }

// ReadFile is like ReadDefinitions for a file whose name may say that it is YAML.
func ReadFile(name string, data []byte) (all []Source, err error) {
	documents, err := yamlfile.ParseFile(name, data)
	if err != nil {
		return nil, err
	}
	if len(documents) == 0 {
		return nil, ErrNoDefinitions
	}

	for _, document := range documents {
		objects := []*yamlfile.Value{document}
		if document.Kind == yamlfile.List {
			objects = document.Items
		}

		for _, object := range objects {
			if object.Kind != yamlfile.Object {
				return nil, fmt.Errorf("line %d: a definition must be a JSON or YAML object", object.Line)
			}
			kind := kindOfValue(object)
			text, err := toJSON(object, Of(kind))
			if err != nil {
				return nil, err
			}
			all = append(all, Source{JSON: text, Kind: kind, Location: locate(object, object.Line)})
		}
	}
	return all, nil
}

// ErrNoDefinitions means that a file is empty.
var ErrNoDefinitions = errors.New("no definitions found")

// kindOfValue applies KindOf, which needs only the types of the top-level fields.
func kindOfValue(object *yamlfile.Value) Kind {
	fields := map[string]any{}
	for _, f := range object.Fields {
		switch f.Value.Kind {
		case yamlfile.Object:
			fields[f.Name] = map[string]any{}
		case yamlfile.List:
			fields[f.Name] = []any{}
		case yamlfile.Plain, yamlfile.String:
			fields[f.Name] = f.Value.Text
		}
	}
	return KindOf(fields)
}

// toJSON converts a value for a field, which is nil if it is unknown.
func toJSON(v *yamlfile.Value, f *Field) (string, error) {
	var out bytes.Buffer
	err := writeJSON(&out, v, f)
	return out.String(), err
}

func writeJSON(out *bytes.Buffer, v *yamlfile.Value, f *Field) error {
	if f != nil && f.Ref != "" {
		f = Of(f.Ref)
	}

	switch v.Kind {
	case yamlfile.Null:
		if f != nil && f.allowsAnything() && v.Text != "" && v.Text != "null" {
			return ambiguous(v, "a string or no value; put it in quotes, or write null")
		}
		out.WriteString("null")
	case yamlfile.String:
		if v.Quoted == "" {
			out.WriteString(quote(v.Text))
		}
		out.WriteString(v.Quoted)
	case yamlfile.Plain:
		text, err := convertPlain(v, f)
		out.WriteString(text)
		return err
	case yamlfile.List:
		return writeList(out, v, f)
	case yamlfile.Object:
		return writeObject(out, v, f)
	}
	return nil
}

func writeList(out *bytes.Buffer, list *yamlfile.Value, f *Field) error {
	if f != nil && !f.allowsAnything() {
		f = f.Items
	}

	out.WriteByte('[')
	for n, item := range list.Items {
		if n > 0 {
			out.WriteByte(',')
		}
		if err := writeJSON(out, item, f); err != nil {
			return err
		}
	}
	return out.WriteByte(']')
}

func writeObject(out *bytes.Buffer, object *yamlfile.Value, f *Field) error {
	out.WriteByte('{')
	for n, member := range object.Fields {
		if n > 0 {
			out.WriteByte(',')
		}
		out.WriteString(quote(member.Name))
		out.WriteByte(':')

		inner := f
		if f != nil && !f.allowsAnything() {
			inner = cmp.Or(f.Field(member.Name), f.Values)
		}
		if err := writeJSON(out, member.Value, inner); err != nil {
			return err
		}
	}
	return out.WriteByte('}')
}

// allowsAnything reports whether the type of a value is the user's choice, as for the parameters of a workflow.
func (f *Field) allowsAnything() bool { return len(f.Types) == 0 && len(f.Fields) == 0 }

// convertPlain returns the JSON of a scalar without quotes. JSON's own numbers and Booleans keep their type and their spelling, so a file
// means the same in both formats. Every other scalar is a string, unless its field needs a number or a Boolean.
func convertPlain(v *yamlfile.Value, f *Field) (string, error) {
	if v.IsJSONLiteral() {
		return v.Text, nil
	}
	if f != nil && len(f.Types) == 1 && f.allows(typeString) {
		return quote(v.Text), nil
	}

	boolean, isBoolean := v.Bool()
	number := v.Number()
	switch {
	case f == nil:
		// Only True and False are Booleans in every version of YAML.
		if strings.EqualFold(v.Text, fmt.Sprint(boolean)) && isBoolean {
			return fmt.Sprint(boolean), nil
		}
	case f.allowsAnything() && isBoolean:
		return "", ambiguous(v, "a string or a Boolean; put it in quotes, or write "+fmt.Sprint(boolean))
	case f.allowsAnything() && number != nil:
		return "", ambiguous(v, "a string or a number; put it in quotes, or write the number as in JSON")
	case f.allows(typeBoolean) && isBoolean:
		return fmt.Sprint(boolean), nil
	case !f.allows(typeNumber) && !f.allows(typeInteger):
	case v.IsOctal():
		return "", ambiguous(v, "octal or decimal; remove the leading zero")
	case number != nil:
		if encoded, err := core.EncodeJSON(number); err == nil { // JSON has no infinity.
			return string(encoded), nil
		}
	}
	return quote(v.Text), nil
}

// ambiguous returns the error for a scalar with several meanings. A value from a flag has no line.
func ambiguous(v *yamlfile.Value, meanings string) error {
	if v.Line == 0 {
		return fmt.Errorf("%s could be %s", v.Text, meanings)
	}
	return fmt.Errorf("line %d: %s could be %s", v.Line, v.Text, meanings)
}

// ParseNumber returns the JSON of a number that may be spelled as in YAML, such as .5. It reports false for any other text.
func ParseNumber(text string) (string, bool) {
	converted, err := convertPlain(&yamlfile.Value{Kind: yamlfile.Plain, Text: text}, &Field{Types: []string{typeNumber}})
	return converted, err == nil && strings.IndexAny(converted, "-0123456789") == 0
}

func quote(text string) string {
	quoted, _ := core.EncodeJSON(text) // A string can always be encoded.
	return string(quoted)
}
