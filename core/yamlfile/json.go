package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"stadion/core/textfile"
)

// errYAMLSyntax means that a file which began like JSON has a comment or a document separator of YAML.
var errYAMLSyntax = errors.New("the file is YAML")

// parseJSON parses a sequence of JSON values.
func parseJSON(text []byte) (documents []*Value, err error) {
	if err := checkJSON(text); err != nil {
		return nil, err
	}

	s := &jsonScanner{rest: string(text), line: 1}
	for s.skipSeparators(); s.rest != ""; s.skipSeparators() {
		if document := s.readValue(); document.Kind != Null {
			documents = append(documents, document)
		}
	}
	return documents, nil
}

// checkJSON returns an error unless text is a sequence of JSON values. The standard library also limits their depth.
func checkJSON(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	for {
		start := decoder.InputOffset()
		err := decoder.Decode(new(json.RawMessage))
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, io.ErrUnexpectedEOF):
			return &textfile.Error{Line: lineAt(text, len(bytes.TrimRight(text, "\r\n"))), Problem: "unexpected end of input"}
		case err != nil:
			return explainJSONError(text, int(start))
		}
	}
}

// explainJSONError returns the error for the invalid value that begins at an offset.
func explainJSONError(text []byte, start int) error {
	// Unlike a Decoder, Unmarshal reports an offset that counts all white space.
	err := json.Unmarshal(text[start:], new(json.RawMessage))
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return err
	}

	// Depending on the version of Go, the offset follows the first or the last byte of the character.
	at := start + int(syntax.Offset) - 1
	for at > start && !utf8.RuneStart(text[at]) {
		at--
	}

	before, rest := text[:at], text[at:]
	character, _ := utf8.DecodeRune(rest)
	isSeparator := bytes.HasSuffix(before, []byte("\n-")) && bytes.HasPrefix(rest, []byte("--"))

	problem := syntax.Error()
	switch {
	case character == '#', isSeparator:
		return errYAMLSyntax
	case character == '$', character == '{' && bytes.HasSuffix(before, []byte("{")):
		problem = placeholderAdvice
	case isJavaScriptComment(rest):
		problem = "JSON has no comments; remove the comment, or use YAML"
	case strings.ContainsRune("“”„‘’«»", character):
		problem = fmt.Sprintf(`%c is a typographic quote; replace it with "`, character)
	case character >= utf8.RuneSelf:
		problem = fmt.Sprintf("invalid character %#U", character)
	}
	return &textfile.Error{Line: lineAt(text, at), Problem: problem}
}

const placeholderAdvice = `write a placeholder in quotes, as in "${var.NAME}"; it becomes a number, Boolean or list if its field needs one`

func isJavaScriptComment(text []byte) bool {
	return bytes.HasPrefix(text, []byte("//")) || bytes.HasPrefix(text, []byte("/*"))
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// jsonScanner builds the values of a text that checkJSON has accepted.
type jsonScanner struct {
	rest string
	line int
}

// skipSeparators advances to the next value, name or closing bracket.
func (s *jsonScanner) skipSeparators() {
	rest := strings.TrimLeft(s.rest, " \t\r\n,:")
	s.line += strings.Count(s.rest[:len(s.rest)-len(rest)], "\n")
	s.rest = rest
}

func (s *jsonScanner) take(length int) string {
	token := s.rest[:length]
	s.rest = s.rest[length:]
	return token
}

// hasMore reports whether the current list or object has another element. Otherwise, it consumes the closing bracket.
func (s *jsonScanner) hasMore() bool {
	s.skipSeparators()
	if s.rest[0] != ']' && s.rest[0] != '}' {
		return true
	}
	s.take(1)
	return false
}

func (s *jsonScanner) readValue() *Value {
	v := &Value{Line: s.line}
	switch s.rest[0] {
	case '{':
		v.Kind, v.Fields = Object, s.readFields()
	case '[':
		v.Kind = List
		for s.take(1); s.hasMore(); {
			v.Items = append(v.Items, s.readValue())
		}
	case '"':
		v.Kind = String
		v.Text, v.Quoted = s.readString()
	case 'n':
		s.take(len("null"))
	case 't':
		v.Kind, v.Text = Plain, s.take(len("true"))
	case 'f':
		v.Kind, v.Text = Plain, s.take(len("false"))
	default:
		v.Kind, v.Text = Plain, s.take(len(s.rest)-len(strings.TrimLeft(s.rest, "0123456789+-.eE")))
	}
	return v
}

// readFields keeps the last value of a repeated name, as the API does.
func (s *jsonScanner) readFields() (fields []Field) {
	positions := map[string]int{}
	for s.take(1); s.hasMore(); {
		f := Field{Line: s.line}
		f.Name, _ = s.readString()
		s.skipSeparators()
		f.Value = s.readValue()

		if n, isRepeated := positions[f.Name]; isRepeated {
			f.IsRepeated = true
			f.HasLostValue = fields[n].HasLostValue || !f.Value.equals(fields[n].Value)
			fields[n] = f
			continue
		}
		positions[f.Name] = len(fields)
		fields = append(fields, f)
	}
	return fields
}

func (s *jsonScanner) readString() (text, quoted string) {
	end := 1
	for ; s.rest[end] != '"'; end++ {
		if s.rest[end] == '\\' {
			end++
		}
	}

	quoted = s.take(end + 1)
	if !strings.Contains(quoted, `\`) {
		return quoted[1:end], quoted
	}
	_ = json.Unmarshal([]byte(quoted), &text) // checkJSON has accepted the string.
	return text, quoted
}
