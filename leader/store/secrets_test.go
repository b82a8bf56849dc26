package store

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestRecoveryKeepsTheNewestValueOfEachSecret(t *testing.T) {
	s := NewMemory().Open(Options{})
	st := load(t, s)
	large := make([]byte, MaxValueBytes+1) // It is stored in several parts.
	_, _ = rand.Read(large)
	put := func(path string, at core.Timestamp) {
		st.PutSecret(&state.Secret{Path: path, UpdatedAt: stamp + at, Ciphertext: large})
	}

	put("lost", 1)
	put("outdated", 3)
	put("shop/rotated", 1)
	commit(t, s, 1, st)
	saved := archive(t, backup(t, s))

	st.RemoveSecret("lost")
	put("new", 2)
	put("outdated", 2)
	put("shop/rotated", 2)
	commit(t, s, 2, st)

	err := saved.ReplaceSecrets(t.Context(), func(secret *state.Secret) *state.Secret {
		return &state.Secret{Path: secret.Path, UpdatedAt: secret.UpdatedAt, Ciphertext: secret.Ciphertext, KeyID: "backup"}
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Restore(t.Context(), saved); err != nil {
		t.Fatal(err)
	}

	got := ""
	for secret := range load(t, s).Secrets("") {
		got += fmt.Sprintf("%s=%s ", secret.Path, secret.KeyID)
		if !bytes.Equal(secret.Ciphertext, large) {
			t.Errorf("the ciphertext of %s has changed", secret.Path)
		}
	}
	if want := "lost=backup new= outdated=backup shop/rotated= "; got != want {
		t.Errorf("the secrets and their origins are %q, want %q", got, want)
	}
}
