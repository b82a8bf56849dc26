package secrets

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stadion/core/state"
)

func writeKey(t *testing.T, letter string) (file string, key *Key) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(strings.Repeat(letter, minKeyBytes)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := ReadKeyring(file)
	if err != nil {
		t.Fatal(err)
	}
	return file, keys.Newest()
}

func TestStoredSecrets(t *testing.T) {
	keyFile, key := writeKey(t, "a")
	otherKeyFile, _ := writeKey(t, "b")
	dir := t.TempDir()
	for _, name := range []string{"db", "only-file"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("from the file"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	st := state.New()
	db := key.Encrypt(state.Secret{Path: "db"}, []byte("hunter2"))
	st.PutSecret(db)
	st.PutSecret(&state.Secret{Path: "moved", KeyID: key.ID, Ciphertext: db.Ciphertext})
	st.PutSecret(&state.Secret{Path: "truncated", KeyID: key.ID, Ciphertext: db.Ciphertext[:3]})

	for _, c := range []struct {
		keyFile, dir, path, want string
		isOutage                 bool
	}{
		{keyFile, dir, "db", "hunter2", false},
		{keyFile, dir, "only-file", "from the file", false},
		{keyFile, "", "only-file", "stadion secret set only-file", false},
		{keyFile, dir, "missing", "does not exist in --secrets_dir; create it, or run", false},
		{keyFile, dir, "moved", "damaged", false},
		{keyFile, dir, "truncated", "damaged", false},
		{otherKeyFile, dir, "db", "another key", false},
		{keyFile + ".missing", dir, "db", "read the key", true},
		{keyFile + ".missing", dir, "only-file", "from the file", false},
		{"", dir, "db", "--secrets_key_file", true},
	} {
		value, err := Stored{KeyFile: c.keyFile, Lookup: st.Secret, Files: Files(c.dir)}.Read(t.Context(), c.path, "")
		got := string(value.Data)
		if err != nil {
			got = err.Error()
		}
		if isOutage := err != nil && !isWithdrawn(err); !strings.Contains(got, c.want) || isOutage != c.isOutage {
			t.Errorf("Read() with %+v = %q (outage: %t)", c, got, isOutage)
		}
	}
}

func TestEqualValuesHaveDifferentCiphertexts(t *testing.T) {
	_, key := writeKey(t, "a")
	encrypt := func() []byte { return key.Encrypt(state.Secret{Path: "db"}, []byte("hunter2")).Ciphertext }
	if first := encrypt(); bytes.Equal(first, encrypt()) {
		t.Errorf("Encrypt() returned %x twice, want a new nonce each time", first)
	}
}

func TestShortKeyIsRejected(t *testing.T) {
	if _, err := ParseKeyring([]byte("password" + strings.Repeat("\n", minKeyBytes))); err == nil {
		t.Error("ParseKeyring() accepted a key of 8 characters")
	}
}

func TestOlderKeysStillDecrypt(t *testing.T) {
	wrapped := strings.Repeat("a", 64) + "\nbb==\n" // as from "openssl rand -base64 49"
	old, err := parseKey([]byte(wrapped))
	if err != nil {
		t.Fatal(err)
	}
	keys, err := ParseKeyring([]byte(wrapped + "---\r\n" + strings.Repeat("c", minKeyBytes)))
	if err != nil || len(keys) != 2 {
		t.Fatalf("ParseKeyring() = %v, %v, want two keys", keys.IDs(), err)
	}

	for _, key := range []*Key{old, keys.Newest()} {
		if value, err := keys.Decrypt(key.Encrypt(state.Secret{Path: "db"}, []byte("hunter2"))); string(value) != "hunter2" {
			t.Errorf("Decrypt() = %q, %v, want the value", value, err)
		}
	}
}
