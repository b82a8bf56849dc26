package cli

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/cmd/stadion/cli/contexts"
)

func TestNameDecidesWhetherABackupIsEncrypted(t *testing.T) {
	var archive strings.Builder
	compressor := gzip.NewWriter(&archive)
	if _, err := io.WriteString(compressor, "PASSWORD=hunter2"); err != nil || compressor.Close() != nil {
		t.Fatal("cannot compress the backup")
	}

	plain := archive.String()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, plain) }))
	defer server.Close()

	api, err := newClient(contexts.Endpoint{Server: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	c := &invocation{ctx: t.Context(), api: api}
	keyFile := filepath.Join(t.TempDir(), "backup.key")

	if got, err := c.downloadBackup("state.tar.gz", keyFile); string(got) != plain || err != nil {
		t.Errorf("a plain backup is %q, %v, want %q", got, err, plain)
	}
	if got, err := c.downloadBackup("state.tar.gz.age", keyFile); err == nil || !strings.Contains(err.Error(), "Cannot encrypt") {
		t.Errorf("without a key, the backup is %q, %v, want an error", got, err)
	}

	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(keyFile, []byte(key.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	encrypted, err := c.downloadBackup("state.tar.gz.age", keyFile)
	if err != nil || bytes.Contains(encrypted, []byte(plain)) {
		t.Fatalf("the backup is %q, %v, want it encrypted", encrypted, err)
	}
	opened, err := backupkey.Open(bytes.NewReader(encrypted), keyFile)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(opened); string(got) != plain || err != nil {
		t.Errorf("the decrypted backup is %q, %v, want %q", got, err, plain)
	}
}
