package installation

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/leader/secrets"
)

// Every key for secrets is derived from the backup key and the number of its rotation. etcd and the backups hold only that number, so
// no key crosses the network, and the backup key restores the secrets of every backup. One derived key does not reveal another.

// maxKeyRotations limits the size of SecretsKeyFile.
const maxKeyRotations = 1000

// deriveKey returns the line with the key for secrets after a number of rotations.
func deriveKey(backupKey *age.X25519Identity, rotation int) []byte {
	purpose := "stadion secrets key"
	if rotation > 0 {
		purpose += " " + strconv.Itoa(rotation)
	}

	key, _ := hkdf.Key(sha256.New, []byte(backupKey.String()), nil, purpose, sha256.Size) // It fails only for invalid lengths.
	return []byte(base64.StdEncoding.EncodeToString(key) + "\n")
}

// addRotatedKeys adds the missing keys of the wanted rotations to the contents of a key file. It also returns the number of rotations
// in the result, which is higher than wanted if the file already had further keys.
func addRotatedKeys(contents []byte, backupKey *age.X25519Identity, wanted int) (_ []byte, rotations int) {
	for ; rotations < maxKeyRotations; rotations++ {
		next := deriveKey(backupKey, rotations+1)
		if bytes.Contains(contents, bytes.TrimSpace(next)) {
			continue
		}
		if rotations >= wanted {
			break
		}
		contents = slices.Concat(bytes.TrimSpace(contents), []byte("\n"+secrets.KeySeparator+"\n"), next)
	}
	return contents, rotations
}

// DeriveSecretsKey returns the contents of SecretsKeyFile for the contents of BackupKeyFile, after a number of rotations. The result
// does not reveal the backup key.
func DeriveSecretsKey(backupKey []byte, rotations int) ([]byte, error) {
	identity, err := backupkey.Parse(backupKey)
	if err != nil {
		return nil, err
	}

	contents, _ := addRotatedKeys(deriveKey(identity, 0), identity, rotations)
	return contents, nil
}

func (l Layout) readBackupKey() (*age.X25519Identity, error) {
	contents, err := l.Read(BackupKeyFile)
	if err != nil {
		return nil, fmt.Errorf("%w; put a copy of that file back on the server", err)
	}
	return backupkey.Parse(contents)
}

// WriteSecretsKey derives SecretsKeyFile from this machine's BackupKeyFile. It keeps the rotations of that key, and replaces the keys
// of any other cluster.
func (l Layout) WriteSecretsKey() error {
	backupKey, err := l.readBackupKey()
	if err != nil {
		return err
	}

	first := deriveKey(backupKey, 0)
	if current, _ := l.Read(SecretsKeyFile); bytes.HasPrefix(current, first) {
		return nil
	}
	return l.Write(SecretsKeyFile, first, ForServer)
}

// parseRotations returns the number in a value of rotationsKey, or 0 if it has none.
func parseRotations(value []byte) int {
	rotations, _ := strconv.Atoi(string(value))
	return rotations
}

// DerivesSecretsKey reports whether setup or the Helm chart maintains a server's key file. It needs no Layout.
func (c *Cluster) DerivesSecretsKey(ctx context.Context, keyFile string) (bool, error) {
	if !strings.HasSuffix(keyFile, SecretsKeyFile) {
		return false, nil
	}

	_, revision, err := c.read(ctx, escrowKey)
	if errors.Is(err, rpctypes.ErrPermissionDenied) { // The etcd of setup has no permissions.
		return false, nil
	}
	return revision != 0, err
}

// RequestKeyRotations makes all servers derive the keys of at least this number of rotations. It needs no Layout.
func (c *Cluster) RequestKeyRotations(ctx context.Context, rotations int) error {
	if rotations == 0 {
		return nil
	}
	if rotations > maxKeyRotations {
		return fmt.Errorf("the key for secrets has reached the limit of %d rotations", maxKeyRotations)
	}

	return c.update(ctx, rotationsKey, func(current []byte) ([]byte, error) {
		return []byte(strconv.Itoa(max(parseRotations(current), rotations))), nil
	})
}

// SyncSecretsKey adds the keys of the requested rotations to SecretsKeyFile. It never removes a key.
func (c *Cluster) SyncSecretsKey(ctx context.Context) error {
	value, _, err := c.read(ctx, rotationsKey)
	if err != nil {
		return err
	}
	wanted := parseRotations(value)

	current, err := c.Layout.Read(SecretsKeyFile)
	if wanted == 0 && !bytes.Contains(current, []byte(secrets.KeySeparator)) {
		return nil
	}
	if err != nil {
		return err
	}
	backupKey, err := c.Layout.readBackupKey()
	if err != nil {
		return err
	}

	contents, rotations := addRotatedKeys(current, backupKey, wanted)
	// If the backup key has been replaced by mistake, the operator's copy could not restore the secrets after a rotation.
	if isDerived := bytes.Contains(current, bytes.TrimSpace(deriveKey(backupKey, 0))); !isDerived && !bytes.Equal(contents, current) {
		return fmt.Errorf("%s was not derived from %s; copy both files from another server", SecretsKeyFile, BackupKeyFile)
	}
	if err := c.Layout.Write(SecretsKeyFile, contents, ForServer); err != nil {
		return err
	}
	if rotations == wanted {
		return nil
	}

	// A recovery from an older backup must not bring a replaced key back into use.
	return c.RequestKeyRotations(ctx, rotations)
}

// ensureSecretsKey creates a missing SecretsKeyFile, as after an upgrade. It keeps an existing key, which may be the only one
// that can decrypt the secrets if the backup key has been replaced by mistake.
func (s *Service) ensureSecretsKey(context.Context, Machine) error {
	if s.Layout.Has(SecretsKeyFile) {
		return nil
	}
	return s.Layout.WriteSecretsKey()
}
