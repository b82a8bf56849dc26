package schema

import (
	"strings"
	"testing"
)

func TestSubstitute(t *testing.T) {
	variables, err := ParseVariables([]byte("n: 3\ntag: 1.10\nconf: \"a\\\"\\n${var.n}\"\nrules: [[hostname, UNIQUE]]\n"))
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

func TestInvalidVariableFiles(t *testing.T) {
	for _, input := range []string{"tag:", "tag=1", "a: 1\na: 2"} {
		_, err := ParseVariables([]byte(input))
		if err == nil {
			t.Errorf("ParseVariables(%q) = nil, want an error", input)
		}
	}
}
