package secrets

import (
	"context"
	"errors"
	"fmt"
)

// Value is the content of a secret.
type Value struct {
	Data []byte
	// Version is the provider's version number, or the modification time of a file in Unix milliseconds. It is 0 if
	// the provider has no versions.
	Version int64
}

// Provider reads secrets. Its errors are shown to users and must not contain values or credentials.
type Provider interface {
	// Read returns the value of a secret. It is safe for concurrent use. If the secret is missing or unusable, or
	// access to it is denied, Read returns an error from missingf or withdrawnf. Any other error counts as an outage, during
	// which the previous value stays in use.
	Read(ctx context.Context, path, key string) (Value, error)
}

// withdrawnError means that the provider is working and has reported that a secret is missing, forbidden or unusable.
// The cached value must no longer be used.
type withdrawnError struct {
	message   string
	isMissing bool
}

func (e withdrawnError) Error() string { return e.message }

func withdrawnf(format string, args ...any) error {
	return withdrawnError{message: fmt.Sprintf(format, args...)}
}

// missingf returns the error for a secret that does not exist.
func missingf(format string, args ...any) error {
	return withdrawnError{message: fmt.Sprintf(format, args...), isMissing: true}
}

func isMissing(err error) bool {
	withdrawn, ok := errors.AsType[withdrawnError](err)
	return ok && withdrawn.isMissing
}

func isWithdrawn(err error) bool { return errors.As(err, new(withdrawnError)) }
