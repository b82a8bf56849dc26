package explain

import (
	"fmt"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/offers"
)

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

// noteChangedSecret reports the instances that run with an earlier value of a secret. No rollback restores that value, so a spec
// that works now may fail when its tasks are replaced.
func (s *situation) noteChangedSecret() {
	change := observed.LatestSecretChange(s.view, s.cfg.Secrets, s.spec)
	outdated := 0
	for i := range s.view.InstancesOf(s.Spec) {
		if change.IsMissingIn(i) {
			outdated++
		}
	}
	if outdated == 0 {
		return
	}

	s.addNote(fmt.Sprintf("the secret %q changed %s, and %s %s running with an earlier value. The next task will get the new value, "+
		"even after a rollback, so correct the secret if it is wrong",
		change.Name, format.Ago(change.At, s.now), format.Count(outdated, "instance"), format.IsAre(outdated)))

	if at := change.EarliestRestart(s.view, s.Spec); at > s.now && deployments.RestartsForSecrets(s.spec) {
		s.addNote(fmt.Sprintf("its secrets change so often that automatic restarts pause for %s; to restart now, run stadion restart %s",
			format.Duration(at.Sub(s.now)), s.Spec))
	}
}
