package overview

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// keyProblems returns sentences about the stored secrets that have an older key, or one that the leader lacks.
func (s *Service) keyProblems(r access.Request) (problems []string) {
	keyIDs, _ := s.Secrets.KeyIDs() // Without a key, every secret is unreadable.
	unreadable, outdated := SecretsWithoutNewestKey(r, keyIDs)
	if len(outdated) > 0 {
		problems = append(problems, fmt.Sprintf("These secrets are still encrypted with an older key: %s. The rotation finishes once "+
			"every server has the new key.", format.List(outdated, maxListedSecrets)))
	}
	if len(unreadable) > 0 {
		problems = append(problems, fmt.Sprintf("The leader lacks the key that has encrypted these secrets: %s. Give all servers "+
			"that key, or set the secrets again.", format.List(unreadable, maxListedSecrets)))
	}
	return problems
}

// secretProblems describes the secrets that the client's definitions could not get for their next tasks. A secret that does not
// exist concerns only its team. Any other failure, such as an outage of Vault, needs an operator.
func (s *Service) secretProblems(r access.Request) []types.Problem {
	failing := s.failingSecretUses(r)
	missing := map[string][]observed.SecretUse{}
	for source, uses := range failing {
		if status, _ := r.Snap.SecretStatus(source); status.IsMissing {
			missing[source] = uses
			delete(failing, source)
		}
	}

	problems := types.ClusterProblems(types.AlertClusterProblem, describeFailingSecrets(r, failing)...)
	for _, message := range describeFailingSecrets(r, missing) {
		// One message covers all users of a secret, so it has no single subject.
		problems = append(problems, types.Problem{Kind: types.ProblemSecret, Message: message})
	}
	return problems
}

func describeFailingSecrets(r access.Request, failing map[string][]observed.SecretUse) (problems []string) {
	for n, source := range slices.Sorted(maps.Keys(failing)) {
		if n == maxListedSecrets {
			return append(problems, fmt.Sprintf("Further secrets that are unavailable: %d.", len(failing)-n))
		}

		status, _ := r.Snap.SecretStatus(source)
		problems = append(problems, explain.DescribeUnavailableSecret(ListIDs(visibleOwners(r, failing[source])), source, status))
	}
	return problems
}

// SecretsWithoutNewestKey returns the paths of the visible secrets that none of the keys has encrypted, and of those with an older key.
func SecretsWithoutNewestKey(r access.Request, keyIDs []string) (unreadable, outdated []string) {
	for secret := range r.Snap.Secrets("") {
		hasNewestKey := len(keyIDs) > 0 && secret.KeyID == keyIDs[len(keyIDs)-1]
		if hasNewestKey || !r.MayViewSecret(secret) {
			continue
		}

		if slices.Contains(keyIDs, secret.KeyID) {
			outdated = append(outdated, secret.Path)
		} else {
			unreadable = append(unreadable, secret.Path)
		}
	}
	return unreadable, outdated
}

// failingSecretUses returns the visible uses of the secrets that the leader has failed to read, by source.
func (s *Service) failingSecretUses(r access.Request) map[string][]observed.SecretUse {
	if !r.Snap.HasFailedSecret() { // Every page of the UI calls this function, so the usual case must not scan the definitions.
		return nil
	}

	failing := map[string][]observed.SecretUse{}
	for _, use := range observed.SecretUses(&r.Snap.View, s.Offers.Secrets) {
		source := use.Source.String()
		if status, _ := r.Snap.SecretStatus(source); status.Error != "" && r.MayView(use.Owner) {
			failing[source] = append(failing[source], use)
		}
	}
	return failing
}

// SourceProblem returns the reason why a secret cannot be read, or "" if none is known. It does not contact Vault, so it knows
// only the Vault secrets that the leader has already tried to read.
func (s *Service) SourceProblem(r access.Request, source offers.SecretSource) string {
	if !source.MayBeStored() {
		status, _ := r.Snap.SecretStatus(source.String())
		return status.Error
	}

	if err := s.Secrets.CheckStored(r.Ctx, &r.Snap.View, source); err != nil {
		return err.Error()
	}
	return ""
}

// SecretsToRestore returns the deleted secrets that the definitions in a backup need, and a warning that names them. A restore
// leaves all other secrets as they are, so that it undoes no rotation.
func (s *Service) SecretsToRestore(current, backup *state.View) (secrets []*state.Secret, warnings []string) {
	keyIDs, _ := s.Secrets.KeyIDs() // Without a key, no secret is worth restoring.
	uses := s.StoredSecretUses(backup)

	var paths, unreadable []string
	for secret := range backup.Secrets("") {
		if _, exists := current.Secret(secret.Path); exists || len(uses[secret.Path]) == 0 {
			continue
		}

		if slices.Contains(keyIDs, secret.KeyID) {
			secrets = append(secrets, secret)
			paths = append(paths, secret.Path)
		} else {
			unreadable = append(unreadable, secret.Path)
		}
	}

	if len(paths) > 0 {
		warnings = append(warnings, fmt.Sprintf("The restored definitions use these deleted secrets, which return with their values "+
			"from the backup: %s. All other secrets keep their values.", format.List(paths, maxListedSecrets)))
	}
	if len(unreadable) > 0 {
		warnings = append(warnings, fmt.Sprintf("These deleted secrets do not return, because the leader lacks the key from the time of "+
			"the backup: %s. Add that key at the start of --secrets_key_file, or set them again.",
			format.List(unreadable, maxListedSecrets)))
	}
	return secrets, warnings
}

// RemainingSecretWarnings returns one warning if a change deletes groups or apps whose directories hold stored secrets. The next
// group with the same name could read them.
func RemainingSecretWarnings(r access.Request, ch core.Change, target core.Tree) []types.Warning {
	if len(ch.Remove)+len(ch.RemoveGroups) == 0 {
		return nil
	}

	var paths []string
	owners := map[string]bool{}
	for secret := range r.Snap.Secrets("") {
		// The secret's own directory need not be a group.
		owner := core.PathID("/" + secret.Path).Parent()
		for owner != core.Root && !access.IsInTree(&r.Snap.View, owner) {
			owner = owner.Parent()
		}

		if owner != core.Root && !access.IsInTree(target, owner) && r.MayViewSecret(secret) {
			paths = append(paths, secret.Path)
			owners[string(owner)] = true
		}
	}

	if len(paths) == 0 {
		return nil
	}

	deleted := slices.Sorted(maps.Keys(owners))
	message := fmt.Sprintf("%s %s deleted, but these secrets remain: %s",
		format.List(deleted, maxListedSecrets), format.IsAre(len(deleted)), format.List(paths, maxListedSecrets))
	return []types.Warning{{ID: core.PathID(deleted[0]), Kind: types.WarningRemainingSecret, Message: message,
		Remedy: fmt.Sprintf(`delete the secrets of a group with "stadion secret delete %s/"`, deleted[0])}}
}
