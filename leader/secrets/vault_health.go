package secrets

import (
	"context"
	"errors"
	"fmt"
)

// ErrSealed is the result of Check while Vault is sealed.
var ErrSealed = errors.New("the Vault server is sealed")

// Check returns ErrSealed if Vault is sealed, and another error if it is unreachable or the server's last login has
// failed. The error contains no credentials.
func (v *Vault) Check(ctx context.Context) error {
	// The status of the seal exists only in the root namespace.
	status, err := v.client.WithNamespace("").Sys().SealStatusWithContext(ctx)
	if err == nil && status.Sealed {
		return ErrSealed
	}
	// A proxy in front of Vault may deny this path, so an error response does not count as an outage.
	if err != nil && statusOf(describeRequestError(err)) == 0 {
		return describeRequestError(err)
	}

	// The lock is held during a login, whose result is not known yet.
	if !v.mu.TryLock() {
		return nil
	}
	defer v.mu.Unlock()
	if v.login.err != nil {
		return fmt.Errorf("the last login failed: %w", v.login.err)
	}
	return nil
}
