package secrets

import (
	"bytes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"golang.org/x/crypto/chacha20poly1305"

	"stadion/core/state"
)

const (
	minKeyBytes = 32 // in a key file, without surrounding white space
	keyIDBytes  = 8
)

// ErrNoKey means that the server was started without a key.
var ErrNoKey = errors.New("the server has no key for secrets; start all servers with the same --secrets_key_file")

// Key encrypts the values of stored secrets with XChaCha20-Poly1305. The path of a secret is authenticated together with its
// value, so a value cannot be moved to a path that other apps may use.
type Key struct {
	ID   string // identifies the key without revealing it
	aead cipher.AEAD
}

// parseKey returns the key for one section of a key file, which may be any random string of sufficient length.
func parseKey(contents []byte) (*Key, error) {
	contents = bytes.TrimSpace(contents)
	if len(contents) < minKeyBytes {
		return nil, fmt.Errorf(`the key for secrets has fewer than %d characters; create one with "openssl rand -base64 32"`, minKeyBytes)
	}

	derived, err := hkdf.Key(sha256.New, contents, nil, "stadion stored secrets", keyIDBytes+chacha20poly1305.KeySize)
	if err != nil {
		return nil, fmt.Errorf("derive the key for secrets: %w", err)
	}
	aead, err := chacha20poly1305.NewX(derived[keyIDBytes:])
	if err != nil {
		return nil, fmt.Errorf("load the key for secrets: %w", err)
	}
	return &Key{ID: hex.EncodeToString(derived[:keyIDBytes]), aead: aead}, nil
}

// Encrypt returns a copy of a secret that holds the given value.
func (k *Key) Encrypt(secret state.Secret, value []byte) *state.Secret {
	nonce := make([]byte, k.aead.NonceSize())
	_, _ = rand.Read(nonce) // It never returns an error.

	secret.KeyID = k.ID
	secret.Ciphertext = k.aead.Seal(nonce, nonce, value, []byte(secret.Path))
	return &secret
}

// Decrypt returns the value of a secret.
func (k *Key) Decrypt(secret *state.Secret) ([]byte, error) {
	if secret.KeyID != k.ID {
		return nil, withdrawnf("it was encrypted with another key; give the servers that key, or set the secret again")
	}

	nonceSize := min(k.aead.NonceSize(), len(secret.Ciphertext))
	nonce := make([]byte, k.aead.NonceSize()) // Open panics if a truncated ciphertext yields a short nonce.
	copy(nonce, secret.Ciphertext)

	value, err := k.aead.Open(nil, nonce, secret.Ciphertext[nonceSize:], []byte(secret.Path))
	if err != nil {
		return nil, withdrawnf("its stored value is damaged; set the secret again")
	}
	return value, nil
}
