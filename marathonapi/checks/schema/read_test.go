package schema

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"stadion/core/yamlfile"
)

// readAsText returns the JSON of all definitions in a file, or the error.
func readAsText(file string) string {
	sources, err := ReadDefinitions([]byte(file))
	if err != nil {
		return err.Error()
	}

	var all []string
	for _, source := range sources {
		all = append(all, source.JSON)
	}
	return strings.Join(all, " ")
}

func TestScalarsGetTheTypesOfTheirFields(t *testing.T) {
	const workflow = "steps: []\nparameters:\n  p: "
	for file, want := range map[string]string{
		"env: {A: no, B: 01234, C: 2027-01-05, D: 0x1F, E: 12:30}": `{"A":"no","B":"01234","C":"2027-01-05","D":"0x1F","E":"12:30"}`,
		"env: {on: a, 1.10: b, ~: c, 010: d}":                      `{"on":"a","1.10":"b","~":"c","010":"d"}`,
		"env: {PORT: 80, EMPTY: }":                                 `{"PORT":80,"EMPTY":null}`, // FindMistakes explains both.
		"cpus: .5\nmem: 1_024\ndisk: 007\nrequirePorts: yes":       `{"cpus":0.5,"mem":1024,"disk":7,"requirePorts":true}`,
		"resourceLimits: {cpus: unlimited, mem: 0x20}":             `{"cpus":"unlimited","mem":32}`,
		"apps: [{cpus: .5, user: no}]":                             `{"cpus":0.5,"user":"no"}`,
		"cpus: .inf\nmem: '32'\ncmd: !!str 12":                     `{"cpus":".inf","mem":"32","cmd":"12"}`,
		"id: a\nmem: 0512":                                         "line 2: 0512 could be octal or decimal",

		workflow + "[1.10, 12345678901234567890, true, null, se]": `[1.10,12345678901234567890,true,null,"se"]`,
		workflow + "[se, no, dk]":                                 "line 3: no could be a string or a Boolean; put it in quotes, or write false",
		workflow + "{zip: 01234}":                                 "line 3: 01234 could be a string or a number; put it in quotes",
		workflow + "~":                                            "line 3: ~ could be a string or no value; put it in quotes",
		workflow + "2027-01-05":                                   `"2027-01-05"`,
		"steps: [{when: {value: off}}]":                           "line 1: off could be a string or a Boolean",
	} {
		if got := readAsText(file); !strings.Contains(got, want) {
			t.Errorf("ReadDefinitions(%q) = %s, want %s", file, got, want)
		}
	}
}

func TestNoContentIsIgnored(t *testing.T) {
	const both = `{"id":"a"} {"id":"b"}`
	for file, want := range map[string]string{
		"id: a\n--- # second\nid: b\n---\n":           both,
		"id: a\n...\n---\nid: b":                      both,
		"id: a\r---\rid: b\r":                         both,
		"id: a\n--- {id: b}":                          both,
		`{"id": "a"} [{"id": "b"}]`:                   both,
		"{\"id\": \"a\"}\n---\n{\"id\": \"b\"} # end": both,
		"- &a {id: a}\n- {<<: *a, id: b}":             both,
		"- &a {id: a}\n- {id: b, <<: *a}":             both,
		"- &a {id: a}\n- <<: [{id: b}, *a]":           both,
		"id: a\n...\nid: b":                           "did not find expected <document start>",
		"{id: a}\n{id: b}":                            "did not find expected <document start>",
		"  id: a\ncmd: b":                             "did not find expected <document start>",
		"id: a\n---\ntext":                            "line 3: a definition must be a JSON or YAML object",
		"\ufeff---\nid: a\n\ufeff---\nid: b\n":        "line 3: the line starts with a byte order mark",
		"id: a\n'id': b":                              `line 2: the key "id" is repeated`,
		"<<: {id: a}\n<<: {id: b}":                    `line 2: two << keys supply "id"`,
		"id: ä\r\ncmd: ! grep -q error log":           "line 2: YAML reads a leading ! as a tag",
		"env: {PASSWORD: !secret }":                   "line 1: YAML reads a leading ! as a tag",
		"cmd: test ! -f a\nuser: '! b'":               `{"cmd":"test ! -f a","user":"! b"}`,
		"id: a\ncmd: {{ command }}":                   "line 2: a key must be a string; write a placeholder in quotes",
		"id: a\nenv:\n\tA: b":                         "line 3: YAML allows no tab in the indentation",
		"env:\n  A: b\n\tB: c":                        "line 3: YAML allows no tab in the indentation",
		"// web\n{\n\"id\": \"a\"}":                   "line 1: JSON has no comments",
		"{}\n  {\n \"id\": \"a\" /* web */}":          "line 3: JSON has no comments",
		"{\n“id”: “a”}":                               "line 2: “ is a typographic quote",
		"{\n\u00a0\"id\": \"a\"}":                     "line 2: invalid character U+00A0",
		`{"cmd": "\/ \ud800"}`:                        `{"cmd":"\/ \ud800"}`, // The API rejects the surrogate.
		"id:\u00a0a\ncmd: b":                          "line 1: the line has a no-break space",
		"```yaml\nid: a\n```":                         "line 1: the line is a code fence",
		"# nothing":                                   "no definitions found",
	} {
		if got := readAsText(file); !strings.Contains(got, want) {
			t.Errorf("ReadDefinitions(%q) = %s, want %s", file, got, want)
		}
	}
}

func TestAliasesAreLimited(t *testing.T) {
	bomb := "a0: &a0 [x, x]\n"
	for n := 1; n < 60; n++ {
		bomb += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", n, n-1)
	}

	for file, want := range map[string]string{bomb: "aliases add more than 32 MiB", "a: &a [*a]": "inside the value that it refers to"} {
		if got := readAsText(file); !strings.Contains(got, want) {
			t.Errorf("ReadDefinitions(%.30q) = %.100s, want %s", file, got, want)
		}
	}
}

// fragments are the parts of random strings. Each has a meaning in some version of YAML, or is hard to write in it.
var fragments = []string{"", "a", "no", "Y", "On", "True", "true", "null", "NULL", "~", "1.10", "01234", "0x1F", "0o17", "1_000", "1e3",
	"1e999", ".5", ".inf", "-", "+1", "12:30", "2027-01-05", "<<", "=", "---", "...", "? ", ": ", ":", " #", "#", "&a", "*a", "!", "! ", "|",
	">", "%", "@", "`", "'", `"`, `\`, "[", "]", "{", "}", ",", "//", " ", "  ", "\t", "\n", "\n\n", "\r", "\r\n", "\x00", "\x1b", "\x7f",
	"\u0085", "\u00a0", "\u2028", "\u2029", "\ufeff", "\ufffd", "\uffff", "ü", "🚀", "${var.a}", strings.Repeat("long text ", 120)}

var numbers = []json.Number{"0", "-0", "-1", "512", "0.1", "1.10", "2.0", "1e3", "1E-7", "1e999", "12345678901234567890123"}

type generator struct{ *rand.Rand }

func (g generator) text() (text string) {
	for range 1 + g.IntN(2)*g.IntN(5) {
		text += fragments[g.IntN(len(fragments))]
	}
	return text
}

// value returns a value for a field. It sometimes has the wrong type, because an invalid definition must not change either.
func (g generator) value(f *Field, depth int) any {
	if f.Ref != "" {
		f = Of(f.Ref)
	}
	types := f.Types
	if len(types) == 0 || g.IntN(10) == 0 {
		types = []string{typeString, typeNumber, typeBoolean, typeNull, typeArray, typeObject}
	}

	switch types[g.IntN(len(types))] {
	case typeString:
		return g.text()
	case typeNumber, typeInteger:
		return numbers[g.IntN(len(numbers))]
	case typeBoolean:
		return g.IntN(2) == 0
	case typeArray:
		list := []any{}
		for range g.IntN(max(4-depth/2, 1)) {
			list = append(list, g.value(orAnything(f.Items), depth+1))
		}
		return list
	case typeObject:
		return g.object(f, depth)
	}
	return nil
}

func (g generator) object(f *Field, depth int) map[string]any {
	object := map[string]any{}
	for range g.IntN(max(8-depth, 1)) {
		if len(f.Fields) == 0 {
			object[g.text()] = g.value(orAnything(f.Values), depth+1)
			continue
		}
		member := f.Fields[g.IntN(len(f.Fields))]
		object[member.Name] = g.value(member, depth+1)
	}
	return object
}

func orAnything(f *Field) *Field {
	if f == nil {
		return &Field{}
	}
	return f
}

// The reference is the standard library's JSON decoder, which shares no code with the reader.
func TestDefinitionsSurviveWritingAndReading(t *testing.T) {
	for seed := range uint64(3000) {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		want := g.object(Of(Kinds[g.IntN(len(Kinds))]), 0)

		for format, marshal := range map[string]func(any) ([]byte, error){"YAML": yamlfile.Marshal, "JSON": json.Marshal} {
			file, err := marshal(want)
			if err != nil {
				t.Fatalf("seed %d: write %s: %v", seed, format, err)
			}

			text := readAsText(string(file))
			var got map[string]any
			decoder := json.NewDecoder(strings.NewReader(text))
			decoder.UseNumber()
			if err := decoder.Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
				original, _ := json.Marshal(want)
				t.Fatalf("seed %d: %s changed the definition\nbefore: %s\nfile:\n%s\nafter: %s", seed, format, original, file, text)
			}
		}
	}
}
