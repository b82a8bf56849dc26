package machine

import (
	"cmp"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// secretVersionRetention is how long a new leader keeps the stored version number of a secret that it has not fetched
// in its own term.
const secretVersionRetention = 10 * time.Minute

// SecretReport describes a change in the leader's cache of secrets. It never contains the value of a secret.
type SecretReport struct {
	Source    offers.SecretSource
	IsEvicted bool   // the cache has dropped the secret because it was not in use
	Error     string // why the value is unavailable; empty if the cache holds it
	IsMissing bool   // the provider works, but does not have the secret
	Version   int64  // see state.SecretVersion
	Change    SecretChange
	Hosts     string // see state.SecretStatus
}

func (SecretReport) event() {}

// SecretChange is the result of comparing the value of a secret with its previous value in the cache.
type SecretChange int8

// The values of SecretChange.
const (
	SecretNotCompared SecretChange = iota // the cache had no previous value
	SecretUnchanged
	SecretChanged
)

// handleSecretReport records the status of a secret, and lets the launch queue check the waiting specs again.
func (m *Machine) handleSecretReport(r SecretReport) {
	source := r.Source.String()
	old, _ := m.state.SecretStatus(source)

	switch {
	case r.IsEvicted:
		m.state.DropSecretStatus(source)
	case r.Error != "":
		m.state.SetSecretStatus(source, state.SecretStatus{Error: r.Error, IsMissing: r.IsMissing, Since: cmp.Or(old.Since, m.now)})
	default:
		m.state.SetSecretStatus(source, state.SecretStatus{IsAvailable: true, Hosts: r.Hosts})
		m.storeSecretVersion(source, r)
	}

	status, _ := m.state.SecretStatus(source)
	if status.Hosts != old.Hosts && m.state.AgentGatewayCounts().All > 0 {
		m.agents.hasPlacementChanged = true
	}
	if r.IsEvicted || status.IsAvailable != old.IsAvailable {
		m.queue.RecheckSecrets()
		m.recheckUnlaunchable()
	}
}

// storeSecretVersion stores the version of a secret and the time of its last change. If the cache had no previous value
// to compare with, as after a failover, only a higher version counts as a change. A lower version is ignored, because
// it typically means that the secret is a file whose copies have different modification times on different servers.
func (m *Machine) storeSecretVersion(source string, r SecretReport) {
	stored, isKnown := m.state.SecretVersion(source)
	switch {
	case !isKnown:
		m.state.PutSecretVersion(source, &state.SecretVersion{Number: r.Version})
	case r.Change == SecretChanged, r.Change == SecretNotCompared && r.Version > stored.Number:
		m.state.PutSecretVersion(source, &state.SecretVersion{Number: r.Version, ChangedAt: m.now})
	case r.Version > stored.Number: // The value is the same, but the next leader would take the higher number for a change.
		m.state.PutSecretVersion(source, &state.SecretVersion{Number: r.Version, ChangedAt: stored.ChangedAt})
	}
}

// rereadSecrets makes launches wait until the cached secrets of a spec have been read again, because users restart an app
// in order to apply a value that they have just changed.
func (m *Machine) rereadSecrets(spec core.RunSpec) {
	for _, source := range m.cfg.Offers.Secrets.ReadSources(offers.SecretsOf(spec)) {
		if status, _ := m.state.SecretStatus(source.String()); status.IsAvailable {
			m.state.SetSecretStatus(source.String(), state.SecretStatus{Since: m.now})
			m.batch.Secrets = append(m.batch.Secrets, source)
			m.queue.RecheckSecrets()
		}
	}
}

// sweepSecretVersions deletes the stored versions of the secrets that are no longer in use.
func (m *Machine) sweepSecretVersions() {
	// A new leader starts with an empty cache, so every secret looks unused at first.
	if m.now.Sub(m.termStartedAt) < secretVersionRetention {
		return
	}

	var unused []string
	for source := range m.state.SecretVersions() {
		if _, isInUse := m.state.SecretStatus(source); !isInUse {
			unused = append(unused, source)
		}
	}

	for _, source := range unused {
		if m.batchLimit.HasCapacity() {
			m.state.RemoveSecretVersion(source)
		}
	}
}

// setAccess records whether an engine requires credentials. If that changes whether secrets may be sent, the launch
// queue checks the waiting specs again.
func (m *Machine) setAccess(c *connection, access *core.MesosAccess) {
	policy := m.cfg.Offers.Secrets
	before := policy.CheckMesos(m.state.Connection(c.engine).Access)
	m.state.SetAccess(c.engine, access)
	after := policy.CheckMesos(access)
	if after == before {
		return
	}

	m.queue.RecheckSecrets()
	m.recheckUnlaunchable()
	if access != nil && after != "" {
		m.log(true, "", "%s", after)
	}
}

// requireAccessCheck holds secrets back if an agent has joined since the last check of the engine.
func (m *Machine) requireAccessCheck(c *connection, agentID string) {
	access := m.state.Connection(c.engine).Access
	if access != nil && access.Problem == "" && !access.ProtectedAgents[agentID] {
		m.setAccess(c, nil)
	}
}

// RequestSecrets requests the secrets of a waiting instance that have not been requested yet. It reports whether all
// values are in the cache. A definition that violates the secret policy gets no values, and neither does an instance
// on a Mesos that may expose them.
func (m planner) RequestSecrets(i *core.Instance, need *offers.Need) bool {
	policy := m.cfg.Offers.Secrets
	isOnMesos := need.Compiled.RunsOn(core.Mesos, i)
	if len(policy.CheckLaunch(m.state.SecretOwner(i), need.Spec, isOnMesos)) > 0 {
		return false
	}
	if isOnMesos && policy.CheckMesos(m.state.Connection(core.Mesos).Access) != "" {
		return false
	}

	areAvailable := true
	for _, source := range policy.ReadSources(offers.SecretsOf(need.Spec)) {
		status, isRequested := m.state.SecretStatus(source.String())
		if !isRequested {
			m.state.SetSecretStatus(source.String(), state.SecretStatus{Since: m.now})
			m.batch.Secrets = append(m.batch.Secrets, source)
		}
		areAvailable = areAvailable && status.IsAvailable
	}

	return areAvailable
}
