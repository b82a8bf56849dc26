package cli

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions/editable"
)

var listIndexPattern = regexp.MustCompile(`\[(\d+)\]`)

// splitFieldPath splits a path such as healthChecks[0].path or healthChecks.0.path into names and list indexes.
func splitFieldPath(path string) []string {
	return strings.Split(listIndexPattern.ReplaceAllString(path, ".$1"), ".")
}

// fieldAt returns the schema of the value at a path in the definition. The result is empty if the path is unknown.
func fieldAt(d definition, path []string) *schema.Field {
	f := schema.Of(schema.Kind(kindOf(d)))
	for _, name := range path {
		_, indexErr := strconv.Atoi(name)
		switch {
		case f.Items != nil && indexErr == nil:
			f = f.Items
		case f.Field(name) != nil:
			f = f.Field(name)
		case f.Values != nil:
			f = f.Values
		default:
			return &schema.Field{}
		}
	}
	return f
}

// parseFieldValue converts the value in a FIELD=VALUE argument to the field's type. It returns an error if the value is
// plain text but the field needs a number, a list or an object.
func parseFieldValue(text string, f *schema.Field) (any, error) {
	allows := func(jsonType string) bool { return slices.Contains(f.Types, jsonType) }
	allowsNumber := allows("number") || allows("integer")
	if number, isNumber := schema.ParseNumber(text); isNumber && allowsNumber {
		if strings.HasPrefix(text, "+") { // As in "stadion scale", the user means an increase.
			return nil, exitErrorf(exitUsage, "The value must be the new number, without a plus sign.")
		}
		return json.Number(number), nil
	}

	var value any = text
	if json.Valid([]byte(text)) {
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()
		if err := decoder.Decode(&value); err != nil {
			return nil, err
		}
	}

	_, isNumber := value.(json.Number)
	_, isBool := value.(bool)
	_, isText := value.(string)

	isDisallowedNumber := isNumber && !allowsNumber
	isDisallowedBool := isBool && !allows("boolean")
	switch {
	case isText && allows("array") && !allows("string"):
		return nil, exitErrorf(exitUsage, "The value must be a list in JSON syntax.")
	case isText && allows("object") && !allows("string"):
		return nil, exitErrorf(exitUsage, "The value must be an object in JSON syntax.")
	case allowsNumber && !allows("string") && !isNumber:
		return nil, errors.New(joinWords("The value must be a number without a unit.", f.Description))
	case allows("string") && (isDisallowedNumber || isDisallowedBool):
		return text, nil
	}
	return value, nil
}

// unknownFields returns a message for each unknown field of a definition of the given kind.
func unknownFields(kind schema.Kind, d definition) (messages []string) {
	for _, w := range schema.FindMistakes(kind, d.Map(), nil).Warnings {
		if w.IsUnknownField {
			messages = append(messages, w.Rejection)
		}
	}
	return messages
}

// applyEdit changes the definition. It rejects an edit that adds an unknown field, which the server would ignore.
// Removing a field that is not set is an error too, because its name may be misspelled.
func applyEdit(d *definition, edit fieldEdit) error {
	kind := schema.Kind(kindOf(*d))
	before := unknownFields(kind, *d)
	edited, err := editNode(*d, gjson.ParseBytes(d.JSON()), edit, 0)
	if err != nil {
		return err
	}

	*d = definition(edited)
	for _, message := range unknownFields(kind, *d) {
		if !slices.Contains(before, message) {
			return exitErrorf(exitUsage, "Cannot set %s: %s", edit.name, message)
		}
	}
	return nil
}

// editNode applies an edit to node, which is the value of d at edit.path[:depth]. It returns the changed value, or nil if
// the edit removes the value.
func editNode(d definition, node gjson.Result, edit fieldEdit, depth int) (json.RawMessage, error) {
	if depth == len(edit.path) {
		if edit.value == nil {
			return nil, nil
		}
		return core.EncodeJSON(edit.value)
	}

	if node.IsArray() || fieldAt(d, edit.path[:depth]).Items != nil {
		return editList(d, node, edit, depth)
	}

	object := editable.From(node)
	name := edit.path[depth]
	if edit.value == nil && !object.Field(name).Exists() {
		return nil, edit.notSetError()
	}

	child, err := editNode(d, object.Field(name), edit, depth+1)
	if err != nil {
		return nil, err
	}
	object.SetField(name, child)
	return object.JSON(), nil
}

// editList is like editNode, but for a node that is a list. If the index equals the length of the list, it appends an
// element.
func editList(d definition, node gjson.Result, edit fieldEdit, depth int) (json.RawMessage, error) {
	var list []json.RawMessage
	if node.IsArray() {
		for _, item := range node.Array() {
			list = append(list, json.RawMessage(item.Raw))
		}
	}

	listName := edit.path[depth-1]
	n, err := strconv.Atoi(edit.path[depth])
	switch {
	case err != nil || n < 0:
		return nil, exitErrorf(exitUsage, "Cannot set %s, because %s is a list. Select an element, as in %[2]s[0].",
			edit.name, listName)
	case edit.value == nil && n >= len(list):
		return nil, edit.notSetError()
	case edit.value == nil && depth == len(edit.path)-1:
		return core.EncodeJSON(slices.Delete(list, n, n+1))
	case n > len(list):
		return nil, exitErrorf(exitUsage, "Cannot set %s, because there is no such element. Use %s[%d] to add one.",
			edit.name, listName, len(list))
	case n == len(list):
		list = append(list, nil)
	}

	list[n], err = editNode(d, gjson.ParseBytes(list[n]), edit, depth+1)
	if err != nil {
		return nil, err
	}
	return core.EncodeJSON(list)
}

func (edit fieldEdit) notSetError() error {
	return exitErrorf(exitUsage, "Cannot remove %s, because it is not set.", edit.name)
}
