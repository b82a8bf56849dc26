package schema

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Location is the position of a value in a JSON or YAML file. A nil Location represents an unknown position.
type Location struct {
	line       int
	children   map[string]*Location // by field name or list index
	isRepeated bool                 // the object has an earlier field with the same name
}

// Line returns the line number of the value. For a field, this is the line of the field's name. Line returns 0 if the
// position is unknown.
func (l *Location) Line() int {
	if l == nil {
		return 0
	}
	return l.line
}

// At returns the location of a nested value. The file may not contain the whole path, for example because of a YAML
// alias. In that case, At returns the location of the longest prefix of the path that the file does contain.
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

// IsJSON reports whether the content of a file is JSON rather than YAML.
func IsJSON(data []byte) bool { return bytes.IndexAny(bytes.TrimSpace(data), "{[") == 0 }

// Locate returns the location of each definition in a file. The file holds a sequence of documents, each of which is an
// object or a list of objects. Locate stops at the first syntax error.
func Locate(data []byte) []*Location {
	if IsJSON(data) {
		return locateJSON(data)
	}

	var all []*Location
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var document yaml.Node
		if decoder.Decode(&document) != nil {
			return all
		}

		switch root := document.Content[0]; root.Kind {
		case yaml.MappingNode:
			all = append(all, locateYAML(root, root.Line))
		case yaml.SequenceNode:
			for _, item := range root.Content {
				all = append(all, locateYAML(item, item.Line))
			}
		}
	}
}

func locateYAML(node *yaml.Node, line int) *Location {
	l := &Location{line: line, children: map[string]*Location{}}
	for n, child := range node.Content {
		if node.Kind == yaml.SequenceNode {
			l.children[strconv.Itoa(n)] = locateYAML(child, child.Line)
		} else if n%2 == 1 {
			key := node.Content[n-1]
			l.children[key.Value] = locateYAML(child, key.Line)
		}
	}
	return l
}

// jsonScanner reads JSON tokens and counts lines.
type jsonScanner struct {
	decoder *json.Decoder
	data    []byte
	offset  int64 // end of the last token
	line    int   // line at offset
	err     error
}

func (s *jsonScanner) next() (token json.Token) {
	if s.err != nil {
		return nil
	}

	token, s.err = s.decoder.Token()
	s.line += bytes.Count(s.data[s.offset:s.decoder.InputOffset()], []byte("\n"))
	s.offset = s.decoder.InputOffset()
	return token
}

func locateJSON(data []byte) (all []*Location) {
	s := &jsonScanner{decoder: json.NewDecoder(bytes.NewReader(data)), data: data, line: 1}
	s.decoder.UseNumber()

	for {
		first := s.next()
		l := s.locate(first, s.line, 0)
		switch {
		case s.err != nil:
			return all
		case first == json.Delim('{'):
			all = append(all, l)
		default:
			for n := range len(l.children) {
				all = append(all, l.children[strconv.Itoa(n)])
			}
		}
	}
}

// maxNesting is the maximum nesting depth that encoding/json accepts.
const maxNesting = 10000

// locate reads the rest of a value, given its first token, and returns its location.
func (s *jsonScanner) locate(first json.Token, line, depth int) *Location {
	l := &Location{line: line}
	if _, isContainer := first.(json.Delim); !isContainer || depth > maxNesting {
		return l
	}

	l.children = map[string]*Location{}
	for n := 0; s.err == nil && s.decoder.More(); n++ {
		token := s.next()
		step := strconv.Itoa(n)
		childLine := s.line
		if first == json.Delim('{') {
			step, _ = token.(string)
			token = s.next()
		}
		child := s.locate(token, childLine, depth+1)
		child.isRepeated = l.children[step] != nil
		l.children[step] = child
	}
	s.next()
	return l
}
