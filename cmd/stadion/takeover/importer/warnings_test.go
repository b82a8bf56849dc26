package importer

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/sjson"
)

func TestEventCallbacksAreImported(t *testing.T) {
	src := newSource("1.9.100", "1.4.13")
	info, err := sjson.SetBytes(src.Info, "event_subscriber.type", "http_callback")
	if err != nil {
		t.Fatal(err)
	}
	src.Info, src.EventSubscriptions = info, []byte(`{"callbackUrls":["http://subscriber/"]}`)
	st, report := mustBuild(t, src)
	if !slices.Equal(st.EventCallbacks(), []string{"http://subscriber/"}) || len(report.Unsupported) > 0 {
		t.Errorf("callbacks = %q, problems = %q", st.EventCallbacks(), report.Unsupported.Describe(true))
	}
}

func TestOnlyAffectedAppsCauseAWarning(t *testing.T) {
	for fields, want := range map[string]bool{
		`"labels":{"a.b":"1","a-b":"2"}`:                                          true,
		`"labels":{"a.b":"1","a-b":"1"}`:                                          false,
		`"container":{"type":"DOCKER","docker":{"image":"a"}}`:                    true,
		`"container":{"type":"DOCKER","docker":{"image":"a","network":"BRIDGE"}}`: true,
		`"container":{"type":"DOCKER","docker":{"image":"a","network":"HOST"}}`:   false,
	} {
		_, report := mustBuild(t, newSource("1.9.100", "1.4.13", `"cmd":`, fields+`,"cmd":`))
		warnings := strings.Join(report.Warnings, "\n")
		if got := strings.Contains(warnings, "LABEL_A_B") || strings.Contains(warnings, "docker.network"); got != want {
			t.Errorf("%s: got the warnings %q", fields, report.Warnings)
		}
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
