package setup

import (
	"context"
	"fmt"

	"stadion/cmd/stadion/installation"
	"stadion/core/state"
	"stadion/leader/secrets"
)

// reencryptSecrets encrypts the secrets in r.backup with this machine's new key. A secret that the old key cannot decrypt
// stays unchanged, because the operator may have provided a key with --secrets_key_file.
func (r *run) reencryptSecrets(ctx context.Context) error {
	derived, err := installation.DeriveSecretsKey(r.oldBackupKey, r.backup.KeyRotations())
	if err != nil {
		return err
	}
	oldKeys, err := secrets.ParseKeyring(derived)
	if err != nil {
		return err
	}
	newKeys, err := secrets.ReadKeyring(r.Layout.Path(installation.SecretsKeyFile))
	if err != nil {
		return err
	}

	return r.backup.ReplaceSecrets(ctx, func(secret *state.Secret) *state.Secret {
		value, err := oldKeys.Decrypt(secret)
		if err != nil {
			fmt.Fprintf(r.Out, "  Warning: the secret %q keeps its old encryption: %v.\n", secret.Path, err)
			return secret
		}
		return newKeys.Newest().Encrypt(*secret, value)
	})
}
