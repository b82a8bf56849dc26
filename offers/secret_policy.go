package offers

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
)

// ReasonSecretUnavailable is the status reason of a launch that the server dropped, because a secret was withdrawn after
// the offer had been matched.
const ReasonSecretUnavailable = "SECRET_UNAVAILABLE"

// MaxSecrets limits the secrets of one definition, so that a single request cannot flood a provider with reads.
const MaxSecrets = 256

// MaxSecretBytes limits the size of one value. On Kubernetes, all values of an app must fit into one Secret, which is
// limited to 1 MiB.
const MaxSecretBytes = 256 << 10

// SecretPolicy decides which secrets a definition may use. It handles only names, never values.
type SecretPolicy struct {
	Providers []string // the configured providers
	Default   string   // provider to use if a source does not name one
	// AllowsProcessArguments puts the secret variables of apps into their launches. Mesos passes these variables as
	// command-line arguments, which other users of the agent can see. Without it, apps can have only FetchedVariables.
	AllowsProcessArguments bool
	// WarnsOfProcessArguments is set if such variables are allowed only because the server is stadion dev.
	WarnsOfProcessArguments bool
	// DefaultExecutor equals Config.DefaultExecutor.
	DefaultExecutor string
	// AllowsOpenMesos allows sending secrets to a Mesos that responds without credentials. The master shows secret
	// volumes and pull configurations, even of terminated tasks. An agent also shows secret variables.
	AllowsOpenMesos bool
	// DownloadHosts is set if agents download files without TLS, so that only an agent on the server's own machine gets a
	// secret file of a DOCKER container. It holds the names and addresses of that machine.
	DownloadHosts []string
}

// RequiresProtectedMesos reports whether the server reads values of secrets and may send them only to a Mesos that
// requires credentials. The policy may be nil.
func (p *SecretPolicy) RequiresProtectedMesos() bool {
	if p == nil || p.AllowsOpenMesos {
		return false
	}
	return p.HasExternalProvider() || slices.Contains(p.Providers, ProviderStadion)
}

// HasExternalProvider reports whether the server reads secrets from files or from Vault. The policy may be nil.
func (p *SecretPolicy) HasExternalProvider() bool {
	return p != nil && (slices.Contains(p.Providers, ProviderFile) || slices.Contains(p.Providers, ProviderVault))
}

// CheckMesos returns the reason why no secret may be sent to Mesos, including the remedy, or "" if secrets may be sent.
// A nil access means that Mesos has not been checked yet.
func (p *SecretPolicy) CheckMesos(access *core.MesosAccess) string {
	switch {
	case !p.RequiresProtectedMesos():
		return ""
	case access == nil:
		return "secrets are held back until the server has checked that Mesos requires credentials"
	case access.Problem != "":
		return "secrets are not sent to Mesos, where anyone might read them, because " + access.Problem + "; start all " +
			"masters and agents with --authenticate_http_readonly and --authenticate_http_readwrite, or accept the risk " +
			"by starting the servers with --secrets_on_open_mesos"
	}
	return ""
}

// CheckSecrets returns the violations of the secret policy in a new or changed definition. The owner argument is the ID
// of an app or pod. For a job, it is the path against which the job's permissions are checked, and the secrets of the
// job's group are allowed too. If no secret provider is configured, there are no violations.
func (c *Config) CheckSecrets(owner core.PathID, spec core.RunSpec) core.Violations {
	if c.Secrets == nil || len(SecretsOf(spec)) == 0 {
		return nil
	}

	isOnMesos := Compile(c, spec).RunsOn(core.Mesos, &core.Instance{})
	return c.Secrets.check(owner, spec, isOnMesos, true)
}

// CheckLaunch returns the violations that prevent a stored definition from launching. A stored definition can violate
// the policy if it was imported, or if it was stored before the provider was configured.
//
// Unlike CheckSecrets, CheckLaunch allows references to Kubernetes Secrets outside the owner's scope. Such references
// also work without a provider, so configuring a provider must not break them.
//
// A nil policy has no provider, so it allows no secrets on Mesos.
func (p *SecretPolicy) CheckLaunch(owner core.PathID, spec core.RunSpec, isOnMesos bool) (v core.Violations) {
	if p != nil {
		return p.check(owner, spec, isOnMesos, false)
	}

	if isOnMesos && len(SecretsOf(spec)) > 0 {
		v.Add("/secrets", "no provider of secrets is configured; start the servers with --secrets_key_file, --secrets_dir or --vault_path")
	}
	return v
}

func (p *SecretPolicy) check(owner core.PathID, spec core.RunSpec, isOnMesos, isNew bool) (v core.Violations) {
	secrets := SecretsOf(spec)
	if len(secrets) > MaxSecrets {
		v.Add("/secrets", fmt.Sprintf("must not have more than %d entries; combine values in one file", MaxSecrets))
		return v
	}

	ownerID := owner
	if isJob := owner != spec.SpecID(); isJob {
		ownerID = core.PathInGroup(owner)
	}

	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		field := "/secrets/" + name + "/source"
		source, err := p.Parse(secrets[name].Source)
		if err != nil {
			v.Add(field, err.Error())
			continue
		}

		isKubernetes := source.Provider == ProviderKubernetes
		isInScope := source.IsInScopeOf(owner) || source.IsInScopeOf(ownerID)
		switch {
		case isKubernetes && isOnMesos:
			v.Add(field, "a task on Mesos cannot use a Kubernetes Secret; start the source with stadion:, file: or vault:")
		case !isInScope && (isNew || !isKubernetes): // CheckLaunch explains the exception.
			v.Add(field, fmt.Sprintf("the secret is in the directory %s; %s can use only secrets in its own directory, "+
				"in the directory of a parent group, or outside any directory", source.directory(), ownerID))
		}
	}

	if isOnMesos && !p.AllowsProcessArguments {
		v.Merge(p.CheckVariablesOnMesos(spec))
	}
	return v
}

// CheckVariablesOnMesos returns a violation for each secret variable that Mesos would expose to other users of the agent,
// even if the policy allows such variables.
func (p *SecretPolicy) CheckVariablesOnMesos(spec core.RunSpec) (v core.Violations) {
	app, isApp := spec.(*core.App)
	if !isApp || len(p.FetchedVariables(app)) > 0 {
		return nil
	}

	flags := "--secrets_in_process_arguments"
	if p.RequiresProtectedMesos() {
		flags += " (and with --secrets_on_open_mesos, unless the endpoints of Mesos require credentials)"
	}

	for _, name := range slices.Sorted(maps.Keys(app.Env)) {
		if app.Env[name].Secret != "" {
			v.Add("/env/"+name, "Mesos passes the variables of an app as command-line arguments, which every user on the "+
				"agent can see; use a secret volume, a DOCKER container or a pod, or start the servers with "+flags)
		}
	}
	return v
}

// SecretMount is a secret volume in one container.
type SecretMount struct {
	Secret string // name of the secret in the definition
	Path   string // absolute, or relative to the sandbox
}

// ContainerSecrets lists the secrets that one container receives as variables and files.
type ContainerSecrets struct {
	Variables map[string]string // maps the name of a variable to the name of its secret
	Mounts    []SecretMount
}

// SecretsByContainer returns the uses of secrets in each container of an app or pod, in the order of the definition.
func SecretsByContainer(spec core.RunSpec) (all []ContainerSecrets) {
	switch s := spec.(type) {
	case *core.App:
		c := ContainerSecrets{Variables: secretVariables(s.Env)}
		if s.Container != nil {
			for _, v := range s.Container.Volumes {
				if v.Secret != nil {
					c.Mounts = append(c.Mounts, SecretMount{Secret: *v.Secret, Path: v.ContainerPath})
				}
			}
		}
		all = append(all, c)
	case *core.Pod:
		for i := range s.Containers {
			c := ContainerSecrets{Variables: secretVariables(s.Environment, s.Containers[i].Environment)}
			for _, m := range s.Containers[i].VolumeMounts {
				at := slices.IndexFunc(s.Volumes, func(v core.PodVolume) bool { return v.Name == m.Name })
				if at >= 0 && s.Volumes[at].Secret != nil {
					c.Mounts = append(c.Mounts, SecretMount{Secret: *s.Volumes[at].Secret, Path: m.MountPath})
				}
			}
			all = append(all, c)
		}
	}
	return all
}

// secretVariables returns the variables that refer to secrets. Later environments override earlier ones.
func secretVariables(environments ...map[string]core.EnvValue) map[string]string {
	out := make(map[string]string)
	for _, env := range environments {
		for name, v := range env {
			delete(out, name)
			if v.Secret != "" {
				out[name] = v.Secret
			}
		}
	}
	return out
}
