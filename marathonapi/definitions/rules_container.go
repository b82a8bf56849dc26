package definitions

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
)

const (
	msgSecretVolume    = "volume.secret must refer to an existing secret"
	msgNotDefined      = "not defined"
	msgInvalidURI      = "URI has invalid syntax."
	msgNotRW           = "does not equal RW"
	msgMustNotBeEmpty  = "must not be empty"
	msgMustBeEmpty     = "must be empty"
	msgUndefinedSecret = "references an undefined secret"
)

// isValidURI reports whether s is a valid URI. Like the RFC 2396 parser that Marathon uses, it rejects spaces, control
// characters and other characters that must be escaped.
func isValidURI(s string) bool {
	isControl := func(r rune) bool { return r < ' ' || r == 0x7f }
	if strings.ContainsAny(s, " \"<>\\^`{|}") || strings.ContainsFunc(s, isControl) {
		return false
	}
	_, err := url.Parse(s)
	return err == nil
}

// checkSecretRefs checks the environment variables that refer to secrets. Each referenced secret must be defined, and
// the secrets feature must be enabled.
func (c *Config) checkSecretRefs(env map[string]core.EnvValue, secrets map[string]core.Secret, at string,
	v *violations) {
	for _, k := range sortedKeys(env) {
		ref := env[k].Secret
		if ref == "" {
			continue
		}

		if !c.Features[FeatureSecrets] && !v.Has(at) {
			v.Add(at, "use of secret-references in the environment requires the secrets feature to be enabled")
		}
		if _, ok := secrets[ref]; !ok {
			v.Add(at+"/"+k+"/secret", msgUndefinedSecret)
		}
	}
}

func checkSecretNames(secrets map[string]core.Secret, v *violations) {
	if _, has := secrets[""]; has {
		v.Add(fmt.Sprintf("/secrets/keys(%d)", len(secrets)-1), msgMustNotBeEmpty)
	}
}

func ruleAppSecrets(c *Config, a appUnderCheck, v *violations) {
	if c.Features[FeatureSecrets] {
		checkSecretNames(a.Secrets, v)
	} else if len(a.Secrets) > 0 {
		v.Add("/secrets", featureMessage(FeatureSecrets))
	}

	c.checkSecretRefs(a.Env, a.Secrets, "/env", v)
}

func ruleImage(c *Config, a appUnderCheck, v *violations) {
	if isDocker(a.App) && a.Container.Docker == nil {
		v.Add("/container/docker", msgNotDefined)
	}

	if a.Container == nil || a.Container.Docker == nil || a.Container.Docker.PullConfig == nil {
		return
	}

	const at = "/container/docker/pullConfig"
	if a.Container.Type == "DOCKER" {
		v.Add(at, "pullConfig is not supported with Docker containerizer")
		return
	}
	c.checkPullConfig(a.Container.Docker.PullConfig, a.Secrets, at, v)
}

func (c *Config) checkPullConfig(p *core.PullConfig, secrets map[string]core.Secret, at string, v *violations) {
	if p == nil {
		return
	}
	if !c.Features[FeatureSecrets] {
		v.Add(at, msgMustBeEmpty, featureMessage(FeatureSecrets))
	}
	if _, ok := secrets[p.Secret]; !ok {
		v.Add(at, "pullConfig.secret must refer to an existing secret")
	}
}

func ruleAppLinuxInfo(_ *Config, a appUnderCheck, v *violations) {
	if a.Container != nil {
		checkLinuxInfo(a.Container.LinuxInfo, "/container/linuxInfo", v)
	}
}

func checkLinuxInfo(l *core.LinuxInfo, at string, v *violations) {
	if l == nil {
		return
	}

	if s := l.Seccomp; s != nil {
		switch profile := s.ProfileName != nil; {
		case profile && s.Unconfined:
			v.Add(at+"/seccomp", "Seccomp unconfined can NOT be true when Profile is defined")
		case !profile && !s.Unconfined:
			v.Add(at+"/seccomp", "Seccomp unconfined must be true when Profile is NOT defined")
		}
	}

	if i := l.IPCInfo; i != nil && i.Mode == "SHARE_PARENT" && i.ShmSize != nil {
		v.Add(at+"/ipcInfo", "ipcInfo shmSize can NOT be set when mode is SHARE_PARENT")
	}
}

func sortedKeys[V any](m map[string]V) []string {
	out := make([]string, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}
