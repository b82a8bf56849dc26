package selector

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"stadion/core"
)

// maxSelectorBytes is the maximum length of a label selector in bytes.
const maxSelectorBytes = 16 << 10

// Selector is a parsed label selector. It matches if all of its terms match.
type Selector []labelTerm

type labelTerm struct {
	key    string
	negate bool
	values []string // if nil, the label only has to exist
}

// Matches reports whether labels satisfy the selector. The operators != and notin also require the label to exist.
func (s Selector) Matches(labels map[string]string) bool {
	for _, t := range s {
		v, ok := labels[t.key]
		if !ok {
			return false
		}
		if t.values != nil && slices.Contains(t.values, v) == t.negate {
			return false
		}
	}
	return true
}

// Parse parses a label selector. Its errors have the kind core.Invalid and quote the selector.
func Parse(input string) (Selector, error) {
	if len(input) > maxSelectorBytes {
		return nil, selectorError(input[:32]+"…", "the selector is too long")
	}

	p := &selectorParser{rest: input}
	p.skipSpace()

	var out Selector
	for p.rest != "" {
		t, err := p.term()
		if err != nil {
			return nil, selectorError(input, err.Error())
		}
		if p.rest != "" && !p.consume(",") {
			return nil, selectorError(input, fmt.Sprintf("',' expected but %q found", p.rest))
		}
		if p.lastOp == "," && p.rest == "" {
			return nil, selectorError(input, "label expected after ','")
		}
		out = append(out, t)
	}
	return out, nil
}

func selectorError(input, reason string) error {
	return core.Errorf(core.Invalid, "Can not parse label selector %s. Reason: %s", input, reason)
}

type selectorParser struct {
	rest   string
	lastOp string // most recently consumed operator
}

func (p *selectorParser) skipSpace() { p.rest = strings.TrimLeft(p.rest, " \t\r\n") }

// consume consumes op and any whitespace after it. It reports whether the input started with op.
func (p *selectorParser) consume(op string) bool {
	rest, ok := strings.CutPrefix(p.rest, op)
	if !ok {
		p.lastOp = ""
		return false
	}

	p.rest = rest
	p.lastOp = op
	p.skipSpace()
	return true
}

// term parses key, key==value, key!=value, key in (…) or key notin (…).
func (p *selectorParser) term() (labelTerm, error) {
	key, err := p.word()
	if err != nil {
		return labelTerm{}, err
	}

	t := labelTerm{key: key}
	switch {
	case p.consume("=="), p.consume("!="):
		t.negate = p.lastOp == "!="
		v, err := p.word()
		t.values = []string{v}
		return t, err
	case p.rest == "" || p.rest[0] == ',':
		return t, nil
	}

	op, err := p.word()
	if err != nil {
		return t, err
	}
	if op != "in" && op != "notin" {
		return t, fmt.Errorf("operator expected but %q found", op)
	}
	t.negate = op == "notin"
	t.values, err = p.list()
	return t, err
}

// list parses a parenthesized, comma-separated list of words, which may be empty.
func (p *selectorParser) list() ([]string, error) {
	if !p.consume("(") {
		return nil, fmt.Errorf("'(' expected but %q found", p.rest)
	}

	values := []string{}
	for !p.consume(")") {
		v, err := p.word()
		if err != nil {
			return nil, err
		}
		values = append(values, v)

		if p.consume(")") {
			break
		}
		if !p.consume(",") || strings.HasPrefix(p.rest, ")") {
			return nil, fmt.Errorf("')' expected but %q found", p.rest)
		}
	}
	return values, nil
}

// word parses a sequence of letters, digits, hyphens, underscores, dots and backslash-escaped characters.
func (p *selectorParser) word() (string, error) {
	var b strings.Builder
	i := 0
	for i < len(p.rest) {
		c := p.rest[i]
		if c == '\\' && i+1 < len(p.rest) {
			_, n := utf8.DecodeRuneInString(p.rest[i+1:])
			b.WriteString(p.rest[i+1 : i+1+n])
			i += 1 + n
			continue
		}
		if !isWordByte(c) {
			break
		}
		b.WriteByte(c)
		i++
	}

	if i == 0 {
		return "", fmt.Errorf("word expected but %q found", p.rest)
	}
	p.rest = p.rest[i:]
	p.skipSpace()
	return b.String(), nil
}

func isWordByte(c byte) bool {
	isLower := c >= 'a' && c <= 'z'
	isUpper := c >= 'A' && c <= 'Z'
	isLetter := isLower || isUpper
	isDigit := c >= '0' && c <= '9'
	isPunctuation := c == '-' || c == '_' || c == '.'
	return isLetter || isDigit || isPunctuation
}
