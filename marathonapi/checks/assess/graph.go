package assess

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/lazyregexp"
	"stadion/core/redact"
	"stadion/marathonapi/types"
)

// The DNS zones in which apps find each other, apart from those that the gateway serves.
const (
	zoneConsul = "consul"
	zoneWeave  = "weave.local"
	// zoneDCOSHosts holds the machines of a DC/OS cluster, such as m1.dcos. The gateway does not serve it.
	zoneDCOSHosts = "dcos"
	// anyDCOSZone is the common suffix of the zones of DC/OS, which include CLUSTER.dcos.directory.
	anyDCOSZone = "dcos.directory"
)

// nameKind identifies the system that resolves a name, and what the name refers to.
type nameKind int8

const (
	mesosName   nameKind = iota // an app of this framework, or the framework itself, in Mesos-DNS
	dcosName                    // an app of this framework in the DNS of DC/OS
	vipName                     // a named VIP of this framework
	vipAddress                  // a VIP of the form ip:port
	masterName                  // the Mesos masters or agents
	foreignName                 // a task or VIP of another framework
	consulName
	weaveName
	dcosHost     // a machine of a DC/OS cluster
	agentAddress // a private IP address with the fixed host port of an app
)

// address is the key under which the call graph finds the apps that a name resolves to. An app's Mesos-DNS name and its
// DC/OS name map to the same address.
type address struct {
	kind nameKind
	name string
}

// reference is a DNS name or VIP that appears in a definition.
type reference struct {
	setting // the field and the text that contain the name
	kind    nameKind
	host    string         // the complete name in lower case
	word    discovery.Word // the name as it appears in the text, where it can be a short name
	zone    string
	target  address
	callees []*entry
	port    int // the port that the program uses with the name, or 0 if it is unknown
}

// entry is a definition with its place in the call graph.
type entry struct {
	*Definition
	name            string // the ID that the result shows; see assignNames
	subjects        []*subject
	calls, callers  []*entry // including dependencies; either list can contain duplicates
	callersByKind   map[nameKind][]*entry
	verdict         types.Verdict // empty until the entry has been assessed
	needsVolumeMove bool          // it can move, but only by copying its persistent volumes
}

// graph holds all definitions, linked by the names that they use and by their dependencies.
type graph struct {
	entries   []*entry // sorted by ID
	byID      map[string][]*entry
	byAddress map[address][]*entry
	// weaveGroups holds the top-level groups in which a container has a name in Weave's DNS.
	weaveGroups map[core.PathID]bool
}

func newGraph(definitions []Definition, framework string) *graph {
	g := &graph{byID: make(map[string][]*entry), byAddress: make(map[address][]*entry), weaveGroups: make(map[core.PathID]bool)}
	for n := range definitions {
		g.entries = append(g.entries, &entry{Definition: &definitions[n]})
	}
	slices.SortStableFunc(g.entries, func(a, b *entry) int { return strings.Compare(a.ID, b.ID) })

	hasKind := make(map[nameKind]bool)
	for _, e := range g.entries {
		g.byID[e.ID] = append(g.byID[e.ID], e)
		for _, spec := range e.Specs {
			s := newSubject(spec)
			e.subjects = append(e.subjects, s)
			if e.Kind == KindJob {
				continue
			}
			for _, a := range s.addresses() {
				g.byAddress[a] = append(g.byAddress[a], e)
				hasKind[a.kind] = true
				if a.kind == weaveName {
					g.weaveGroups[e.Path.Parent().TopLevel()] = true
				}
			}
		}
	}

	for _, e := range g.entries {
		for _, s := range e.subjects {
			s.references = append(findReferences(s.texts, framework), g.findSearchReferences(e, s, framework)...)
			for n, r := range s.references {
				s.references[n].port = s.portOf(r.word)
			}
			if hasKind[vipAddress] {
				s.references = append(s.references, g.findAddressVIPs(s.texts)...)
			}
			if hasKind[agentAddress] {
				s.references = append(s.references, g.findAgentAddresses(s)...)
			}
			g.linkReferences(e, s.references)
		}
		g.linkDependencies(e)
	}

	g.assignNames()
	return g
}

// assignNames names each job by its ID, such as /shop/report. A job keeps its key if an app, a pod or another job has that ID.
func (g *graph) assignNames() {
	nameOf := func(e *entry) string {
		if e.Job != nil {
			return string(e.Job.Key.ID())
		}
		return e.ID
	}

	uses := make(map[string]int)
	for _, sameID := range g.byID {
		uses[nameOf(sameID[0])]++
	}

	for _, e := range g.entries {
		name := nameOf(e)
		if uses[name] > 1 {
			name = e.ID
		}
		e.name = sanitize(name)
	}
}

func (g *graph) linkReferences(caller *entry, references []reference) {
	for n := range references {
		r := &references[n]
		r.callees = g.byAddress[r.target]
		for _, callee := range r.callees {
			if callee.callersByKind == nil {
				callee.callersByKind = make(map[nameKind][]*entry)
			}
			callee.callersByKind[r.target.kind] = append(callee.callersByKind[r.target.kind], caller)
			link(caller, callee)
		}
	}
}

// linkDependencies links an entry to the entries that it depends on. A dependency on a group includes its members.
func (g *graph) linkDependencies(e *entry) {
	for _, id := range e.DependsOn {
		for _, callee := range g.byID[id] {
			link(e, callee)
		}

		prefix := strings.TrimSuffix(id, "/") + "/"
		n, _ := slices.BinarySearchFunc(g.entries, prefix, func(e *entry, id string) int { return strings.Compare(e.ID, id) })
		for ; n < len(g.entries) && strings.HasPrefix(g.entries[n].ID, prefix); n++ {
			link(e, g.entries[n])
		}
	}
}

func link(caller, callee *entry) {
	if caller != callee {
		caller.calls = append(caller.calls, callee)
		callee.callers = append(callee.callers, caller)
	}
}

// visibleIDs returns the sorted and distinct IDs of the entries that are not hidden.
func visibleIDs(entries []*entry) (ids []string) {
	for _, e := range entries {
		if !e.IsHidden {
			ids = append(ids, e.name)
		}
	}
	return sortedSet(ids)
}

// appAddress returns the address for an app's DNS name. The result is the same whether the name joins the parts of the
// app's ID with hyphens or with dots.
func appAddress(name string) address { return address{mesosName, discovery.ToDNSLabel(name)} }

// addresses returns the addresses at which other apps can find the subject.
func (s *subject) addresses() []address {
	parts := strings.Split(strings.Trim(string(s.spec.SpecID()), "/"), "/")
	slices.Reverse(parts)
	list := []address{appAddress(strings.Join(parts, "-"))}

	for _, vip := range s.vips {
		list = append(list, vipAddressOf(vip.Value))
	}
	if host := strings.ToLower(s.parameter("hostname")); strings.HasSuffix(host, "."+zoneWeave) {
		list = append(list, address{weaveName, host})
	}
	for _, port := range core.HostPorts(s.spec) {
		if port >= minDistinctivePort {
			list = append(list, address{agentAddress, strconv.Itoa(port)})
		}
	}

	_, names, tags := s.consulRegistration()
	if len(names) == 0 && len(s.images) > 0 { // Registrator names a service after its image by default.
		names = []string{imageName(s.images[0].Value)}
	}
	if name, isSet := s.spec.SpecLabels()["consul"]; isSet {
		names = append(names, name, s.spec.SpecID().Name())
	}
	for _, name := range sortedSet(names) {
		list = append(list, address{consulName, name})
		for _, tag := range tags {
			list = append(list, address{consulName, tag + "." + name})
		}
	}
	return list
}

// vipAddressOf returns the address of a VIP label of the form /name:port, name:port or ip:port.
func vipAddressOf(label string) address {
	vip, err := discovery.ParseVIP(label)
	switch {
	case err != nil:
		return address{vipName, label}
	case vip.Name == "":
		return address{vipAddress, netip.AddrPortFrom(vip.Addr, vip.Port).String()}
	}
	return address{vipName, vip.Name}
}

var registratorKey = lazyregexp.New(`^SERVICE_(?:\d+_)?(NAME|TAGS)$`)

// consulRegistration returns the Consul service names and tags that the subject sets for Registrator, in lower case. It
// also returns the first field that sets a name or tag. Registrator reads these settings from both environment
// variables and Docker labels.
func (s *subject) consulRegistration() (field string, names, tags []string) {
	settings := slices.Clone(s.texts)
	for _, p := range s.parameters {
		name, value, _ := strings.Cut(p.Value, "=")
		if p.Key == "label" {
			settings = append(settings, setting{Field: discovery.ParametersField + ".label", Value: value, Variable: name})
		}
	}

	for _, t := range settings {
		if !strings.HasPrefix(t.Variable, "SERVICE_") || !registratorKey.MatchString(t.Variable) {
			continue
		}
		field = cmp.Or(field, t.Field)
		if strings.HasSuffix(t.Variable, "NAME") {
			names = append(names, strings.ToLower(t.Value))
		} else {
			tags = append(tags, strings.Split(strings.ToLower(t.Value), ",")...)
		}
	}
	return field, names, tags
}

var (
	addrPortPattern = lazyregexp.New(`\b\d{1,3}(?:\.\d{1,3}){3}:\d+`)
	// zoneMarkers are cheap tests that spare most texts the pattern. The server scans all apps for each assessment.
	zoneMarkers = []string{"." + discovery.DefaultDomain, anyDCOSZone, ".consul", zoneWeave, ".dcos", ".spartan"}
)

// findReferences returns the names in the texts that Mesos-DNS, DC/OS, Consul or Weave serves. It leaves
// search domains to findSearchReferences.
func findReferences(texts []setting, framework string) (references []reference) {
	for _, t := range texts {
		lower := strings.ToLower(t.Value)
		hasMarker := slices.ContainsFunc(zoneMarkers, func(marker string) bool { return strings.Contains(lower, marker) })
		if !hasMarker || t.Field == searchDomainField {
			continue
		}
		for w := range t.Words() {
			r, isName := newReference(w.Name, framework)

			if !isName && isDCOSHost(w) {
				r.kind, r.zone = dcosHost, zoneDCOSHosts
				isName = true
			}
			if isName {
				r.setting, r.word = t, w
				references = append(references, r)
			}
		}
	}
	return references
}

func (g *graph) findAddressVIPs(texts []setting) (references []reference) {
	for _, t := range texts {
		for _, host := range addrPortPattern.Compiled().FindAllString(t.Value, -1) {
			if target := (address{vipAddress, host}); g.byAddress[target] != nil {
				references = append(references, reference{setting: t, kind: vipAddress, host: host, target: target})
			}
		}
	}
	return references
}

// minDistinctivePort is the lowest host port that identifies an app. Too many other servers use the lower ports.
const minDistinctivePort = 1024

// findAgentAddresses returns a reference for each private IP address that the subject uses together with the fixed host
// port of an app.
func (g *graph) findAgentAddresses(s *subject) (references []reference) {
	for _, t := range s.texts {
		if strings.Count(t.Value, ".") < 3 {
			continue
		}
		for w := range t.Words() {
			ip, err := netip.ParseAddr(w.Name)
			if err != nil || !ip.IsPrivate() {
				continue
			}
			port := strconv.Itoa(s.portOf(w))
			target := address{agentAddress, port}
			if g.byAddress[target] != nil && g.byAddress[address{vipAddress, w.Name + ":" + port}] == nil {
				references = append(references, reference{setting: t, kind: agentAddress, host: w.Name, word: w, target: target})
			}
		}
	}
	return references
}

// newReference returns the reference that a word represents, or false if the word is not a name in a known zone. The word
// can start with a dot if a variable precedes it, as in ${APP}.marathon.mesos.
func newReference(word, framework string) (r reference, isName bool) {
	name, isServed := discovery.ParseName(word, framework, discovery.DefaultDomain)
	r.host, r.zone = strings.TrimLeft(word, ".-"), name.Zone

	switch {
	case name.Kind == discovery.VIPName:
		r.kind, r.target = vipName, address{vipName, name.Short}
	case name.Kind == discovery.AppName && name.Zone == discovery.DCOSZone:
		r.kind, r.target = dcosName, appAddress(name.Short)
	case name.Kind == discovery.AppName:
		r.kind, r.target = mesosName, appAddress(name.Short)
	case name.Kind == discovery.MasterName:
		r.kind = masterName
	case isServed:
		r.kind = foreignName
	case strings.HasSuffix(word, anyDCOSZone):
		r.zone, r.kind = discovery.DCOSZone, foreignName
	case strings.HasSuffix(word, ".consul") && !springConsul.MatchString(word):
		service, _, _ := strings.Cut(r.host, ".service.")
		if name, tag, isSRV := strings.Cut(service, "._"); isSRV { // _NAME._TAG, where the tag can be a protocol
			service = strings.TrimPrefix(strings.TrimPrefix(tag+"."+strings.TrimPrefix(name, "_"), "tcp."), "udp.")
		}
		r.zone, r.kind, r.target = zoneConsul, consulName, address{consulName, service}
	case strings.HasSuffix(word, zoneWeave):
		r.zone, r.kind, r.target = zoneWeave, weaveName, address{weaveName, r.host}
	default:
		return r, false
	}
	return r, true
}

// springConsul matches the Java package and the property prefix of Spring Cloud Consul, which are not host names.
var springConsul = lazyregexp.New(`spring(framework)?\.cloud\.consul$`)

// displayName returns the name for use in a finding. If the name is part of a credential, it returns only the zone.
func (r *reference) displayName() string {
	text := r.Value
	if r.Variable != "" {
		text = r.Variable + "=" + strings.Join(strings.Fields(text), ",")
	}
	if len(r.callees) > 0 || strings.Contains(strings.ToLower(redact.String(text)), strings.TrimLeft(r.word.Name, ".-")) {
		return r.host
	}
	return "*." + r.zone
}

// NamesByZone returns the DNS names that pods must be able to resolve for the definitions to work, grouped by zone.
func NamesByZone(definitions []Definition, framework string) map[string][]string {
	names := make(map[string][]string)
	for _, e := range newGraph(definitions, discovery.FrameworkDomain(framework)).entries {
		for _, s := range e.subjects {
			for _, r := range s.references {
				isNameInZone := r.zone != "" && r.host != r.zone
				if isNameInZone && r.kind != dcosHost && r.displayName() == r.host {
					names[r.zone] = append(names[r.zone], r.host)
				}
			}
		}
	}
	for zone := range names {
		names[zone] = sortedSet(names[zone])
	}
	return names
}
