package secrets

import (
	"context"
	"errors"

	"stadion/core/state"
)

// Stored is a Provider for the secrets that were set through the API.
type Stored struct {
	// KeyFile is read for each value, so that a key can be provided or corrected while the server runs.
	KeyFile string
	Lookup  func(path string) (*state.Secret, bool)
	// Files provides the secrets that Lookup does not find. It may be empty.
	Files Files
}

// Read returns the value of a secret. It ignores the key, which is already part of the path. It never falls back to a file
// if the stored secret cannot be decrypted, because the file may have an older value.
func (s Stored) Read(ctx context.Context, path, _ string) (Value, error) {
	secret, isStored := s.Lookup(path)
	if !isStored {
		return s.readFile(ctx, path)
	}

	keys, err := ReadKeyring(s.KeyFile)
	if err != nil {
		return Value{}, err
	}
	data, err := keys.Decrypt(secret)
	return Value{Data: data, Version: int64(secret.UpdatedAt)}, err
}

func (s Stored) readFile(ctx context.Context, path string) (Value, error) {
	if s.Files == "" {
		return Value{}, missingf(`it has not been set; run "stadion secret set %s"`, path)
	}

	value, err := s.Files.Read(ctx, path, "")
	if errors.Is(err, errNoFile) && s.KeyFile != "" {
		return Value{}, missingf(`%v; create it, or run "stadion secret set %s"`, err, path)
	}
	return value, err
}
