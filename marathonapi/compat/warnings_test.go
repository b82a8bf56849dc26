package compat

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestWarningsNameArtifacts(t *testing.T) {
	st := state.New()
	st.PutSpec(&core.App{ID: "/elsewhere", Fetch: []core.Artifact{{URI: "http://files/app.tgz"}}})
	if got := Warnings(&st.View); got != nil {
		t.Errorf("a Marathon without an artifact store gets the warnings %q", got)
	}

	stored := []core.Artifact{{URI: "http://ann:secret@marathon/v2/artifacts/app.tgz"}}
	st.PutSpec(&core.App{ID: "/app", Fetch: stored})
	st.PutSpec(&core.Pod{ID: "/pod", Containers: []core.PodContainer{{Artifacts: stored}}})
	got := Warnings(&st.View)
	if len(got) != 2 || !strings.HasPrefix(got[0], "/app fetches") || !strings.HasPrefix(got[1], "/pod fetches") ||
		strings.Contains(strings.Join(got, ""), "secret") {
		t.Errorf("got the warnings %q", got)
	}
}
