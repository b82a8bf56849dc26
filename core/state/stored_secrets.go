package state

import (
	"iter"
	"path"

	"stadion/core"
	"stadion/core/ordered"
)

// Secret is a secret that was set through the API. The state has only its encrypted value.
type Secret struct {
	Path       string `json:"path"`  // relative, such as shop/db
	KeyID      string `json:"keyId"` // identifies the key that has encrypted the value
	Ciphertext []byte `json:"ciphertext"`
	// UpdatedAt increases with every change, so it also serves as the version of the value.
	UpdatedAt core.Timestamp `json:"updatedAt"`
	UpdatedBy string         `json:"updatedBy,omitempty"`
}

// SecretDirectory returns the ID that owns the secret with the given relative path, such as /shop for shop/db.
func SecretDirectory(secretPath string) core.PathID { return core.PathID(path.Dir("/" + secretPath)) }

// TableSecret holds the encrypted secrets, by path.
var TableSecret = declareTable("secrets", schema[*Secret]{
	key:  func(secret *Secret) string { return secret.Path },
	load: func(s *State, key string, secret *Secret) { ordered.Put(&s.secrets, key, secret) },
	rows: func(v *View, add func(string, *Secret)) { addAll(&v.secrets, add) },
})

// Secret returns the stored secret with the given path.
func (v *View) Secret(secretPath string) (*Secret, bool) { return ordered.Get(&v.secrets, secretPath) }

// Secrets iterates over the stored secrets whose paths begin with a prefix, ordered by path.
func (v *View) Secrets(prefix string) iter.Seq[*Secret] { return valuesWithPrefix(&v.secrets, prefix) }

// PutSecret stores a secret.
func (s *State) PutSecret(secret *Secret) {
	ordered.Put(&s.secrets, secret.Path, secret)
	s.record(TableSecret, secret.Path, secret)
}

// RemoveSecret deletes a stored secret, if it exists.
func (s *State) RemoveSecret(secretPath string) {
	if _, had := ordered.Delete(&s.secrets, secretPath); had {
		s.record(TableSecret, secretPath, nil)
	}
}

// keepNewerSecrets adds the secrets of the current state to a restored state, unless the restored value is newer.
func (s *State) keepNewerSecrets(current *View) {
	for secret := range current.Secrets("") {
		restored, exists := s.Secret(secret.Path)
		if !exists || restored.UpdatedAt <= secret.UpdatedAt {
			s.PutSecret(secret)
		}
	}
}
