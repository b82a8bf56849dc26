package importer

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/sjson"
)

func TestEventCallbacksCauseAWarning(t *testing.T) {
	src := newSource("1.9.100", "1.4.13")
	info, err := sjson.SetBytes(src.Info, "event_subscriber.type", "http_callback")
	if err != nil {
		t.Fatal(err)
	}
	src.Info, src.EventSubscriptions = info, []byte(`{"callbackUrls":["http://subscriber/"]}`)
	_, report := mustBuild(t, src)
	if !slices.ContainsFunc(report.Unsupported.Describe(true), func(w string) bool { return strings.Contains(w, "http://subscriber/") }) {
		t.Errorf("no warning names the subscriber: %q", report.Unsupported.Describe(true))
	}
}

func TestUnsupportedPatternCausesAWarning(t *testing.T) {
	for pattern, want := range map[string]bool{`a\\h`: true, `(?!b)a.*`: false} {
		_, report := mustBuild(t, newSource(`"cmd":`, `"constraints":[["hostname","LIKE","`+pattern+`"]],"cmd":`))
		if got := strings.Contains(strings.Join(report.Unsupported.Describe(true), "\n"), "no new task"); got != want {
			t.Errorf("%s: got the warnings %q", pattern, report.Unsupported.Describe(true))
		}
	}
}

func TestWarningSaysWhyMesosCouldNotBeQueried(t *testing.T) {
	small := newSource()
	_, report := mustBuild(t, serve(t, map[string]json.RawMessage{"/v2/info": small.Info,
		"/v2/deployments": small.Deployments, "/v2/groups": small.Groups, "/v2/tasks": small.Tasks}))
	if !strings.Contains(strings.Join(report.Warnings, "\n"), "404") {
		t.Errorf("no warning has the master's status code: %q", report.Warnings)
	}
}
