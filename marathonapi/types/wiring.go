package types

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
)

// MaxNamedInstances is the number of instances that SecretUse.Outdated lists.
const MaxNamedInstances = 3

// Wiring describes the names, files and secrets that a definition declares. It does not say whether anything serves the names.
type Wiring struct {
	HasRoutes bool        `json:"routed,omitempty"`    // it has a VIP or labels for a load balancer
	Addresses []string    `json:"addresses,omitempty"` // the VIPs as host:port, named VIPs first
	Hosts     []string    `json:"hosts,omitempty"`     // the hosts and paths of its routes
	Files     []string    `json:"files,omitempty"`     // the paths of its configuration files
	Secrets   []SecretUse `json:"secrets,omitempty"`   // those with a problem or with outdated instances come first
}

// SecretUse describes a secret of a definition. It never contains the value.
type SecretUse struct {
	Source  string   `json:"source"`            // as the definition spells it
	Path    string   `json:"path,omitempty"`    // the path for PUT /v2/secrets; empty if another provider has the value
	Targets []string `json:"targets,omitempty"` // the files and variables that get the value, such as /run/key or $PASSWORD
	Problem string   `json:"problem,omitempty"` // why the server cannot read the value
	// IsUntracked is set if the server does not read the value, as for a Kubernetes Secret, and so does not know when it changes.
	IsUntracked bool `json:"untracked,omitempty"`
	// OutdatedCount is the number of instances that were launched before the last change. Outdated lists the first of them.
	OutdatedCount int               `json:"outdatedCount,omitempty"`
	Outdated      []core.InstanceID `json:"outdated,omitempty"`
}

// DescribeState returns a sentence about a secret that needs attention, or "" if nothing is known to be wrong.
func (s SecretUse) DescribeState() string {
	if s.Problem != "" {
		return format.Sentence("unavailable: " + s.Problem)
	}
	if s.OutdatedCount == 0 {
		return ""
	}

	var names []string
	for _, id := range s.Outdated {
		names = append(names, format.ShortID(id))
	}
	list := strings.Join(names, ", ")
	if more := s.OutdatedCount - len(names); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("%s %s running with an old value: %s.", format.Count(s.OutdatedCount, "instance"),
		format.IsAre(s.OutdatedCount), list)
}

// WebURL returns the URL at which a browser reaches the app, or "" if no gateway reports one. It prefers HTTPS to HTTP.
func (d *StatusDetail) WebURL() string {
	if url := cmp.Or(d.URL, d.HostURL); url != "" {
		return url
	}

	for _, scheme := range []string{"https://", "http://"} {
		isUsable := func(url string) bool { return strings.HasPrefix(url, scheme) && !strings.Contains(url, "*") }
		if n := slices.IndexFunc(d.URLs, isUsable); n >= 0 {
			return d.URLs[n]
		}
	}
	return ""
}
