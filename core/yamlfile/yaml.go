package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"stadion/core/textfile"
)

const (
	// maxAliasBytes limits how much aliases may add to a file. Without a limit, a few nested aliases would fill the memory.
	maxAliasBytes = 32 << 20
	// valueBytes is the size that each value counts in addition to its text.
	valueBytes = 16
)

// readNodes returns the root node of each YAML document, including the empty ones.
func readNodes(text []byte) (roots []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return roots, nil
		}
		if err != nil {
			return nil, explainYAMLError(text, err)
		}
		roots = append(roots, document.Content[0])
	}
}

var errorLine = regexp.MustCompile(`^yaml: line (\d+): `)

// hiddenCauses lists the lines that break the syntax in a way that the library's messages do not describe.
var hiddenCauses = []struct {
	pattern *regexp.Regexp
	problem string
}{
	{regexp.MustCompile(`^[ -]*\t`), "YAML allows no tab in the indentation; use spaces"},
	{regexp.MustCompile(`^[ -]*([^\s#]+:)?\x{a0}`), "the line has a no-break space (U+00A0); replace it with an ordinary space"},
	{regexp.MustCompile(`^\x{feff}`), "the line starts with a byte order mark (U+FEFF); remove it, or pass the files separately"},
	{regexp.MustCompile("^```"), "the line is a code fence of Markdown; remove it"},
}

// explainYAMLError names the common causes that the library's messages conceal.
func explainYAMLError(text []byte, err error) error {
	message := err.Error()
	first := 1 // The library names no line for the first one.
	if match := errorLine.FindStringSubmatch(message); match != nil {
		first, _ = strconv.Atoi(match[1])
	}

	// The library may notice a mistake one line late. For a tab, it names the line of the preceding value instead.
	mayFollow := strings.Contains(message, "tab character")
	for n, line := range strings.Split(textfile.WithLF(string(text)), "\n") {
		number := n + 1
		if number < first-1 || (number > first && !mayFollow) {
			continue
		}
		for _, cause := range hiddenCauses {
			if cause.pattern.MatchString(line) {
				return &textfile.Error{Line: number, Problem: cause.problem}
			}
		}
	}

	// Within [] and {}, the braces of a placeholder are YAML syntax.
	if strings.Contains(message, "did not find expected ','") && bytes.Contains(text, []byte("${")) {
		return fmt.Errorf("%w; %s", err, placeholderAdvice)
	}
	return err
}

func parseYAML(text []byte) (documents []*Value, err error) {
	roots, err := readNodes(text)
	if err != nil {
		return nil, err
	}

	b := &builder{anchored: map[*yaml.Node]anchoredValue{}, exclamations: findExclamations(text)}
	for _, root := range roots {
		document, err := b.build(root)
		if err != nil {
			return nil, err
		}
		if document.Kind != Null {
			documents = append(documents, document)
		}
	}
	return documents, nil
}

type position struct{ line, column int }

// findExclamations returns the position of each exclamation mark. The library drops the mark in "cmd: ! grep -q a b" without a trace,
// because it is an empty tag.
func findExclamations(text []byte) map[position]bool {
	found := map[position]bool{}
	at := position{line: 1}
	for _, r := range textfile.WithLF(string(text)) {
		at.column++
		switch r {
		case '!':
			found[at] = true
		case '\n', '\u0085', '\u2028', '\u2029':
			at = position{line: at.line + 1}
		}
	}
	return found
}

// builder converts the library's nodes to values.
type builder struct {
	anchored     map[*yaml.Node]anchoredValue // the finished values that have an anchor
	exclamations map[position]bool
	size         int // of all values so far, with aliases expanded
	aliasSize    int // the part of size that aliases have added
}

type anchoredValue struct {
	value *Value
	size  int
}

func errorAt(node *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", node.Line, fmt.Sprintf(format, args...))
}

func (b *builder) build(node *yaml.Node) (v *Value, err error) {
	if node.Kind == yaml.AliasNode {
		return b.resolveAlias(node)
	}

	hasEmptyTag := node.Kind == yaml.ScalarNode && node.Style&yaml.TaggedStyle == 0 && b.exclamations[position{node.Line, node.Column}]
	if hasEmptyTag || !strings.HasPrefix(node.ShortTag(), "!!") {
		return nil, errorAt(node, "YAML reads a leading ! as a tag; put the value in quotes")
	}

	sizeBefore := b.size
	b.size += valueBytes + len(node.Value)
	switch node.Kind {
	case yaml.MappingNode:
		v, err = b.buildObject(node)
	case yaml.SequenceNode:
		v, err = b.buildList(node)
	default:
		v, err = buildScalar(node)
	}

	if node.Anchor != "" {
		b.anchored[node] = anchoredValue{v, b.size - sizeBefore}
	}
	return v, err
}

func (b *builder) resolveAlias(node *yaml.Node) (*Value, error) {
	target, isFinished := b.anchored[node.Alias]
	if !isFinished {
		return nil, errorAt(node, "the alias *%s is inside the value that it refers to", node.Value)
	}

	b.size += target.size
	b.aliasSize += target.size
	if b.aliasSize > maxAliasBytes {
		return nil, errorAt(node, "aliases add more than %d MiB to the file", maxAliasBytes>>20)
	}
	return target.value, nil
}

func buildScalar(node *yaml.Node) (*Value, error) {
	v := &Value{Kind: Plain, Line: node.Line, Text: node.Value}
	switch tag := node.ShortTag(); {
	case tag == "!!null":
		v.Kind = Null
	case tag == "!!binary":
		v.Kind = String
		if node.Decode(&v.Text) != nil || !utf8.ValidString(v.Text) {
			return nil, errorAt(node, "a !!binary value must be UTF-8 text in Base64")
		}
	case tag == "!!str" && node.Style != 0:
		v.Kind = String
	case node.Style != 0 && tag != "!!int" && tag != "!!float" && tag != "!!bool" && tag != "!!timestamp":
		return nil, errorAt(node, "YAML reads a leading ! as a tag; put the value in quotes")
	}
	return v, nil
}

func (b *builder) buildList(node *yaml.Node) (*Value, error) {
	list := &Value{Kind: List, Line: node.Line}
	for _, child := range node.Content {
		item, err := b.build(child)
		if err != nil {
			return nil, err
		}
		list.Items = append(list.Items, item)
	}
	return list, nil
}

func (b *builder) buildObject(node *yaml.Node) (*Value, error) {
	object := &Value{Kind: Object, Line: node.Line}
	isExplicit := map[string]bool{}
	var merges []Field
	for n := 0; n < len(node.Content); n += 2 {
		keyNode := node.Content[n]
		key, err := b.build(keyNode)
		if err != nil {
			return nil, err
		}
		if key.Kind == Object || key.Kind == List { // This is how YAML reads {{ name }}.
			return nil, errorAt(keyNode, "a key must be a string; %s", placeholderAdvice)
		}
		value, err := b.build(node.Content[n+1])
		if err != nil {
			return nil, err
		}

		f := Field{Name: key.Text, Line: keyNode.Line, Value: value}
		switch {
		case keyNode.ShortTag() == "!!merge":
			merges = append(merges, f)
		case isExplicit[f.Name]:
			return nil, errorAt(keyNode, "the key %q is repeated", f.Name)
		default:
			isExplicit[f.Name] = true
			object.Fields = append(object.Fields, f)
		}
	}

	merged, err := mergeFields(merges, isExplicit)
	object.Fields = append(object.Fields, merged...)
	return object, err
}

// mergeFields returns the fields that the merge keys of an object add to it. An explicit key wins, and then the first object of a list.
func mergeFields(merges []Field, isExplicit map[string]bool) (fields []Field, err error) {
	origins := map[string]int{} // the index of the merge key that has supplied each name
	for n, merge := range merges {
		sources := []*Value{merge.Value}
		if merge.Value.Kind == List {
			sources = merge.Value.Items
		}

		for _, source := range sources {
			if source.Kind != Object {
				return nil, fmt.Errorf("line %d: the value of << must be an object or a list of objects", merge.Line)
			}
			for _, f := range source.Fields {
				origin, isSupplied := origins[f.Name]
				if isSupplied && origin != n {
					return nil, fmt.Errorf("line %d: two << keys supply %q; write <<: [*a, *b], where the first wins", merge.Line, f.Name)
				}
				if !isSupplied && !isExplicit[f.Name] {
					origins[f.Name] = n
					fields = append(fields, f)
				}
			}
		}
	}
	return fields, nil
}
