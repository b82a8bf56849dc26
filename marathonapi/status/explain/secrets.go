package explain

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/offers"
)

// maxInstancesInNote is the number of instances that a note names.
const maxInstancesInNote = 3

// SecretWait describes a secret whose value the server does not have.
type SecretWait struct {
	Name   string         `json:"name"` // name of the secret in the definition
	Source string         `json:"source"`
	Error  string         `json:"error,omitempty"` // the provider's error; empty during the first read
	Since  core.Timestamp `json:"since"`
}

// launchSecrets returns the secrets that the first waiting instance needs from a provider.
func (s *situation) launchSecrets() map[string]core.Secret {
	if s.firstWaiting == nil {
		return nil
	}
	return offers.SecretsOf(s.launchSpec)
}

// forbiddenSecret describes the first violation of the secret policy in a stored definition.
func (s *situation) forbiddenSecret() string {
	if len(s.launchSecrets()) == 0 {
		return ""
	}
	v := s.cfg.Secrets.CheckLaunch(s.view.SecretOwner(s.firstWaiting), s.launchSpec, s.canRunOn(core.Mesos))
	if len(v) == 0 {
		return ""
	}
	return fmt.Sprintf("its definition cannot be launched: %s: %s", v[0].Path, v[0].Errors[0])
}

// exposedSecret describes why the secrets of the first waiting instance may not be sent to Mesos.
func (s *situation) exposedSecret() string {
	if len(s.launchSecrets()) == 0 || !s.canRunOn(core.Mesos) {
		return ""
	}
	return s.cfg.Secrets.CheckMesos(s.view.Connection(core.Mesos).Access)
}

// unavailableSecret describes a secret that the first waiting instance needs and whose value is not available. It also
// sets s.Secret.
func (s *situation) unavailableSecret() string {
	secrets := s.launchSecrets()
	if len(secrets) == 0 {
		return ""
	}

	for name, source := range s.cfg.Secrets.ReadSources(secrets) {
		status, isRequested := s.view.SecretStatus(source.String())
		if !isRequested || status.IsAvailable {
			continue
		}
		s.Secret = &SecretWait{Name: name, Source: source.String(), Error: status.Error, Since: status.Since}
		if status.Error != "" {
			return fmt.Sprintf("the secret %s (%s) has been unavailable since %s: %s", name, source, status.Since, status.Error)
		}
	}

	if s.Secret == nil {
		return ""
	}
	return fmt.Sprintf("the server is reading the secret %s (%s)", s.Secret.Name, s.Secret.Source)
}

// ChangedSecret is a secret of a definition whose value has changed.
type ChangedSecret struct {
	observed.SecretChange
	Source   offers.SecretSource
	Declared string // the source as the definition spells it
}

// OldSecretFinder finds the secrets that have changed since an instance was launched. It compares two stored times, so a failover
// does not change its results. A finder serves the instances of one app or pod in one view.
type OldSecretFinder struct {
	view      *state.View
	policy    *offers.SecretPolicy
	byVersion map[core.Timestamp][]ChangedSecret
}

// NewOldSecretFinder returns a finder. The policy may be nil.
func NewOldSecretFinder(v *state.View, policy *offers.SecretPolicy) *OldSecretFinder {
	return &OldSecretFinder{view: v, policy: policy, byVersion: map[core.Timestamp][]ChangedSecret{}}
}

// Find returns the secrets of which an instance has an old value. It considers the instance's own version of the definition.
func (f *OldSecretFinder) Find(i *core.Instance) (old []ChangedSecret) {
	if _, isKnown := f.byVersion[i.Version]; !isKnown {
		f.byVersion[i.Version] = f.listChanges(i)
	}

	for _, change := range f.byVersion[i.Version] {
		if change.IsMissingIn(i) {
			old = append(old, change)
		}
	}
	return old
}

// listChanges returns the last change of each source in the definition of an instance.
func (f *OldSecretFinder) listChanges(i *core.Instance) (changes []ChangedSecret) {
	spec, _ := f.view.SpecOf(i)
	declared := offers.SecretsOf(spec)

	for name, source := range f.policy.ReadSources(declared) {
		version, wasRead := f.view.SecretVersion(source.String())
		isListed := slices.ContainsFunc(changes, func(c ChangedSecret) bool { return c.Source == source })
		if wasRead && !isListed && source.IsInScopeOf(i.Spec) {
			change := observed.SecretChange{Name: name, At: version.ChangedAt}
			changes = append(changes, ChangedSecret{SecretChange: change, Source: source, Declared: declared[name].Source})
		}
	}
	return changes
}

// noteChangedSecret reports the instances that run with an earlier value of a secret. No rollback restores that value, so a spec
// that works now may fail when its tasks are replaced.
func (s *situation) noteChangedSecret() {
	change := observed.LatestSecretChange(s.view, s.cfg.Secrets, s.spec)
	if change.At == 0 {
		return
	}

	var outdated []string
	finder := NewOldSecretFinder(s.view, s.cfg.Secrets)
	for i := range s.view.InstancesOf(s.Spec) {
		if slices.ContainsFunc(finder.Find(i), func(old ChangedSecret) bool { return old.At == change.At }) {
			outdated = append(outdated, format.ShortID(i.ID))
		}
	}
	if len(outdated) == 0 {
		return
	}

	s.addNote(fmt.Sprintf("the secret %q changed %s, and %s %s running with an old value: %s. The next task will get the new value, "+
		"even after a rollback, so correct the secret if it is wrong", change.Name, format.Ago(change.At, s.now),
		format.Count(len(outdated), "instance"), format.IsAre(len(outdated)), format.List(outdated, maxInstancesInNote)))

	if at := change.EarliestRestart(s.view, s.Spec); at > s.now && deployments.RestartsForSecrets(s.spec) {
		s.addNote(fmt.Sprintf("its secrets change so often that automatic restarts pause for %s; to restart now, run stadion restart %s",
			format.Duration(at.Sub(s.now)), s.Spec))
	}
}
