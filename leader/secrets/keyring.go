package secrets

import (
	"fmt"
	"os"
	"regexp"

	"stadion/core/state"
)

// KeySeparator is the line between two keys in a key file. A line break is not enough, because a single key may have several lines.
const KeySeparator = "---"

var separatorLine = regexp.MustCompile(`(?m)^` + KeySeparator + `\s*$`)

// Keyring holds the keys of a key file, from the oldest to the newest.
type Keyring []*Key

// ReadKeyring reads the keys in a file. It returns ErrNoKey if the name is empty.
func ReadKeyring(file string) (Keyring, error) {
	if file == "" {
		return nil, ErrNoKey
	}

	contents, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the key for secrets: %w", withoutPath(err))
	}
	return ParseKeyring(contents)
}

// ParseKeyring returns the keys for the contents of a key file. It returns at least one key or an error.
func ParseKeyring(contents []byte) (Keyring, error) {
	var keys Keyring
	for _, section := range separatorLine.Split(string(contents), -1) {
		key, err := parseKey([]byte(section))
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// IDs returns the IDs of the keys in their order.
func (r Keyring) IDs() (ids []string) {
	for _, key := range r {
		ids = append(ids, key.ID)
	}
	return ids
}

// Newest returns the last key.
func (r Keyring) Newest() *Key { return r[len(r)-1] }

// Decrypt returns the value of a secret that any of the keys has encrypted.
func (r Keyring) Decrypt(secret *state.Secret) ([]byte, error) {
	for _, key := range r {
		if key.ID == secret.KeyID {
			return key.Decrypt(secret)
		}
	}
	return r.Newest().Decrypt(secret) // This returns the error about a missing key.
}
