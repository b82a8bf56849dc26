package overview

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
)

func TestRemainingSecretsNameEveryOwner(t *testing.T) {
	st := state.New()
	for _, name := range []string{"a", "b"} {
		st.PutSpec(&core.App{ID: core.Root.Child(name)})
		st.PutSecret(&state.Secret{Path: name + "/db"})
	}

	r := access.Request{Snap: st.Snapshot(1, 1, 1)}
	got := RemainingSecretWarnings(r, core.Change{Remove: []core.PathID{"/a", "/b"}}, &state.New().View)
	const want = `/a, /b are deleted, but these secrets remain: a/db, b/db`
	if len(got) != 1 || got[0].Message != want {
		t.Errorf("remainingSecretWarnings() = %v, want %q", got, want)
	}
}
