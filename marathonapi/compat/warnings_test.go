package compat

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestWarningsNameCallbacksAndArtifacts(t *testing.T) {
	st := state.New()
	st.PutSpec(&core.App{ID: "/elsewhere", Fetch: []core.Artifact{{URI: "http://files/app.tgz"}}})
	if got := Warnings([]byte(`{"event_subscriber":null}`), nil, &st.View); got != nil {
		t.Errorf("a Marathon without these features gets the warnings %q", got)
	}

	stored := []core.Artifact{{URI: "http://ann:secret@marathon/v2/artifacts/app.tgz"}}
	st.PutSpec(&core.App{ID: "/app", Fetch: stored})
	st.PutSpec(&core.Pod{ID: "/pod", Containers: []core.PodContainer{{Artifacts: stored}}})
	info := []byte(`{"event_subscriber":{"type":"http_callback","http_endpoints":["http://configured/"]}}`)
	for subscriptions, subscriber := range map[string]string{
		"": "http://configured/",
		`{"callbackUrls":["http://registered/hook?token=secret"]}`: "http://registered/hook",
	} {
		got := Warnings(info, []byte(subscriptions), &st.View)
		if len(got) != 3 || !strings.HasSuffix(got[0], subscriber) || !strings.HasPrefix(got[1], "/app fetches") ||
			!strings.HasPrefix(got[2], "/pod fetches") || strings.Contains(strings.Join(got, ""), "secret") {
			t.Errorf("subscriptions %q: got the warnings %q", subscriptions, got)
		}
	}
}
