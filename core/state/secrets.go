package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// SecretStatus records whether the leader's cache holds the value of a secret. It is kept only in memory.
type SecretStatus struct {
	IsAvailable bool
	Error       string         // why the value is unavailable; empty during the first read
	IsMissing   bool           // the provider works, but does not have the secret
	Since       core.Timestamp // when the value became unavailable or was first requested
	Hosts       string         // the names of apps in the value; see discovery.JoinHosts
}

// SecretVersion identifies the last known value of a secret without revealing anything about that value.
type SecretVersion struct {
	// Number is the provider's version number, or the modification time of a file in Unix milliseconds. It is 0 if
	// the provider has no versions.
	Number int64 `json:"number"`
	// ChangedAt is the time at which a leader last read a changed value. It is 0 if no change has been seen.
	ChangedAt core.Timestamp `json:"changedAt,omitempty"`
}

// TableSecretVersion holds the versions of the secrets in use, by source.
var TableSecretVersion = declareTable("secret-versions", schema[*SecretVersion]{
	load: func(s *State, key string, v *SecretVersion) { ordered.Put(&s.secretVersions, key, v) },
	rows: func(v *View, add func(string, *SecretVersion)) { addAll(&v.secretVersions, add) },
})

// SecretStatus returns the status of a secret, or false if the secret has not been requested. The source must be in
// canonical form.
func (v *View) SecretStatus(source string) (SecretStatus, bool) {
	return ordered.Get(&v.secretStatuses, source)
}

// HasFailedSecret reports whether any secret's status has an error.
func (v *View) HasFailedSecret() bool {
	for status := range valuesWithPrefix(&v.secretStatuses, "") {
		if status.Error != "" {
			return true
		}
	}
	return false
}

// SetSecretStatus records the status of a secret.
func (s *State) SetSecretStatus(source string, status SecretStatus) {
	ordered.Put(&s.secretStatuses, source, status)
}

// DropSecretStatus deletes the status of a secret.
func (s *State) DropSecretStatus(source string) { ordered.Delete(&s.secretStatuses, source) }

// SecretVersion returns the stored version of a secret, or false if it has never been read.
func (v *View) SecretVersion(source string) (*SecretVersion, bool) {
	return ordered.Get(&v.secretVersions, source)
}

// SecretVersions iterates over the stored versions, ordered by source.
func (v *View) SecretVersions() iter.Seq2[string, *SecretVersion] {
	return entriesWithPrefix(&v.secretVersions, "")
}

// PutSecretVersion stores the version of a secret.
func (s *State) PutSecretVersion(source string, version *SecretVersion) {
	ordered.Put(&s.secretVersions, source, version)
	s.record(TableSecretVersion, source, version)
}

// RemoveSecretVersion deletes the stored version of a secret.
func (s *State) RemoveSecretVersion(source string) {
	if _, had := ordered.Delete(&s.secretVersions, source); had {
		s.record(TableSecretVersion, source, nil)
	}
}

// SecretOwner returns the path that determines which secrets an instance may use. For an app or pod, this is its ID.
// For a run, it is the permission path of the job that defines the run's task.
func (v *View) SecretOwner(i *core.Instance) core.PathID {
	r, isRun := v.LiveRun(i.Spec)
	if !isRun {
		return i.Spec
	}

	if j, t := v.TaskOf(r); t != nil && r.Element != nil {
		if step := j.Workflow.Step(r.Element.Step); step.Task == nil {
			return step.Job.Path()
		}
	}
	return r.Job.Path()
}
