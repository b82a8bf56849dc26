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
	derived, err := installation.DeriveSecretsKey(r.oldBackupKey)
	if err != nil {
		return err
	}
	oldKey, err := secrets.ParseKey(derived)
	if err != nil {
		return err
	}
	newKey, err := secrets.ReadKey(r.Layout.Path(installation.SecretsKeyFile))
	if err != nil {
		return err
	}

	return r.backup.ReplaceSecrets(ctx, func(secret *state.Secret) *state.Secret {
		value, err := oldKey.Decrypt(secret)
		if err != nil {
			fmt.Fprintf(r.Out, "  Warning: the secret %q keeps its old encryption: %v.\n", secret.Path, err)
			return secret
		}
		return newKey.Encrypt(*secret, value)
	})
}
