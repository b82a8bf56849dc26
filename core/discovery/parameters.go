package discovery

import (
	"cmp"
	"strings"

	"stadion/core"
)

// optionsByAlias maps the short and the former names of the options of "docker run" to their canonical names.
var optionsByAlias = map[string]string{
	"a": "attach", "c": "cpu-shares", "d": "detach", "e": "env", "h": "hostname", "i": "interactive", "l": "label", "m": "memory",
	"p": "publish", "P": "publish-all", "q": "quiet", "t": "tty", "u": "user", "v": "volume", "w": "workdir",
	"dns-opt": "dns-option", "net": "network", "net-alias": "network-alias",
}

// ParseParameter returns a Docker parameter with the canonical name of its option as the key, and with the exact value that Docker
// receives.
func ParseParameter(p core.Parameter) core.Parameter {
	// Mesos passes --KEY=VALUE to Docker, so a key can contain the start of the value.
	key, start, hasStart := strings.Cut(p.Key, "=")
	switch {
	case hasStart && p.Value == "":
		p.Value = start
	case hasStart:
		p.Value = start + "=" + p.Value
	}

	key = strings.TrimLeft(strings.TrimSpace(key), "-")
	if len(key) > 1 { // Short options are case-sensitive: -p and -P differ.
		key = strings.ToLower(key)
	}
	p.Key = cmp.Or(optionsByAlias[key], key)
	return p
}

// NormalizeParameter returns the result of ParseParameter without spaces and quotes around the value. It serves the searches for
// host names and paths. No shell removes those quotes, so a task must get the exact value.
func NormalizeParameter(p core.Parameter) core.Parameter {
	p = ParseParameter(p)
	p.Value = strings.Trim(p.Value, ` "'`)
	return p
}
