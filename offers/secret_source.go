package offers

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode"

	"stadion/core"
)

// The providers of secrets.
const (
	ProviderStadion    = "stadion" // the secrets that were set through the API
	ProviderFile       = "file"    // files, unless a secret with the same path was set through the API
	ProviderVault      = "vault"
	ProviderKubernetes = "kubernetes" // the server passes references to Secrets to pods, and never reads the values
)

// AppSecretPrefix is the name prefix of the Kubernetes Secrets that the server creates. Each of these Secrets holds the
// secret values of one app.
const AppSecretPrefix = "stadion-values-"

// MissingKubernetesSecretAdvice is the remedy for a source whose Kubernetes Secret or key does not exist.
const MissingKubernetesSecretAdvice = `Create the Kubernetes Secret, or start the source with "stadion:" ` +
	`to use a value from "stadion secret set".`

const maxSourceBytes = 512

// SecretSource is the parsed form of a secret's source, [PROVIDER:]PATH[@KEY].
type SecretSource struct {
	Provider string
	Path     string // relative, without empty elements, "." or ".."; for Kubernetes, the name of the Secret
	Key      string // always empty for files and stored secrets, whose key is the last element of Path
}

// String returns the canonical form of the source, which is the same for all equivalent spellings.
func (s SecretSource) String() string {
	if s.Key == "" {
		return s.Provider + ":" + s.Path
	}
	return s.Provider + ":" + s.Path + "@" + s.Key
}

// MayBeStored reports whether a secret that is set through the API under the source's path provides the value.
func (s SecretSource) MayBeStored() bool {
	return s.Provider == ProviderStadion || s.Provider == ProviderFile
}

// SecretValues holds the secret values for one launch. The keys are the names of the secrets in the definition.
type SecretValues map[string][]byte

// Format implements fmt.Formatter. It prints only the number of values, so that no formatting verb reveals a secret.
func (v SecretValues) Format(f fmt.State, _ rune) {
	_, _ = fmt.Fprintf(f, "(%d secret values)", len(v))
}

// SecretsOf returns the secrets that an app or pod declares, by name.
func SecretsOf(spec core.RunSpec) map[string]core.Secret {
	switch s := spec.(type) {
	case *core.App:
		return s.Secrets
	case *core.Pod:
		return s.Secrets
	}
	return nil
}

// Parse parses the source of a secret. It returns an error if the source is invalid or its provider is not configured.
func (p *SecretPolicy) Parse(source string) (SecretSource, error) {
	if len(source) > maxSourceBytes {
		return SecretSource{}, fmt.Errorf("the source must not be longer than %d bytes", maxSourceBytes)
	}

	provider, rest, hasProvider := strings.Cut(source, ":")
	if !hasProvider || strings.ContainsAny(provider, "/@") {
		provider, rest = p.Default, source
	}
	if !slices.Contains(p.Providers, provider) {
		return SecretSource{}, fmt.Errorf("the provider %q is not configured; this server has %s", provider,
			strings.Join(p.Providers, ", "))
	}

	if provider == ProviderKubernetes {
		name, key := core.KubernetesSecret(ProviderKubernetes + ":" + rest)

		// These Secrets hold the values of other apps, so a reference to them would bypass the scope of those values.
		if strings.HasPrefix(name, AppSecretPrefix) {
			return SecretSource{}, fmt.Errorf("the Secrets named %s* belong to the server; use another Secret", AppSecretPrefix)
		}
		return SecretSource{Provider: provider, Path: name, Key: key}, nil
	}

	name, key, hasKey := strings.Cut(strings.TrimPrefix(rest, "/"), "@")
	if hasKey && !isValidSecretKey(key) {
		return SecretSource{}, errors.New("the key after @ must not be empty or contain slashes or control characters")
	}
	if hasKey && (SecretSource{Provider: provider}).MayBeStored() {
		name, key = name+"/"+key, ""
	}

	if !IsValidSecretPath(name) {
		return SecretSource{}, errors.New("the source must have the form [PROVIDER:]PATH[@KEY]; the elements of PATH " +
			`consist of letters, digits and the characters -_.=, and must not be "." or ".."`)
	}
	return SecretSource{Provider: provider, Path: name, Key: key}, nil
}

// IsValidSecretPath reports whether a relative path, such as shop/db, may be the path of a secret.
func IsValidSecretPath(name string) bool {
	return !slices.ContainsFunc(strings.Split(name, "/"), func(element string) bool { return !isValidPathElement(element) })
}

// isValidSecretKey reports whether a string may follow the @ in the source of a secret.
func isValidSecretKey(key string) bool {
	return key != "" && !strings.ContainsAny(key, `/\`) && !strings.ContainsFunc(key, unicode.IsControl)
}

// isValidPathElement reports whether a string may appear between two slashes in the path of a secret.
func isValidPathElement(element string) bool {
	isRelative := element == "." || element == ".."
	return element != "" && !isRelative && !strings.ContainsFunc(element, isInvalidInSecretPath)
}

func isInvalidInSecretPath(r rune) bool {
	isAllowed := unicode.IsLetter(r) || unicode.IsDigit(r) || strings.ContainsRune("-_.=", r)
	return r > unicode.MaxASCII || !isAllowed
}

// ReadSources yields the name and source of each secret whose value the server reads, ordered by name. It omits
// invalid sources and references to Kubernetes Secrets. A nil policy yields nothing.
func (p *SecretPolicy) ReadSources(secrets map[string]core.Secret) iter.Seq2[string, SecretSource] {
	return func(yield func(string, SecretSource) bool) {
		if p == nil {
			return
		}

		for _, name := range slices.Sorted(maps.Keys(secrets)) {
			source, err := p.Parse(secrets[name].Source)
			if err == nil && source.Provider != ProviderKubernetes && !yield(name, source) {
				return
			}
		}
	}
}

// directory returns the directory of the secret as an absolute path. In Kubernetes names, dots separate directories.
func (s SecretSource) directory() core.PathID {
	if s.Provider == ProviderKubernetes {
		return core.PathID(path.Dir("/" + strings.ReplaceAll(s.Path, ".", "/")))
	}
	return core.PathID(path.Dir("/" + s.Path))
}

// IsInScopeOf reports whether the owner may use the secret. This is the case if the secret is outside any directory, or
// if its directory is the owner's ID or the ID of one of the owner's parent groups.
func (s SecretSource) IsInScopeOf(owner core.PathID) bool {
	if s.Provider != ProviderKubernetes {
		return owner.IsWithin(s.directory())
	}

	// In Kubernetes names, dots separate directories, so the app /shop.web looks like /shop/web. Split the ID at its
	// slashes before converting the dots, so that this app does not get the Secrets of the group /shop.
	for id := owner; id != core.Root; id = id.Parent() {
		if core.PathID(strings.ReplaceAll(string(id), ".", "/")) == s.directory() {
			return true
		}
	}
	return s.directory() == core.Root
}
