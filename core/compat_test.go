package core

import "testing"

func TestParseCompatVersion(t *testing.T) {
	for input, want := range map[string]CompatVersion{
		"1.4": Compat1_4, "v1.4.13": Compat1_4, "1.5.0-SNAPSHOT": Compat1_5, "1.6.590": Compat1_6,
		"1.9-RC1": Compat1_9, "1.10.25": Compat1_10, "1.11.30+stadion": Compat1_11,
	} {
		if got, err := ParseCompatVersion(input); err != nil || got != want {
			t.Errorf("ParseCompatVersion(%q) = %v, %v; want %v", input, got, err, want)
		}
	}
	for _, input := range []string{"", "1", "1.", "1.1", "1.3.14", "1.12", "1.267", "2.6", "0.15.3", "1.x", "6"} {
		if got, err := ParseCompatVersion(input); err == nil {
			t.Errorf("ParseCompatVersion(%q) = %v; want an error", input, got)
		}
	}
}

func TestCompatVersionsAreOrdered(t *testing.T) {
	all := CompatVersions()
	if all[0].String() != "1.4" || all[len(all)-1] != 0 || all[len(all)-1].String() != "1.11" {
		t.Fatalf("CompatVersions() = %v; want 1.4 to 1.11, with 1.11 as the zero value", all)
	}
	for i, a := range all {
		for j, b := range all {
			if a.Before(b) != (i < j) || a.AtLeast(b) != (i >= j) {
				t.Errorf("%v and %v: Before = %v, AtLeast = %v", a, b, a.Before(b), a.AtLeast(b))
			}
		}
	}
}
