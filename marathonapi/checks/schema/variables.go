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
	"go.yaml.in/yaml/v3"

	"stadion/core"
)

// Variables holds the values of ${var.NAME} by name. A list or an object is stored as JSON.
type Variables map[string]string

const referencePrefix = "${var."

// referencePattern matches an escaped prefix, or a reference that may lack its closing brace.
var referencePattern = regexp.MustCompile(`\$\$\{var\.|\$\{var\.[\w-]*\}?`)

// ParseVariables parses a YAML or JSON object of names and values. A scalar keeps its spelling, so the tag 1.10 does not
// become 1.1. A name without a value is an error.
func ParseVariables(data []byte) (Variables, error) {
	var nodes map[string]yaml.Node
	if err := yaml.Unmarshal(data, &nodes); err != nil {
		return nil, fmt.Errorf("expected lines of the form NAME: VALUE: %w", err)
	}

	variables := Variables{}
	for name, node := range nodes {
		if node.Alias != nil {
			node = *node.Alias
		}
		if node.ShortTag() == "!!null" {
			return nil, fmt.Errorf(`the variable %s has no value; write "" for an empty string`, name)
		}

		if node.Kind == yaml.ScalarNode {
			variables[name] = node.Value
			continue
		}

		var value any
		if err := node.Decode(&value); err != nil {
			return nil, fmt.Errorf("convert the variable %s to JSON: %w", name, err)
		}
		encoded, err := core.EncodeJSON(value)
		if err != nil {
			return nil, fmt.Errorf("convert the variable %s to JSON: %w", name, err)
		}
		variables[name] = string(encoded)
	}
	return variables, nil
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
		decoder := json.NewDecoder(strings.NewReader(v[use.variable]))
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
	if !needsString && json.Valid([]byte(replaced)) {
		if names := ReferencedNames(value.Str); len(names) == 1 && s.variables[names[0]] == replaced {
			s.filled = append(s.filled, filledField{variable: names[0], field: f})
		}
		return replaced
	}
	quoted, _ := core.EncodeJSON(replaced) // A string can always be encoded.
	return string(quoted)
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
	return value
}
