package schema

import (
	"strconv"
	"strings"

	"stadion/core/yamlfile"
)

// Location is the position of a value in a JSON or YAML file. A nil Location represents an unknown position.
type Location struct {
	line         int
	children     map[string]*Location // by field name or list index
	isRepeated   bool                 // the object has an earlier field with the same name
	hasLostValue bool                 // such an earlier field had a different value
}

// Line returns the line number of the value. For a field, this is the line of the field's name. Line returns 0 if the
// position is unknown.
func (l *Location) Line() int {
	if l == nil {
		return 0
	}
	return l.line
}

// At returns the location of a nested value. The file may not contain the whole path, for example because of a
// variable. In that case, At returns the location of the longest prefix of the path that the file does contain.
func (l *Location) At(path ...string) *Location {
	for _, step := range path {
		if l == nil {
			return nil
		}
		child, ok := l.children[step]
		if !ok {
			return &Location{line: l.line}
		}
		l = child
	}
	return l
}

// LineOf returns the line of a field such as container.volumes.0 or labels.traefik.port. Like At, it falls back on a prefix.
func (l *Location) LineOf(field string) int {
	if label, isLabel := strings.CutPrefix(field, "labels."); isLabel {
		return l.At("labels", label).Line()
	}
	return l.At(strings.Split(field, ".")...).Line()
}

// Locate returns the location of each definition in a file, or nil if ReadDefinitions rejects the file.
func Locate(data []byte) (all []*Location) {
	sources, _ := ReadDefinitions(data)
	for _, source := range sources {
		all = append(all, source.Location)
	}
	return all
}

func locate(v *yamlfile.Value, line int) *Location {
	l := &Location{line: line}
	if size := len(v.Items) + len(v.Fields); size > 0 {
		l.children = make(map[string]*Location, size)
	}

	for n, item := range v.Items {
		l.children[strconv.Itoa(n)] = locate(item, item.Line)
	}
	for _, f := range v.Fields {
		child := locate(f.Value, f.Line)
		child.isRepeated, child.hasLostValue = f.IsRepeated, f.HasLostValue
		l.children[f.Name] = child
	}
	return l
}
