package selector

import (
	"strings"
	"testing"
)

// TestSelectors checks label selectors.
func TestSelectors(t *testing.T) {
	labels := map[string]string{"env": "prod,eu", "tier": "web"}
	for text, want := range map[string]bool{
		"": true, "env": true, "none": false, "tier==web": true, " tier == web ": true, "tier!=web": false,
		"tier!=db": true,
		"none!=x":  false, "none notin (x)": false, `env in (prod\,eu, dev)`: true, "tier notin (a, b)": true,
		"tier in (a)": false,
		"tier in ()":  false, "tier notin ()": true, "tier==web,env": true, "tier==web, none": false,
	} {
		sel, err := Parse(text)
		if err != nil || sel.Matches(labels) != want {
			t.Errorf("parseSelector(%q) = %v, %v; want a selector with the match result of the case", text, sel, err)
		}
	}
	for _, text := range []string{"a b", "a==", "a in b", "a in (", "a in (b,)", "a,", ",a", "a=b", "foo some (one)",
		strings.Repeat("a", maxSelectorBytes+1)} {
		if _, err := Parse(text); err == nil ||
			!strings.HasPrefix(err.Error(), "Can not parse label selector") {
			t.Errorf("parseSelector(%q) error = %v, want \"Can not parse label selector\"", text, err)
		}
	}
}
