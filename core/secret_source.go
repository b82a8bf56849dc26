package core

import (
	"path"
	"strings"

	"stadion/core/lazyregexp"
)

var (
	// secretNameAndKey matches a source that names a Kubernetes Secret and one of its keys directly.
	secretNameAndKey = lazyregexp.New(`^([a-z0-9.-]+)/([^/@]+)$`)
	nonAlphanumeric  = lazyregexp.New(`[^a-z0-9-]`)
)

// KubernetesSecret returns the name of the Kubernetes Secret and the key that a secret source refers to. The name is
// empty if the source selects another provider. The results are not validated.
//
// A source of the form NAME/KEY is used as it is. All other sources have the form PATH[@KEY], as in DC/OS. The name is
// then the path with dots between its elements. If the key is omitted, it is the last element of the path. For example,
// /shop/DB_PASSWORD refers to the key DB_PASSWORD of the Secret shop.db-password.
func KubernetesSecret(source string) (name, key string) {
	if provider, rest, ok := strings.Cut(source, ":"); ok && !strings.Contains(provider, "/") {
		if provider != "kubernetes" {
			return "", ""
		}
		source = rest
	}

	if m := secretNameAndKey.FindStringSubmatch(source); m != nil {
		return m[1], m[2]
	}

	source, key, hasKey := strings.Cut(source, "@")
	dir, last := path.Split(path.Clean("/" + source)[1:])
	if !hasKey {
		key = last
	}

	parts := strings.FieldsFunc(dir, func(r rune) bool { return r == '/' || r == '.' })
	parts = append(parts, last)
	for i := range parts {
		parts[i] = DNSLabel(parts[i])
	}
	return strings.Join(parts, "."), key
}

// DNSLabel converts a name to lowercase, replaces the characters that a DNS label cannot contain with hyphens, and
// removes hyphens from both ends. It does not limit the length, and the result may be empty.
func DNSLabel(name string) string {
	return strings.Trim(nonAlphanumeric.ReplaceAllString(strings.ToLower(name), "-"), "-")
}
