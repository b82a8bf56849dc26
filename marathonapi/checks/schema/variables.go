package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/yamlfile"
	"stadion/marathonapi/definitions"
)

// Variables holds the values of ${var.NAME} by name.
type Variables map[string]Variable

// Variable is the value of one variable.
type Variable struct {
	Text string // replaces a reference within a string; JSON for a list or an object

	structure *yamlfile.Value // a list or an object, whose scalars get their types from the field that it fills
}

const referencePrefix = "${var."

// referencePattern matches an escaped prefix, or a reference that may lack its closing brace.
var referencePattern = regexp.MustCompile(`\$\$\{var\.|\$\{var\.[\w-]*\}?`)

// ParseVariables parses the bytes of a YAML or JSON file with objects of names and values. A scalar keeps its spelling, so the tag 1.10
// does not become 1.1. A name without a value and a repeated name are errors.
func ParseVariables(file string, data []byte) (Variables, error) {
	documents, err := yamlfile.ParseFile(file, data)
	if err != nil {
		return nil, err
	}

	variables := Variables{}
	for _, document := range documents {
		if document.Kind != yamlfile.Object {
			return nil, fmt.Errorf("line %d: expected lines of the form NAME: VALUE", document.Line)
		}

		for _, f := range document.Fields {
			if _, isDefined := variables[f.Name]; isDefined || f.IsRepeated {
				return nil, fmt.Errorf("line %d: the variable %s is defined twice", f.Line, f.Name)
			}
			variables[f.Name], err = newVariable(f.Value)
			if err != nil {
				return nil, fmt.Errorf("line %d: the variable %s %w", f.Line, f.Name, err)
			}
		}
	}
	return variables, nil
}

func newVariable(v *yamlfile.Value) (Variable, error) {
	if v.Kind == yamlfile.Null {
		return Variable{}, errors.New(`has no value; write "" for an empty string`)
	}

	text, _ := toJSON(v, nil) // Only a known field can reject a value.
	if _, err := definitions.FindInvalidUnicode([]byte(text)); err != nil {
		return Variable{}, fmt.Errorf("has an %w", err)
	}
	if v.Kind != yamlfile.List && v.Kind != yamlfile.Object {
		return Variable{Text: v.Text}, nil
	}

	// With sorted keys, rearranging the file does not restart the apps that receive the text.
	var decoded any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&decoded); err != nil {
		return Variable{}, fmt.Errorf("cannot be converted to JSON: %w", err)
	}
	sorted, err := core.EncodeJSON(decoded)
	return Variable{Text: string(sorted), structure: v}, err
}

// EscapeReferences returns the JSON from which Variables.Substitute restores the given definition.
func EscapeReferences(definition []byte) json.RawMessage {
	return json.RawMessage(strings.ReplaceAll(string(definition), referencePrefix, "$"+referencePrefix))
}

// ReferencedNames returns the names of the variables that a definition refers to.
func ReferencedNames(definition string) (names []string) {
	for _, match := range referencePattern.FindAllString(definition, -1) {
		if name, isReference := strings.CutPrefix(match, referencePrefix); isReference {
			names = append(names, strings.TrimSuffix(name, "}"))
		}
	}
	return names
}

// maxExpandedBytes limits the text that variables add to definitions. A small file could otherwise fill the memory.
const maxExpandedBytes = 64 << 20

// CheckSize returns an error if the values for a result of ReferencedNames are too large together. Call it before Substitute.
func (v Variables) CheckSize(referenced []string) error {
	total := 0
	for _, name := range referenced {
		if total += len(v[name].Text); total > maxExpandedBytes {
			return fmt.Errorf("the references to variables such as %s expand to too much text; the limit is %d MiB",
				name, maxExpandedBytes>>20)
		}
	}
	return nil
}

// Substitute replaces each ${var.NAME} in the strings and keys of a definition, which must be valid JSON. It does not
// search the values for further references, and it turns $${var.NAME} into ${var.NAME}. A reference that fills a field takes
// the field's type. The error lists all undefined and malformed references.
func (v Variables) Substitute(kind Kind, definition string) (string, error) {
	s := &substitution{variables: v}
	result := s.replaceInValue(gjson.Parse(definition), Of(kind))
	if len(s.problems) > 0 {
		slices.Sort(s.problems)
		return "", errors.New(strings.Join(slices.Compact(s.problems), "; "))
	}
	return result, nil
}

// WrongType describes a part of a variable's value that does not have the type of the field that receives it.
type WrongType struct {
	Variable string
	Message  string // such as "env.WORKERS must be a string, not a number; put it in quotes"
}

// FindWrongTypes checks the variables that fill whole fields of a definition.
func (v Variables) FindWrongTypes(kind Kind, definition string) (found []WrongType) {
	s := &substitution{variables: v}
	s.replaceInValue(gjson.Parse(definition), Of(kind))

	for _, use := range s.filled {
		var value any
		decoder := json.NewDecoder(strings.NewReader(use.value))
		decoder.UseNumber()
		if decoder.Decode(&value) != nil {
			continue
		}

		m := &Mistakes{kind: kind}
		m.checkValue(value, use.field, []step{{name: use.variable}}, nil)
		for _, d := range m.wrongTypes {
			path := strings.ReplaceAll(strings.TrimPrefix(d.Path, "/"), "/", ".")
			found = append(found, WrongType{Variable: use.variable, Message: path + " " + d.Errors[0]})
		}
	}
	return found
}

type substitution struct {
	variables Variables
	problems  []string
	filled    []filledField
}

// filledField is a field that receives the value of a variable as JSON.
type filledField struct {
	variable string
	value    string
	field    *Field
}

// replaceInValue returns the JSON of a value after the substitution. The field is nil if it is unknown.
func (s *substitution) replaceInValue(value gjson.Result, f *Field) string {
	if !strings.Contains(value.Raw, referencePrefix) {
		return value.Raw
	}

	f = cmp.Or(f, &Field{})
	if f.Ref != "" {
		f = Of(f.Ref)
	}

	var parts []string
	switch {
	case value.IsObject():
		for key, inner := range value.ForEach {
			parts = append(parts, s.replaceInValue(key, nil)+":"+s.replaceInValue(inner, cmp.Or(f.Field(key.Str), f.Values)))
		}
		return "{" + strings.Join(parts, ",") + "}"
	case value.IsArray():
		for _, item := range value.Array() {
			parts = append(parts, s.replaceInValue(item, f.Items))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}

	replaced := referencePattern.ReplaceAllStringFunc(value.Str, s.resolve)
	isFreeText := f.allows(typeString) && f.Enum == nil
	needsString := len(f.Types) == 0 || isFreeText
	if needsString {
		return quote(replaced)
	}

	var variable string // set if the reference fills the whole field
	if names := ReferencedNames(value.Str); len(names) == 1 && s.variables[names[0]].Text == replaced {
		variable = names[0]
		replaced = s.convert(variable, f)
	}
	if !json.Valid([]byte(replaced)) {
		return quote(replaced)
	}

	if variable != "" {
		s.filled = append(s.filled, filledField{variable: variable, value: replaced, field: f})
	}
	return replaced
}

// convert returns the value of a variable for the field that it fills, as if the value had been written there.
func (s *substitution) convert(name string, f *Field) string {
	variable := s.variables[name]
	value := variable.structure
	if value == nil {
		if json.Valid([]byte(variable.Text)) {
			return variable.Text
		}
		value = &yamlfile.Value{Kind: yamlfile.Plain, Text: variable.Text}
	}

	converted, err := toJSON(value, f)
	if err != nil {
		s.problems = append(s.problems, "in the variable "+name+", "+err.Error())
	}
	return converted
}

// resolve returns the replacement for a match of referencePattern.
func (s *substitution) resolve(match string) string {
	if match == "$"+referencePrefix {
		return referencePrefix
	}

	name, isClosed := strings.CutSuffix(strings.TrimPrefix(match, referencePrefix), "}")
	value, isDefined := s.variables[name]
	if !isClosed || name == "" {
		s.problems = append(s.problems, "the reference that starts with "+match+" must have the form ${var.NAME}")
	} else if !isDefined {
		s.problems = append(s.problems, "the variable "+name+" is not defined")
	}
	return value.Text
}
