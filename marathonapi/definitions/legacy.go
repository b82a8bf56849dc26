package definitions

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
)

// draftRule checks one rule on a definition before its deprecated fields are translated.
type draftRule func(*draft, *violations)

var (
	// legacyRules reject contradictory or misplaced deprecated fields in a complete definition.
	legacyRules = []draftRule{ruleDockerFields, ruleDiscovery, ruleURIs, ruleLegacyNetworks, rulePorts}
	// updateRules are used instead of legacyRules for a partial update. They are a subset, because Marathon checks the
	// other legacy rules only after merging the update, when the app no longer has deprecated fields.
	updateRules = []draftRule{ruleURIsOrFetch, ruleLegacyNetworks}
	// translationRules reject deprecated fields that cannot be translated. Marathon responds to such fields with 500.
	translationRules = []draftRule{ruleTranslatable}
)

// checkDraft runs the given stages of rules on a draft in order. It stops at the first stage that finds violations and
// returns them as an error.
func checkDraft(d *draft, stages ...[]draftRule) error {
	for _, stage := range stages {
		var v violations
		for _, rule := range stage {
			rule(d, &v)
		}
		if len(v) > 0 {
			return v.Err(core.ValidationFailedMessage)
		}
	}
	return nil
}

func ruleURIs(d *draft, v *violations) {
	for i, u := range d.legacy.URIs {
		if !isValidURI(u) {
			v.Add(fmt.Sprintf("/uris(%d)", i), msgInvalidURI)
		}
	}
	ruleURIsOrFetch(d, v)
}

func ruleURIsOrFetch(d *draft, v *violations) {
	if len(d.legacy.URIs) > 0 && len(d.app.Fetch) > 0 {
		v.Add("/uris", "may not be set in conjunction with fetch")
	}
}

func rulePorts(d *draft, v *violations) {
	legacy := &d.legacy

	fixed := slices.DeleteFunc(slices.Clone(legacy.Ports), func(p int) bool { return p == 0 })
	if hasDuplicates(fixed) {
		v.Add("/", "ports must be unique")
	}

	hasPorts := len(legacy.Ports) > 0 || len(d.app.PortDefinitions) > 0
	if legacy.IPAddress != nil && hasPorts {
		v.Add("/", "cannot specify both an IP address and port")
	}

	hasBothForms := d.present.has("portDefinitions") && legacy.Ports != nil
	isSamePort := func(d core.PortDefinition, p int) bool { return d.Port == p }
	if hasBothForms && !slices.EqualFunc(d.app.PortDefinitions, legacy.Ports, isSamePort) {
		v.Add("/", "cannot specify both ports and port definitions")
	}
}

func hasDuplicates[T comparable](list []T) bool {
	return len(list) > 1 && len(unique(list)) < len(list)
}

func ruleLegacyNetworks(d *draft, v *violations) {
	if len(d.app.Networks) > 0 && d.legacy.DockerNetwork != "" {
		v.Add("/", "must not specify both container.docker.network and networks")
	}
	if len(d.app.Networks) > 0 && d.legacy.IPAddress != nil {
		v.Add("/", "must not specify both networks and ipAddress")
	}
}

func ruleTranslatable(d *draft, v *violations) {
	if d.legacy.DockerNetwork == "NONE" {
		v.Add("/container/docker/network", "unsupported docker network type NONE")
	}

	c := d.app.Container
	if c == nil {
		return
	}
	if c.PortMappings != nil && len(d.legacy.DockerMappings) > 0 {
		v.Add("/container/portMappings", "cannot specify both portMappings and docker.portMappings")
	}

	if d.legacy.IPAddress == nil || len(d.legacy.IPAddress.Discovery) == 0 {
		return
	}
	ruleDiscovery(d, v)
	if c.PortMappings != nil {
		v.Add("/ipAddress/discovery/ports", "container.portMappings and ipAddress.discovery.ports must not both be set")
	}
}

func ruleDiscovery(d *draft, v *violations) {
	hasDiscovery := d.legacy.IPAddress != nil && d.legacy.IPAddress.HasDiscovery
	if hasDiscovery && isDocker(&d.app) {
		v.Add("/ipAddress", "ipAddress/discovery is not allowed for Docker containers")
	}
}

// ruleDockerFields checks the fields below container.docker that are deprecated or need the Docker containerizer.
func ruleDockerFields(d *draft, v *violations) {
	c := d.app.Container
	checkDockerFields(c, v)

	isMesos := c != nil && c.Type == "MESOS"
	if isMesos && d.legacy.DockerNetwork != "" {
		v.Add("/container/docker/network", msgMustBeEmpty)
	}
	if isMesos && d.legacy.DockerMappings != nil {
		v.Add("/container/docker/portMappings", msgMustBeEmpty)
	}

	if hasDuplicateNames(d.legacy.DockerMappings) {
		v.Add("/container/flatMap(_.docker.flatMap(_.portMappings))", msgPortNames)
	}
}

// checkDockerFields performs those checks of ruleDockerFields that also apply after a partial update has been merged.
func checkDockerFields(c *core.Container, v *violations) {
	if c == nil || c.Docker == nil {
		return
	}
	if c.Docker.Credential != nil {
		v.Add("/container/docker/credential", msgMustBeEmpty)
	}
	if c.Type == "MESOS" && len(c.Docker.Parameters) > 0 {
		v.Add("/container/docker/parameters", msgMustBeEmpty)
	}
}

// translateLegacy replaces the deprecated fields in a draft with their current forms. It also resolves the draft's
// dependencies against base. If the uris field is an empty list, the fetch field is left unchanged.
func (c *Config) translateLegacy(d *draft, base core.PathID) {
	for _, raw := range d.legacy.Dependencies {
		d.app.Dependencies = append(d.app.Dependencies, canonicalPath(raw, base))
	}

	if l := d.legacy.URIs; len(l) > 0 {
		d.app.Fetch = make([]core.Artifact, len(l))
		for i, u := range l {
			d.app.Fetch[i] = core.Artifact{URI: u, Extract: isArchive(u)}
		}
		d.present.set("fetch")
	}

	if p := d.legacy.Ports; p != nil && !d.present.has("portDefinitions") {
		d.app.PortDefinitions = make([]core.PortDefinition, len(p))
		for i, n := range p {
			d.app.PortDefinitions[i] = core.PortDefinition{Port: n, Protocol: "tcp"}
		}
		d.present.set("portDefinitions")
	}

	c.translateNetworks(d)
	if m := d.legacy.DockerMappings; m != nil && d.app.Container != nil && d.app.Container.PortMappings == nil {
		d.app.Container.PortMappings = m
	}
}

func (c *Config) translateNetworks(d *draft) {
	ip := d.legacy.IPAddress
	var n core.Network
	switch {
	case d.legacy.DockerNetwork == "HOST":
		n.Mode = core.NetworkHost
	case d.legacy.DockerNetwork == "BRIDGE":
		n.Mode = core.NetworkBridge
	case d.legacy.DockerNetwork == "USER" || ip != nil:
		n.Mode = core.NetworkContainer
	default:
		return
	}

	if n.Mode != core.NetworkHost && ip != nil && len(ip.Labels) > 0 {
		n.Labels = ip.Labels
	}
	if n.Mode == core.NetworkContainer && ip != nil {
		n.Name = ip.NetworkName
		namesMesosBridge := n.Name != nil && *n.Name == c.mesosBridge()
		if d.legacy.DockerNetwork == "" && namesMesosBridge {
			n = core.Network{Mode: core.NetworkBridge, Labels: n.Labels}
		}
	}

	d.app.Networks = []core.Network{n}
	d.present.set("networks")

	if ip == nil {
		return
	}
	if d.app.Container == nil {
		d.app.Container = emptyContainer()
		d.present.set("container")
	}
	if len(ip.Discovery) > 0 {
		d.app.Container.PortMappings = ip.Discovery
	}
}

func emptyContainer() *core.Container {
	return &core.Container{Type: "MESOS", Volumes: []core.AppVolume{}}
}

var archiveSuffixes = []string{".tar", ".tar.gz", ".tar.bz2", ".tar.xz", ".gz", ".tgz", ".tbz2", ".txz", ".zip"}

// isArchive reports whether an entry of the deprecated uris field should be extracted, judging by its file extension.
// The query string is ignored.
func isArchive(uri string) bool {
	p := uri
	if u, err := url.Parse(uri); err == nil && u.Path != "" {
		p = u.Path
	}
	return slices.ContainsFunc(archiveSuffixes, func(s string) bool { return strings.HasSuffix(p, s) })
}
