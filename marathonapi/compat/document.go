package compat

import (
	"encoding/json"
	"slices"
	"strings"

	"stadion/core"
)

// document is a JSON object in a request body. Unlike the object type, it is fully decoded and may have any content.
// The methods treat a value of an unexpected type as absent, and leave the value in place so that package definitions
// can report it. The methods may be called on a nil document.
type document map[string]any

// decode decodes valid JSON. It keeps numbers as json.Number to preserve their original form.
func decode(encoded string) (value any) {
	decoder := json.NewDecoder(strings.NewReader(encoded))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		panic(err) // The callers pass only JSON that was encoded or validated before.
	}
	return value
}

func asDocument(value any) document {
	d, _ := value.(map[string]any)
	return d
}

// asDocuments returns the objects in a list, or a single object as a list of one.
func asDocuments(value any) (documents []document) {
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	for _, element := range list {
		if d := asDocument(element); d != nil {
			documents = append(documents, d)
		}
	}
	return documents
}

func (d document) has(key string) bool { return d[key] != nil }

func (d document) child(key string) document { return asDocument(d[key]) }

func (d document) children(key string) []document { return asDocuments(d[key]) }

func (d document) list(key string) []any {
	list, _ := d[key].([]any)
	return list
}

func (d document) str(key string) string {
	s, _ := d[key].(string)
	return s
}

// setDefault sets a field that is absent or null.
func (d document) setDefault(key string, value any) {
	if d != nil && !d.has(key) {
		d[key] = value
	}
}

// ensureChild returns a child object and creates it if it is absent.
func (d document) ensureChild(key string) document {
	d.setDefault(key, map[string]any{})
	return d.child(key)
}

// removeEmptyList removes a field whose value is an empty list.
func (d document) removeEmptyList(key string) {
	if list, isList := d[key].([]any); isList && len(list) == 0 {
		delete(d, key)
	}
}

// id resolves the "id" field relative to a group. If the ID is invalid, the result is empty and matches no stored
// definition.
func (d document) id(group core.PathID) core.PathID {
	id, err := core.ParsePath(d.str("id"), group)
	if err != nil {
		return ""
	}
	return id
}

// restore sets a nested field to its value in the stored definition, or removes it if the stored definition does not
// have it.
func (d document) restore(path []string, stored document) {
	key := path[0]
	if len(path) == 1 {
		if stored.has(key) {
			d[key] = stored[key]
		} else {
			delete(d, key)
		}
		return
	}

	candidates := stored.children(key)
	for n, child := range d.children(key) {
		child.restore(path[1:], findCounterpart(child, n, candidates))
	}
}

// findCounterpart returns the stored object that corresponds to d, which is the nth element of a list in a request. If
// d has a name or a container path, the objects are matched by that value. Otherwise, they are matched by position.
func findCounterpart(d document, n int, stored []document) document {
	for _, key := range []string{"name", "containerPath"} {
		if name := d.str(key); name != "" {
			n = slices.IndexFunc(stored, func(candidate document) bool { return candidate.str(key) == name })
			break
		}
	}

	if n < 0 || n >= len(stored) {
		return nil
	}
	return stored[n]
}
