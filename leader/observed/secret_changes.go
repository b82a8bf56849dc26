package observed

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// An external provider may return a new value for every read, and each restart reads it again. These limits slow that loop down,
// but still allow three quick changes, such as a new certificate, then its key, and then a correction.
const (
	maxSecretRestarts   = 3
	secretRestartWindow = 10 * time.Minute
)

// SecretChange is the latest change among the secrets of a definition. It is zero if none has changed.
type SecretChange struct {
	Name     string // of the secret in the definition
	At       core.Timestamp
	IsStored bool // a user has set the value through the API
}

// LatestSecretChange returns the latest change among the secrets of a definition. The result is zero while any of them is
// unavailable, because no new task could start.
func LatestSecretChange(cluster *state.View, policy *offers.SecretPolicy, spec core.RunSpec) (latest SecretChange) {
	for name, source := range policy.ReadSources(offers.SecretsOf(spec)) {
		if status, _ := cluster.SecretStatus(source.String()); !status.IsAvailable {
			return SecretChange{}
		}

		if version, ok := cluster.SecretVersion(source.String()); ok && version.ChangedAt > latest.At {
			_, isStored := cluster.Secret(source.Path)
			latest = SecretChange{Name: name, At: version.ChangedAt, IsStored: isStored && source.MayBeStored()}
		}
	}
	return latest
}

// IsMissingIn reports whether an instance was launched before the change and is meant to keep running.
func (c SecretChange) IsMissingIn(i *core.Instance) bool {
	wasStagedBefore := len(i.Tasks) > 0 && i.Tasks[0].StagedAt < c.At
	return i.Goal == core.GoalRunning && i.IsLaunched() && wasStagedBefore
}

// EarliestRestart returns the time from which the limit on automatic restarts lets an app apply the change, or 0 if no limit
// applies. It counts the stored versions, so the limit survives a failover.
func (c SecretChange) EarliestRestart(cluster *state.View, id core.PathID) core.Timestamp {
	if c.IsStored {
		return 0
	}

	restarts := 0
	for _, version := range slices.Backward(cluster.SpecVersions(id)) {
		if version.SpecVersionInfo().By.User == core.SecretsUser {
			restarts++
		}
		if restarts == maxSecretRestarts {
			return version.SpecVersion().Add(secretRestartWindow)
		}
	}
	return 0
}
