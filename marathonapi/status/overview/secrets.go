package overview

import (
	"context"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// Secrets gives the API the use of the server's key. It has no method that returns a value.
type Secrets interface {
	// KeyIDs returns the IDs of the server's keys from the oldest to the newest, or the reason why the server has none.
	KeyIDs() ([]string, error)
	// Encrypt returns a copy of a secret that holds the encrypted value. It fails if the server's keys are not the cluster's.
	Encrypt(ctx context.Context, v *state.View, secret state.Secret, value []byte) (*state.Secret, error)
	// RotateKey requests a new key for all servers, and returns the number of keys that this server will then have.
	RotateKey(ctx context.Context) (keys int, err error)
	// CheckStored returns the reason why a source cannot be read in a state, or nil. The source's MayBeStored must be true.
	CheckStored(ctx context.Context, v *state.View, source offers.SecretSource) error
	// HasFile reports whether --secrets_dir has a readable file with this path.
	HasFile(ctx context.Context, path string) bool
}

// UsersWithOldValue returns the users of a secret that have an instance with an earlier value of it.
func (s *Service) UsersWithOldValue(r access.Request, secret types.Secret) (outdated []core.PathID) {
	isThisSecret := func(old explain.ChangedSecret) bool {
		return old.Source.MayBeStored() && old.Source.Path == secret.Path
	}
	for _, id := range secret.UsedBy {
		finder := explain.NewOldSecretFinder(&r.Snap.View, s.Offers.Secrets)
		for i := range r.Snap.InstancesOf(id) {
			if slices.ContainsFunc(finder.Find(i), isThisSecret) {
				outdated = append(outdated, id)
				break
			}
		}
	}
	return outdated
}

// StoredSecretUses returns the uses of the sources that a stored secret provides or would provide, by path.
func (s *Service) StoredSecretUses(v *state.View) map[string][]observed.SecretUse {
	byPath := map[string][]observed.SecretUse{}
	for _, use := range observed.SecretUses(v, s.Offers.Secrets) {
		if use.Source.MayBeStored() {
			byPath[use.Source.Path] = append(byPath[use.Source.Path], use)
		}
	}
	return byPath
}

// DescribeSecret returns the facts about a stored secret that the client may see, without its value.
func (s *Service) DescribeSecret(r access.Request, secret *state.Secret, uses []observed.SecretUse) types.Secret {
	described := types.Secret{
		Path:      secret.Path,
		Source:    offers.ProviderStadion + ":" + secret.Path,
		UpdatedAt: secret.UpdatedAt,
		UpdatedBy: secret.UpdatedBy,
		UsedBy:    visibleOwners(r, uses),
	}
	if policy := s.Offers.Secrets; policy != nil && (offers.SecretSource{Provider: policy.Default}).MayBeStored() {
		described.Source = secret.Path
	}

	for _, id := range described.UsedBy {
		if spec, exists := r.Snap.Spec(id); exists && deployments.RestartsForSecrets(spec) {
			described.Restarts = append(described.Restarts, id)
		}
	}
	return described
}

// visibleOwners returns the sorted IDs of the definitions in uses that the client may view.
func visibleOwners(r access.Request, uses []observed.SecretUse) []core.PathID {
	owners := []core.PathID{}
	for _, use := range uses {
		if r.MayView(use.Owner) {
			owners = append(owners, use.OwnerID())
		}
	}

	slices.Sort(owners)
	return slices.Compact(owners)
}

// ListIDs formats the first few IDs for a message.
func ListIDs(ids []core.PathID) string {
	names := make([]string, len(ids))
	for n, id := range ids {
		names[n] = string(id)
	}
	return format.List(names, maxListedSecrets)
}

// maxListedSecrets is the number of secrets, or of their users, that a message names.
const maxListedSecrets = 5
