package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/core"
	"stadion/core/periodic"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/secrets"
)

// A key file can hold several keys, and each server reports their IDs. The leader selects the newest key that the standbys also have,
// and encrypts all stored secrets with it. To rotate the key, an operator adds a key to each server's file, in any order.

// keyCheckInterval is the time between two searches for secrets with an older key.
const keyCheckInterval = 2 * time.Second

// keySet is a set of IDs of keys.
type keySet map[string]bool

// usedKeys returns the keys that have encrypted the stored secrets.
func usedKeys(v *state.View) keySet {
	used := keySet{}
	for secret := range v.Secrets("") {
		used[secret.KeyID] = true
	}
	return used
}

func (s keySet) containsAny(ids []string) bool {
	return slices.ContainsFunc(ids, func(id string) bool { return s[id] })
}

// serverKeys maps each server's address to its key IDs, oldest first. The list is empty if the server has not reported its keys.
type serverKeys map[string][]string

// keysOf returns this server's keys together with those in the reports of the other servers.
func (h *healthCheck) keysOf(own []string, reports map[string]*serverReport) serverKeys {
	keys := serverKeys{}
	for address, report := range reports {
		if report == nil {
			keys[address] = nil
		} else if report.Secrets.KeyIDs != "" {
			keys[address] = strings.Fields(report.Secrets.KeyIDs)
		}
	}
	keys[h.identity] = own
	return keys
}

// countHolders returns the number of servers that have a key.
func (k serverKeys) countHolders(id string) (holders int) {
	for _, ids := range k {
		if slices.Contains(ids, id) {
			holders++
		}
	}
	return holders
}

// holdings maps each key that a leader needs to whether the given server has it. If no secret is stored yet, a leader needs the keys
// that most servers have.
func (k serverKeys) holdings(address string, used keySet) map[string]bool {
	holds := map[string]bool{}
	for _, ids := range k {
		for _, id := range ids {
			if used[id] || (len(used) == 0 && 2*k.countHolders(id) > len(k)) {
				holds[id] = slices.Contains(k[address], id)
			}
		}
	}
	return holds
}

// selectKey returns the index of the leader's key with which to encrypt. It returns an error if none of its keys is safe to use.
func (k serverKeys) selectKey(leader string, used keySet) (int, error) {
	own := k[leader]
	if !used.containsAny(own) {
		for _, address := range slices.Sorted(maps.Keys(k)) {
			if used.containsAny(k[address]) {
				return 0, fmt.Errorf("the leader lacks the key of the stored secrets, which %s has", address)
			}
		}
	}

	// A server that has not reported its keys may have only the previous key.
	unknown := 0
	for _, ids := range k {
		if len(ids) == 0 {
			unknown++
		}
	}

	// Select a new key once as many servers have it as have the previous key. Never return to an older key, because it may have leaked.
	selected := 0
	for n, id := range own {
		if used[id] || k.countHolders(id) >= k.countHolders(own[selected])+unknown {
			selected = n
		}
	}

	if id := own[selected]; !used[id] && 2*k.countHolders(id) <= len(k) {
		if unknown > 0 {
			return 0, errors.New("some servers have not reported their keys for secrets yet")
		}
		return 0, errors.New("the leader's key for secrets is not that of most servers")
	}
	return selected, nil
}

// encryptionKey returns the key with which the leader must encrypt.
func (h *healthCheck) encryptionKey(ctx context.Context, keys secrets.Keyring, used keySet) (*secrets.Key, error) {
	if used[keys.Newest().ID] { // This is the usual case, which needs no request.
		return keys.Newest(), nil
	}

	// Without the reports of the other servers, the leader would count itself as the majority.
	reports, _, err := h.readReports(ctx)
	if err != nil || len(reports) == 0 {
		return nil, errors.New("the leader cannot compare its key with those of the other servers at the moment")
	}

	n, err := h.keysOf(keys.IDs(), reports).selectKey(h.identity, used)
	if err != nil {
		return nil, err
	}
	return keys[n], nil
}

// clusterSecrets implements overview.Secrets. It adds the methods that depend on the other servers.
type clusterSecrets struct {
	Secrets
	health *healthCheck
}

// Encrypt implements overview.Secrets.
func (c clusterSecrets) Encrypt(ctx context.Context, v *state.View, secret state.Secret, value []byte) (*state.Secret, error) {
	keys, err := secrets.ReadKeyring(c.KeyFile)
	if err != nil {
		return nil, err
	}
	used := usedKeys(v)
	key, err := c.health.encryptionKey(ctx, keys, used)
	if err != nil {
		return nil, err
	}

	// An unknown key may be a mistake, or the replacement for a lost key. The user confirms the loss by overwriting an existing secret.
	_, exists := v.Secret(secret.Path)
	if !exists && len(used) > 0 && !used.containsAny(keys.IDs()) {
		return nil, errors.New("no server has the key of the stored secrets; restore that key, or set those secrets again first")
	}
	return key.Encrypt(secret, value), nil
}

// RotateKey implements overview.Secrets.
func (c clusterSecrets) RotateKey(ctx context.Context) (keys int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, reportWriteTimeout)
	defer cancel()

	cluster := &installation.Cluster{Etcd: c.health.client}
	isDerived, err := cluster.DerivesSecretsKey(ctx, c.KeyFile)
	if err != nil {
		return 0, core.Errorf(core.Unavailable, "Cannot rotate the key: %v.", err)
	}
	if !isDerived {
		return 0, core.Errorf(core.Conflict, "Neither setup nor the Helm chart has created the key of this cluster. Append a line "+
			"with %q and a new key to %s on every server.", secrets.KeySeparator, cmp.Or(c.KeyFile, "--secrets_key_file"))
	}

	ids, err := c.KeyIDs()
	if err != nil {
		return 0, core.Errorf(core.Conflict, "Cannot rotate the key: %v.", err)
	}
	if err := cluster.RequestKeyRotations(ctx, len(ids)); err != nil {
		return 0, core.Errorf(core.Unavailable, "Cannot rotate the key: %v.", err)
	}
	return len(ids) + 1, nil
}

// maintainEncryption runs until ctx is canceled. It reports the keys in use to the health check, which compares the servers. It also
// encrypts the stored secrets again when there is a new key.
func (t *term) maintainEncryption(ctx context.Context) {
	defer t.front.health.usedKeys.Store(nil)
	for {
		view := &t.loop.Snapshot().View
		used := usedKeys(view)
		t.front.health.usedKeys.Store(&used)

		// The status of the cluster names the secrets that keep an older key.
		if err := t.reencryptSecrets(ctx, view, used); err != nil {
			t.log.Debug("cannot encrypt the secrets with the newest key; retrying", zap.Error(err))
		}

		if !periodic.Sleep(ctx, keyCheckInterval) {
			return
		}
	}
}

// reencryptSecrets moves all readable secrets to the current key.
func (t *term) reencryptSecrets(ctx context.Context, view *state.View, used keySet) error {
	if len(used) == 0 {
		return nil
	}
	keys, err := secrets.ReadKeyring(t.opts.Secrets.KeyFile)
	if err != nil {
		return err
	}
	if older := keys[:len(keys)-1]; !used.containsAny(older.IDs()) {
		return nil
	}
	key, err := t.front.health.encryptionKey(ctx, keys, used)
	if err != nil {
		return err
	}

	for secret := range view.Secrets("") {
		if secret.KeyID == key.ID {
			continue
		}
		value, err := keys.Decrypt(secret)
		if err != nil {
			continue // One unreadable secret must not hold back the others.
		}

		if _, err := t.loop.Submit(ctx, machine.ReencryptSecret{Secret: *key.Encrypt(*secret, value)}); err != nil {
			return err
		}
		t.log.Info("encrypted a secret with a new key", zap.String("secret", secret.Path), zap.String("keyId", key.ID))
	}
	return nil
}
