package installation

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
)

// DeriveSecretsKey returns the contents of SecretsKeyFile for the contents of BackupKeyFile. The result does not reveal the
// backup key.
func DeriveSecretsKey(backupKey []byte) ([]byte, error) {
	identity, err := parseBackupKey(backupKey)
	if err != nil {
		return nil, err
	}

	key, err := hkdf.Key(sha256.New, []byte(identity.String()), nil, "stadion secrets key", sha256.Size)
	if err != nil {
		return nil, fmt.Errorf("derive the key for secrets: %w", err)
	}
	return []byte(base64.StdEncoding.EncodeToString(key) + "\n"), nil
}

// WriteSecretsKey derives SecretsKeyFile from this machine's BackupKeyFile, and replaces any other key.
func (l Layout) WriteSecretsKey() error {
	backupKey, err := l.Read(BackupKeyFile)
	if err != nil {
		return fmt.Errorf("%w; put a copy of that file back on the server", err)
	}

	key, err := DeriveSecretsKey(backupKey)
	if err != nil {
		return err
	}
	return l.Write(SecretsKeyFile, key, ForServer)
}

// ensureSecretsKey creates a missing SecretsKeyFile, as after an upgrade. It keeps an existing key, which may be the only one
// that can decrypt the secrets if the backup key has been replaced by mistake.
func (s *Service) ensureSecretsKey(context.Context, Machine) error {
	if s.Layout.Has(SecretsKeyFile) {
		return nil
	}
	return s.Layout.WriteSecretsKey()
}
