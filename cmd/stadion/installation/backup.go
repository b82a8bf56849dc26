package installation

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/cmd/stadion/backups/backupkey"
	"stadion/core/cafile"
	"stadion/core/textfile"
	"stadion/leader/store"
)

// escrow is the value of escrowKey. It lets a server back up the CA's key without being able to read it.
type escrow struct {
	Recipient      string `json:"recipient"` // the public half of BackupKeyFile
	CA             []byte `json:"ca"`
	EncryptedCAKey []byte `json:"encryptedCAKey"`
}

// Backup is the decrypted installation in a backup. A server has written it, so root must not act on its settings.
type Backup struct {
	CA       []byte            `json:"ca"`       // the contents of CAFile
	CAKey    []byte            `json:"caKey"`    // the contents of CAKeyFile; encrypted a second time in the backup
	Files    map[string][]byte `json:"files"`    // the shared files by their base names
	Gateways []Record          `json:"gateways"` // the machines that run only a gateway
	// Revocations holds the records, the epoch and the revoked token of the agents, by their keys in etcd.
	Revocations map[string][]byte `json:"revocations,omitempty"`
}

// RestoreMachines registers the gateways of a backup and repeats its revocations.
func (c *Cluster) RestoreMachines(ctx context.Context, b Backup) error {
	for _, gateway := range b.Gateways {
		if err := c.Register(ctx, gateway); err != nil {
			return err
		}
	}

	var puts []clientv3.Op
	for key, value := range b.Revocations {
		if isRevocation(key) {
			puts = append(puts, clientv3.OpPut(key, string(value)))
		}
	}

	for batch := range slices.Chunk(puts, agentBatchKeys) {
		if _, err := c.Etcd.Txn(ctx).Then(batch...).Commit(); err != nil {
			return fmt.Errorf("restore the agents: %w", err)
		}
	}
	return nil
}

func (l Layout) createBackupKey() error {
	if l.Has(BackupKeyFile) {
		return nil
	}
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return err
	}
	return l.Write(BackupKeyFile, []byte(identity.String()+"\n"), RootOnly)
}

// EnableBackups makes all later backups include the installation, unless they already do.
func (c *Cluster) EnableBackups(ctx context.Context) error {
	return c.update(ctx, escrowKey, func(current []byte) ([]byte, error) {
		if current != nil {
			return current, nil
		}

		// A missing key must not block a recovery.
		if err := c.Layout.createBackupKey(); err != nil {
			return nil, err
		}
		key, err := c.Layout.Read(BackupKeyFile)
		if err != nil {
			return nil, err
		}
		identity, err := backupkey.Parse(key)
		if err != nil {
			return nil, err
		}

		ca, err := c.Layout.Read(CAFile)
		if err != nil {
			return nil, err
		}
		caKey, err := c.Layout.Read(CAKeyFile)
		if err != nil {
			return nil, err
		}

		e := escrow{Recipient: identity.Recipient().String(), CA: ca}
		e.EncryptedCAKey, err = backupkey.Encrypt(bytes.NewReader(caKey), e.Recipient)
		if err != nil {
			return nil, err
		}
		return json.Marshal(e)
	})
}

// BackupReader returns the function for store.Options.ReadInstallation. Its result is nil unless setup has created the cluster.
func BackupReader(etcd *clientv3.Client) func(context.Context, int64) (*store.Installation, error) {
	return func(ctx context.Context, revision int64) (*store.Installation, error) {
		ctx, cancel := context.WithTimeout(ctx, taskTimeout)
		defer cancel()

		response, err := etcd.Get(ctx, KeyPrefix, clientv3.WithPrefix(), clientv3.WithRev(revision))
		if errors.Is(err, rpctypes.ErrPermissionDenied) { // The etcd of setup has no permissions.
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read the users and settings: %w", err)
		}
		return encryptInstallation(response)
	}
}

// RecipientReader returns a function that returns the public half of BackupKeyFile, or "" if the cluster has no such key.
func RecipientReader(etcd *clientv3.Client) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, taskTimeout)
		defer cancel()

		// The value never changes, and the last backup before the loss of a quorum must still be uploaded.
		response, err := etcd.Get(ctx, escrowKey, clientv3.WithSerializable())
		switch {
		case errors.Is(err, rpctypes.ErrPermissionDenied): // The etcd of setup has no permissions.
			return "", nil
		case err != nil:
			return "", fmt.Errorf("read the public key for backups from etcd: %w", err)
		case len(response.Kvs) == 0:
			return "", nil
		}

		var e escrow
		if err := json.Unmarshal(response.Kvs[0].Value, &e); err != nil {
			return "", fmt.Errorf("decode %s: %w", escrowKey, err)
		}
		return e.Recipient, nil
	}
}

// checkBackupKey returns an error unless this machine's BackupKeyFile decrypts the cluster's backups. Uploads need only the public
// half, so the loss of the key would otherwise go unnoticed until a recovery.
func checkBackupKey(ctx context.Context, c *Cluster, _ Machine) error {
	recipient, err := RecipientReader(c.Etcd)(ctx)
	if err != nil || recipient == "" {
		return err
	}

	key, err := c.Layout.readBackupKey()
	if err != nil {
		return err
	}
	if key.Recipient().String() != recipient {
		return fmt.Errorf("%s does not decrypt this cluster's backups; copy that file from another server", BackupKeyFile)
	}
	return nil
}

func encryptInstallation(keys *clientv3.GetResponse) (*store.Installation, error) {
	result := &store.Installation{EtcdCluster: keys.Header.ClusterId, EtcdPorts: map[string]int{}}
	backup := Backup{Files: sharedFilesIn(keys), Revocations: map[string][]byte{}}
	var e escrow
	for _, kv := range keys.Kvs {
		var record Record
		var err error
		switch {
		case string(kv.Key) == escrowKey:
			err = json.Unmarshal(kv.Value, &e)
		case string(kv.Key) == rotationsKey:
			result.KeyRotations = parseRotations(kv.Value)
		case isRevocation(string(kv.Key)):
			backup.Revocations[string(kv.Key)] = kv.Value
		case strings.HasPrefix(string(kv.Key), machinesPrefix):
			err = json.Unmarshal(kv.Value, &record)
		}

		switch {
		case err != nil:
			return nil, fmt.Errorf("decode %s: %w", kv.Key, err)
		case record.IsServer:
			result.Servers = append(result.Servers, record.Host)
			result.EtcdPorts[record.Host] = record.EtcdPort
		case record.HasGateway:
			backup.Gateways = append(backup.Gateways, record)
		}
	}

	if e.Recipient == "" {
		return nil, nil
	}

	backup.CA = e.CA
	backup.CAKey = e.EncryptedCAKey
	plain, err := json.Marshal(backup)
	if err != nil {
		return nil, err
	}

	result.CA = digest(decodePEM(certificateBlock, e.CA))
	result.Encrypted, err = backupkey.Encrypt(bytes.NewReader(plain), e.Recipient)
	return result, err
}

// DecryptBackup returns the installation in a backup. The key is the contents of the cluster's BackupKeyFile.
func DecryptBackup(m store.Manifest, key []byte) (*Backup, error) {
	if m.Installation == nil {
		return nil, errors.New(`the backup has no keys, users or settings, because "stadion setup" has not created its cluster`)
	}

	identity, err := backupkey.Parse(key)
	if err != nil {
		return nil, err
	}
	plain, err := decrypt(m.Installation.Encrypted, identity)
	if err != nil {
		return nil, err
	}

	var b Backup
	if err := json.Unmarshal(plain, &b); err != nil {
		return nil, fmt.Errorf("decode the installation in the backup: %w", err)
	}

	b.CAKey, err = decrypt(b.CAKey, identity)
	if err != nil {
		return nil, err
	}
	if _, err := tls.X509KeyPair(b.CA, b.CAKey); err != nil {
		return nil, fmt.Errorf("load the CA in the backup: %w", err)
	}

	maps.DeleteFunc(b.Files, func(name string, _ []byte) bool { return !sharedName.MatchString(name) })
	return &b, nil
}

// RevokeMachines removes everything that the machines of the backup's cluster could use to authenticate: the CA, the trust in
// it, and the gateways with their users.
func (b *Backup) RevokeMachines() {
	var others []byte
	trusted := cafile.ToPEM(b.Files[path.Base(TrustedCAsFile)])
	for block, rest := pem.Decode(trusted); block != nil; block, rest = pem.Decode(rest) {
		if !bytes.Equal(block.Bytes, decodePEM(certificateBlock, b.CA)) {
			others = append(others, pem.EncodeToMemory(block)...)
		}
	}
	b.Files[path.Base(TrustedCAsFile)] = others

	gatewayLines := regexp.MustCompile(`(?m)^` + gatewayUser("") + `.*\n?`)
	for _, name := range []string{path.Base(UsersFile), path.Base(PermissionsFile)} {
		b.Files[name] = gatewayLines.ReplaceAll(textfile.ToUTF8(b.Files[name]), nil)
	}

	*b = Backup{Files: b.Files}
}

func decrypt(encrypted []byte, identity age.Identity) ([]byte, error) {
	r, err := age.Decrypt(bytes.NewReader(encrypted), identity)
	if err != nil {
		return nil, fmt.Errorf("decrypt the backup: %w; use the %s of the cluster that has saved it", err, BackupKeyFile)
	}
	return io.ReadAll(r)
}
