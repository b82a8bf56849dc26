package backupkey

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
)

// writeKey returns the file and the recipient of a new key.
func writeKey(t *testing.T) (file, recipient string) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}

	file = filepath.Join(t.TempDir(), "backup.key")
	if err := os.WriteFile(file, []byte(identity.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file, identity.Recipient().String()
}

func readAll(backup []byte, keyFile string) (string, error) {
	plain, err := Open(bytes.NewReader(backup), keyFile)
	if err != nil {
		return "", err
	}
	contents, err := io.ReadAll(plain)
	return string(contents), err
}

func TestOnlyTheKeyOpensAnEncryptedBackup(t *testing.T) {
	const contents = "the state"
	key, recipient := writeKey(t)
	otherKey, _ := writeKey(t)
	encrypted, err := Encrypt(strings.NewReader(contents), recipient)
	if err != nil || bytes.Contains(encrypted, []byte(contents)) {
		t.Fatalf("Encrypt() = %q, %v", encrypted, err)
	}

	if got, err := readAll(encrypted, key); got != contents || err != nil {
		t.Errorf("with the key: %q, %v; want %q", got, err, contents)
	}
	for _, file := range []string{otherKey, key + ".missing"} {
		if _, err := readAll(encrypted, file); !errors.Is(err, ErrWrongKey) {
			t.Errorf("with %s: %v, want ErrWrongKey", file, err)
		}
	}
	if _, err := readAll(encrypted[:len(encrypted)-1], key); err == nil || errors.Is(err, ErrWrongKey) {
		t.Errorf("a truncated backup: %v, want an error that does not blame the key", err)
	}
}

func TestPlainBackupNeedsNoKey(t *testing.T) {
	for _, contents := range []string{"", "short", strings.Repeat("a plain backup", 1000)} {
		if got, err := readAll([]byte(contents), "missing"); got != contents || err != nil {
			t.Errorf("Open(%.20q) = %.20q, %v; want it unchanged", contents, got, err)
		}
	}
}
