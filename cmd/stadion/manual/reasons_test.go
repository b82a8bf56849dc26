package manual

import (
	"os"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"stadion/marathonapi/status/explain"
)

// checkSubheadings checks that a section of reference-reasons.md has exactly the wanted subheadings, in any order.
func checkSubheadings(t *testing.T, section string, want []string) {
	t.Helper()
	text, err := os.ReadFile("../docs/reference-reasons.md")
	if err != nil {
		t.Fatal(err)
	}
	_, body, _ := strings.Cut(string(text), "\n## "+section+"\n")
	body, _, _ = strings.Cut(body, "\n## ")
	var got []string
	for line := range strings.Lines(body) {
		if heading, ok := strings.CutPrefix(line, "### "); ok {
			got = append(got, strings.TrimSpace(heading))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("the section %q of reference-reasons.md has the headings %q, want %q", section, got, want)
	}
}

func TestReferenceMatchesTheReasons(t *testing.T) {
	var names []string
	for _, reason := range explain.Reasons() {
		names = append(names, string(reason))
	}
	checkSubheadings(t, "Reasons for waiting", names)
}

func TestEveryAlertHasARunbook(t *testing.T) {
	text, err := os.ReadFile("../packaging/chart/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Labels      struct{ Severity string }
				Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	checker := newLinkChecker(repositoryManual)
	var names []string
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			names = append(names, rule.Alert)
			if severity := rule.Labels.Severity; severity != "critical" && severity != "warning" {
				t.Errorf("the severity of %s is %q, want critical or warning", rule.Alert, severity)
			}

			link := "reference-reasons#" + strings.ToLower(rule.Alert)
			if got, want := rule.Annotations["runbook"], urlPrefix+"/"+link; got != want {
				t.Errorf("the runbook of %s is %q, want %q", rule.Alert, got, want)
			}
			if problem := checker.check("", link); problem != "" {
				t.Errorf("the runbook of %s does not work: %s", rule.Alert, problem)
			}
		}
	}
	checkSubheadings(t, "Alerts", names)
}
