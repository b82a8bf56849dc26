package schema

import (
	"strings"
	"testing"
)

func TestSubstitute(t *testing.T) {
	variables, err := ParseVariables("", []byte("n: 3\ntag: 1.10\nconf: \"a\\\"\\n${var.n}\"\nrules: [[hostname, UNIQUE]]\n"))
	if err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{
		`{"instances":"${var.n}","env":{"N":"${var.n}"}}`: `{"instances":3,"env":{"N":"3"}}`,
		`{"labels":{"K${var.n}":"${var.tag}"}}`:           `{"labels":{"K3":"1.10"}}`,
		`{"args":["${HOST} $$ $${var.x}","${var.conf}"]}`: `{"args":["${HOST} $$ ${var.x}","a\"\n${var.n}"]}`,
		`{"constraints":"${var.rules}"}`:                  `{"constraints":[["hostname","UNIQUE"]]}`,
		`{"id":"/${var.b}/${var.a}"}`:                     "a is not defined; the variable b is not defined",
		`{"cmd":"${var.n:-1}"}`:                           "must have the form",
	} {
		got, err := variables.Substitute(Group, `{"apps":[`+input+`]}`)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("Substitute(%s) = %s, want %s", input, got, want)
		}
		restored, err := variables.Substitute(App, string(EscapeReferences([]byte(input))))
		if restored != input {
			t.Errorf("Substitute(EscapeReferences(%s)) = %s, %v, want the input", input, restored, err)
		}
	}
}

func TestVariableKeepsItsSpellingUntilItFillsAField(t *testing.T) {
	for _, test := range []struct{ file, definition, want string }{
		{`{"v": {"A": "http:\/\/db", "B": "\ud83d\ude80"}}`, `{"cmd":"${var.v}"}`, `{"cmd":"{\"A\":\"http://db\",\"B\":\"🚀\"}"}`},
		{"v: {A: 2027-01-05, B: 01234, C: True}", `{"env":"${var.v}"}`, `{"env":{"A":"2027-01-05","B":"01234","C":"True"}}`},
		{"v: {b: 1.10, a: True}", `{"cmd":"${var.v}"}`, `{"cmd":"{\"a\":true,\"b\":1.10}"}`},
		{"v: [{uri: no, cache: yes}]", `{"fetch":"${var.v}"}`, `{"fetch":[{"uri":"no","cache":true}]}`},
		{"a: 1\n---\nv: .5", `{"cpus":"${var.v}","cmd":"${var.v}"}`, `{"cpus":0.5,"cmd":".5"}`},
		{"v: 0512", `{"mem":"${var.v}"}`, "in the variable v, 0512 could be octal or decimal; remove the leading zero"},
	} {
		variables, err := ParseVariables("", []byte(test.file))
		if err != nil {
			t.Fatal(err)
		}
		got, err := variables.Substitute(App, test.definition)
		if err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("Substitute(%s) with %q = %s, want %s", test.definition, test.file, got, test.want)
		}
	}
}

func TestInvalidVariableFiles(t *testing.T) {
	for _, input := range []string{"tag:", "tag=1", "a: 1\na: 2", "a: 1\n---\na: 2", `{"a": 1, "a": 2}`, `{"a": "\ud800"}`} {
		_, err := ParseVariables("", []byte(input))
		if err == nil {
			t.Errorf("ParseVariables(%q) = nil, want an error", input)
		}
	}
}
