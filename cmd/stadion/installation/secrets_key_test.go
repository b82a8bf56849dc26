package installation

import (
	"bytes"
	"os"
	"testing"
)

func TestServiceDerivesOnlyAMissingSecretsKey(t *testing.T) {
	s := &Service{Layout: Layout{Root: t.TempDir()}}
	l := s.Layout
	failOnError(t, l.MakeDir(ConfigDir, Access{Mode: 0o700}))
	failOnError(t, l.createBackupKey())
	want, err := DeriveSecretsKey(readFile(t, l, BackupKeyFile), 0)
	failOnError(t, err)
	failOnError(t, s.ensureSecretsKey(t.Context(), Machine{}))

	failOnError(t, os.Remove(l.Path(BackupKeyFile)))
	failOnError(t, l.createBackupKey())
	failOnError(t, s.ensureSecretsKey(t.Context(), Machine{}))
	if !bytes.Equal(readFile(t, l, SecretsKeyFile), want) {
		t.Error("the key for secrets was not derived from the first backup key")
	}

	failOnError(t, l.WriteSecretsKey())
	if bytes.Equal(readFile(t, l, SecretsKeyFile), want) {
		t.Error("two backup keys yield the same key for secrets")
	}
}
