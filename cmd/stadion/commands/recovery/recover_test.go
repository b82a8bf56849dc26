package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/core/state"
	"stadion/leader/secrets"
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
	oldKeys, err := secrets.ReadKeyring(oldKeyFile)
	if err != nil {
		t.Fatal(err)
	}

	lost := state.New()
	lost.PutSecret(oldKeys.Newest().Encrypt(state.Secret{Path: "shop/db"}, []byte("hunter2")))

	for keyFile, wantWarning := range map[string]bool{oldKeyFile: false, newKeyFile: true, "": false} {
		var out strings.Builder
		printUnreadableSecrets(&out, &lost.View, keyFile)
		if hasWarning := strings.Contains(out.String(), "cannot decrypt 1 of the secrets"); hasWarning != wantWarning {
			t.Errorf("the preview with the key %q is %q, want a warning: %t", keyFile, out.String(), wantWarning)
		}
	}
}
