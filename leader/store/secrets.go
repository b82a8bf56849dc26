package store

import (
	"context"
	"fmt"
	"slices"

	"stadion/core/state"
)

// ReplaceSecrets replaces each secret in the archive with the result of a function, which must keep the secret's path.
func (a *Archive) ReplaceSecrets(ctx context.Context, replace func(*state.Secret) *state.Secret) error {
	pairs, err := rewriteState(ctx, a.pairs, func(st *state.State) {
		for _, secret := range slices.Collect(st.Secrets("")) {
			st.PutSecret(replace(secret))
		}
	})
	if err != nil {
		return fmt.Errorf("replace the secrets in the backup: %w", err)
	}

	a.pairs = pairs
	return nil
}
