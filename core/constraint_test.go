package core

import "testing"

func TestConstraintIsDescribedInOneLine(t *testing.T) {
	for value, want := range map[string]string{"a b": "rack IS a b", "a\nDone": `rack IS "a\nDone"`} {
		if got := (Constraint{Field: "rack", Operator: "IS", Value: value}).Describe(); got != want {
			t.Errorf("Describe() with the value %q = %q, want %q", value, got, want)
		}
	}
}
