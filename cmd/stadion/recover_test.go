package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/core/state"
	"stadion/leader/secrets"
	"stadion/leader/store"
)

func TestRecoveryWarnsAboutSecretsOfAnotherKey(t *testing.T) {
	writeKey := func(character string) string {
		file := filepath.Join(t.TempDir(), "secrets.key")
		if err := os.WriteFile(file, []byte(strings.Repeat(character, 44)), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	oldKeyFile, newKeyFile := writeKey("a"), writeKey("b")
	oldKey, err := secrets.ReadKey(oldKeyFile)
	if err != nil {
		t.Fatal(err)
	}

	s := store.NewMemory().Open(store.Options{})
	lost, err := s.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lost.PutSecret(oldKey.Encrypt(state.Secret{Path: "shop/db"}, []byte("hunter2")))
	if err := s.Commit(t.Context(), 1, lost.Flush()); err != nil {
		t.Fatal(err)
	}
	archive, err := s.Archive(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for keyFile, wantWarning := range map[string]bool{oldKeyFile: false, newKeyFile: true, "": false} {
		var out strings.Builder
		printUnreadableSecrets(t.Context(), &out, archive, keyFile)
		if hasWarning := strings.Contains(out.String(), "cannot decrypt 1 of the secrets"); hasWarning != wantWarning {
			t.Errorf("the preview with the key %q is %q, want a warning: %t", keyFile, out.String(), wantWarning)
		}
	}
}
