package compat

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
)

// JSON literals.
const (
	null        = "null"
	emptyList   = "[]"
	emptyObject = "{}"
)

// object is a JSON object from one of Stadion's responses. It keeps the order of its members and leaves their values
// encoded, so a translation decodes only the values that it changes. Its keys are always field names, which need no
// escaping. Maps with user-defined keys, such as labels, are never parsed into an object.
type object []member

type member struct {
	key   string
	value string // encoded JSON
}

func parseObject(encoded string) object {
	o := make(object, 0, 16)
	gjson.Parse(encoded).ForEach(func(key, value gjson.Result) bool {
		o = append(o, member{key.Str, value.Raw})
		return true
	})
	return o
}

// parseObjects parses a list of objects. It returns nil for an empty string.
func parseObjects(encoded string) (list []object) {
	gjson.Parse(encoded).ForEach(func(_, value gjson.Result) bool {
		list = append(list, parseObject(value.Raw))
		return true
	})
	return list
}

// String encodes the object.
func (o object) String() string {
	size := len(emptyObject)
	for _, m := range o {
		size += len(m.key) + len(m.value) + len(`"":,`)
	}

	var b strings.Builder
	b.Grow(size)
	b.WriteByte('{')
	for n, m := range o {
		if n > 0 {
			b.WriteByte(',')
		}
		b.WriteByte('"')
		b.WriteString(m.key)
		b.WriteString(`":`)
		b.WriteString(m.value)
	}
	b.WriteByte('}')
	return b.String()
}

func encodeObjects(list []object) string {
	encoded := make([]string, len(list))
	for n, o := range list {
		encoded[n] = o.String()
	}
	return joinList(encoded)
}

// joinList builds a JSON list from encoded values.
func joinList(encoded []string) string { return "[" + strings.Join(encoded, ",") + "]" }

// encode returns the JSON of a value that consists of strings, finite numbers and the types of package core.
func encode(value any) string {
	encoded, err := core.EncodeJSON(value)
	if err != nil {
		panic(err) // Such values always have an encoding.
	}
	return string(encoded)
}

func (o object) index(key string) int {
	return slices.IndexFunc(o, func(m member) bool { return m.key == key })
}

// get returns the encoded value of a member, or "" if there is none.
func (o object) get(key string) string {
	if n := o.index(key); n >= 0 {
		return o[n].value
	}
	return ""
}

// str returns the decoded value of a string member, or "" if there is none.
func (o object) str(key string) string { return gjson.Parse(o.get(key)).Str }

// isEmpty reports whether a member is absent, null, or an empty list or object.
func (o object) isEmpty(key string) bool {
	switch o.get(key) {
	case "", null, emptyList, emptyObject:
		return true
	}
	return false
}

func (o *object) set(key, value string) {
	if n := o.index(key); n >= 0 {
		(*o)[n].value = value
		return
	}
	*o = append(*o, member{key, value})
}

// setDefault sets each absent key to value.
func (o *object) setDefault(value string, keys ...string) {
	for _, key := range keys {
		if o.index(key) < 0 {
			*o = append(*o, member{key, value})
		}
	}
}

func (o *object) remove(keys ...string) {
	*o = slices.DeleteFunc(*o, func(m member) bool { return slices.Contains(keys, m.key) })
}

// removeEmpty removes each of the given keys whose value is null or an empty list or object.
func (o *object) removeEmpty(keys ...string) {
	for _, key := range keys {
		if o.isEmpty(key) {
			o.remove(key)
		}
	}
}

func (o object) rename(from, to string) {
	if n := o.index(from); n >= 0 {
		o[n].key = to
	}
}

// edit applies a function to a member that is an object, or to each element of a member that is a list of objects. It
// does nothing if the member is absent or null.
func (o object) edit(key string, change func(*object)) {
	n := o.index(key)
	if n < 0 {
		return
	}

	switch value := o[n].value; value[0] {
	case '{':
		child := parseObject(value)
		change(&child)
		o[n].value = child.String()
	case '[':
		list := parseObjects(value)
		for k := range list {
			change(&list[k])
		}
		o[n].value = encodeObjects(list)
	}
}

// filter applies a function to each element of a list of objects and keeps the elements for which it returns true.
func (o object) filter(key string, keep func(*object) bool) {
	n := o.index(key)
	if n < 0 {
		return
	}

	var kept []object
	for _, element := range parseObjects(o[n].value) {
		if keep(&element) {
			kept = append(kept, element)
		}
	}
	o[n].value = encodeObjects(kept)
}

// removePath removes a nested member and reports whether it existed. If the path crosses a list, it applies to every
// element.
func (o *object) removePath(path []string) (removed bool) {
	if len(path) == 1 {
		removed = o.index(path[0]) >= 0
		o.remove(path[0])
		return removed
	}

	if strings.Contains(o.get(path[0]), path[len(path)-1]) { // Avoids parsing in the common case.
		o.edit(path[0], func(child *object) { removed = child.removePath(path[1:]) || removed })
	}
	return removed
}
