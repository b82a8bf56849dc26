package yamlfile

import (
	"bytes"
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"stadion/core/textfile"
)

// Kind is the syntactic form of a value.
type Kind int

// The kinds of values.
const (
	Null   Kind = iota
	Plain       // a scalar without quotes, whose type depends on its field
	String      // a scalar in quotes or in a block
	List
	Object
)

// Value is a part of a document. Aliases and merge keys have been resolved, so values may be shared and must not be modified.
type Value struct {
	Kind   Kind
	Line   int
	Text   string // of a Plain value or a String
	Items  []*Value
	Fields []Field // in the order of the file; names are unique

	// Quoted is the spelling of a String in a JSON file, and otherwise empty. Unlike Text, it keeps an unpaired surrogate.
	Quoted string
}

// Field is a member of an object.
type Field struct {
	Name  string
	Line  int // of the name
	Value *Value
	// IsRepeated is true if the value has replaced an earlier one. That is valid in JSON, and an error in YAML.
	IsRepeated bool
	// HasLostValue is true if a replaced value was different.
	HasLostValue bool
}

// equals reports whether two values have the same contents in the same order.
func (v *Value) equals(other *Value) bool {
	isSameField := func(a, b Field) bool { return a.Name == b.Name && a.Value.equals(b.Value) }
	return v.Kind == other.Kind && v.Text == other.Text && slices.EqualFunc(v.Items, other.Items, (*Value).equals) &&
		slices.EqualFunc(v.Fields, other.Fields, isSameField)
}

// Parse returns all documents in the bytes of a YAML or JSON file, except the empty ones. Errors name the line if it is known.
func Parse(data []byte) ([]*Value, error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, err
	}

	if !beginsLikeJSON(text) {
		return parseYAML(text)
	}

	// JSON needs its own scanner, because the YAML library rejects valid escapes such as \/ and pairs of surrogates.
	documents, err := parseJSON(text)
	if errors.Is(err, errYAMLSyntax) {
		return parseYAML(text)
	}
	return documents, err
}

// yamlFlowStart matches YAML that begins like JSON, but has no quotes around its first key.
var yamlFlowStart = regexp.MustCompile(`^[\s\[]*\{\s*\w+: `)

// beginsLikeJSON includes a leading comment in the style of JavaScript, so that it gets the right error.
func beginsLikeJSON(text []byte) bool {
	text = bytes.TrimSpace(text)
	if isJavaScriptComment(text) {
		return true
	}
	return len(text) > 0 && (text[0] == '{' || text[0] == '[') && !yamlFlowStart.Match(text)
}

var jsonLiteral = regexp.MustCompile(`^(true|false|-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?)$`)

// IsJSONLiteral reports whether a Plain value is a number or a Boolean as JSON spells them.
func (v *Value) IsJSONLiteral() bool { return jsonLiteral.MatchString(v.Text) }

// Bool returns the Boolean that a Plain value spells in any version of YAML, such as True, yes or off.
func (v *Value) Bool() (value, isBool bool) {
	err := v.scalar().Decode(&value)
	return value, err == nil
}

// Number returns the integer or float that a Plain value spells in YAML, such as .5, 1_000 or 0x1F. It returns nil for other values.
func (v *Value) Number() any {
	node := v.scalar()
	if tag := node.ShortTag(); tag != "!!int" && tag != "!!float" {
		return nil
	}

	var number any
	if node.Decode(&number) != nil {
		return nil
	}
	return number
}

var leadingZero = regexp.MustCompile(`^[-+]?0[0-7_]+$`)

// IsOctal reports whether the versions of YAML disagree about a Plain value. YAML 1.1 reads 0512 as 330, and YAML 1.2 as 512.
func (v *Value) IsOctal() bool {
	return leadingZero.MatchString(v.Text) && len(strings.TrimLeft(v.Text, "-+0_")) > 1
}

func (v *Value) scalar() *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: v.Text} }
