package export

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// This file keeps the names of apps working without Stadion. Each name becomes an alias of the app's Service, and the
// Service gets the ports that callers use with that name.

const (
	dnsConfigMapName = "mesos-dns-rules"
	dnsConfigMapKey  = "Corefile"
	clusterDomain    = "cluster.local"

	// taskZonesPattern matches discovery.TaskZones. Its dots are literal.
	taskZonesPattern = "((slave.)?" + discovery.DefaultDomain + "|[a-z]+ip.dcos." + discovery.DCOSZone + ")"
)

// mention is a DNS name that occurs in a definition.
type mention struct {
	name string
	port uint16 // 0 if the name is not followed by a port
}

// searchableText returns a definition as lower-case text in which no escape sequence touches a name.
func searchableText(definition any) string {
	data, err := json.Marshal(definition)
	if err != nil {
		return ""
	}
	return escapeSequence.ReplaceAllString(strings.ToLower(string(data)), " ")
}

// escapeSequence matches an escape sequence of JSON.
var escapeSequence = regexp.MustCompile(`\\(u[0-9a-f]{4}|.)`)

// findMentions returns the distinct names of Mesos-DNS and DC/OS in a definition. It also searches labels and images, because
// a name that the export does not keep stops resolving for other tools and for the nodes too.
func findMentions(definition any) (found []mention) {
	text := discovery.Setting{Value: searchableText(definition)}
	seen := map[mention]bool{}
	for _, m := range text.Mentions(discovery.DefaultDomain) {
		port, err := strconv.ParseUint(m.LiteralPort(), 10, 16)
		if err != nil {
			port = 0
		}
		if next := (mention{strings.TrimLeft(m.Name, "."), uint16(port)}); !seen[next] {
			seen[next] = true
			found = append(found, next)
		}
	}
	return found
}

func (e *export) frameworkDomain() string { return discovery.FrameworkDomain(e.Framework) }

// taskNames returns the names under which the gateway lists the tasks of an app.
func (m *manifest) taskNames() (names []string) {
	for _, label := range discovery.Spellings(m.spec.SpecID().Hostname()) {
		for _, zone := range discovery.TaskZones(discovery.DefaultDomain) {
			names = append(names, label+"."+m.frameworkDomain()+"."+zone)
		}
	}
	return names
}

// vipNames returns the names of an app's VIPs.
func (m *manifest) vipNames() (names []string) {
	for _, port := range offers.DeclaredPorts(m.spec) {
		for _, vip := range discovery.ParseVIPs(port.Labels) {
			name := discovery.VIPHost(vip.Name, m.Framework)
			if vip.Name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// srvRecords returns the Service's port numbers by the SRV names of Mesos-DNS, for the given spellings of the app's name.
func (m *manifest) srvRecords(spellings ...string) map[string][]int32 {
	records := make(map[string][]int32)
	declared := offers.DeclaredPorts(m.spec)
	for _, p := range firstPortPerTarget(m.ports) {
		index, _ := portIndex(p.TargetPort.StrVal)
		for _, label := range spellings {
			name := fmt.Sprintf("_%s._%s.%s.%s", label, strings.ToLower(string(*p.Protocol)), m.frameworkDomain(), discovery.DefaultDomain)
			records[name] = append(records[name], *p.Port)
			if portLabel := discovery.ToDNSLabel(declared[index].Name); portLabel != "" {
				records["_"+portLabel+"."+name] = []int32{*p.Port}
			}
		}
	}
	return records
}

// portIndex returns the index in a name from translate.PortName. It reports false if the name does not have that form.
func portIndex(name string) (int, bool) {
	var index uint16
	_, err := fmt.Sscanf(name, "port%d", &index)
	return int(index), err == nil
}

// firstPortPerTarget returns the first port of a Service for each port of the definition and each protocol.
func firstPortPerTarget(ports servicePortList) (first servicePortList) {
	seen := make(map[string]bool)
	for _, p := range ports {
		if target := p.TargetPort.StrVal; target != "" && !seen[target] {
			seen[target] = true
			first = append(first, p)
		}
	}
	return first
}

// indexCallees collects the mentioned names, and assigns each name to an app. If several apps share a name, the first of
// them gets it.
func (e *export) indexCallees() {
	e.callees = make(map[string]*manifest)
	for _, m := range e.all() {
		e.allMentions = append(e.allMentions, m.mentions...)
		if m.job != nil {
			continue
		}
		for _, name := range slices.Concat(m.taskNames(), m.vipNames()) {
			e.callees[name] = cmp.Or(e.callees[name], m)
		}
	}
}

// calledPorts returns the ports that are mentioned together with the names of this app's tasks.
func (m *manifest) calledPorts(mentions []mention) (ports []int32) {
	for _, called := range mentions {
		if called.port != 0 && m.callees[called.name] == m && !strings.HasSuffix(called.name, discovery.VIPZone) {
			ports = append(ports, int32(called.port))
		}
	}
	return ports
}

// exportedPorts returns the ports of the exported Service. The app's current Service has only one port for each port of
// the definition, or one for each VIP. The exported Service also receives the callers of the tasks' names, so it adds
// the fixed host ports, the fixed container ports, and the ports that other definitions use with these names.
func (m *manifest) exportedPorts() servicePortList {
	ports := m.ServicePorts(m.spec)
	find := func(number int32, protocol corev1.Protocol) int {
		return slices.IndexFunc(ports, func(p *applycorev1.ServicePortApplyConfiguration) bool {
			return *p.Port == number && *p.Protocol == protocol
		})
	}
	add := func(number int32, protocol corev1.Protocol, target intstr.IntOrString) {
		if n := find(number, protocol); n < 0 {
			ports = append(ports, applycorev1.ServicePort().WithName(fmt.Sprintf("%s-%d", strings.ToLower(string(protocol)), number)).
				WithProtocol(protocol).WithPort(number).WithTargetPort(target))
		} else if *ports[n].TargetPort != target {
			m.reportNotExported("port %d of the Service leads to %s and not to %s", number, ports[n].TargetPort, &target)
		}
	}

	declared := offers.DeclaredPorts(m.spec)
	hostPorts := core.HostPorts(m.spec)
	for i := range m.template.Spec.Containers {
		for _, p := range m.template.Spec.Containers[i].Ports {
			index, isDeclared := portIndex(p.Name)
			if !isDeclared || index >= len(declared) {
				continue
			}

			target := intstr.FromString(p.Name)
			if index < len(hostPorts) && hostPorts[index] > 0 {
				add(int32(hostPorts[index]), p.Protocol, target)
			}
			isReachable := slices.ContainsFunc(ports, func(q *applycorev1.ServicePortApplyConfiguration) bool {
				return *q.TargetPort == target
			})
			if declared[index].Container != 0 || !isReachable {
				add(p.ContainerPort, p.Protocol, target)
			}
		}
	}

	// On the host's network, an app can listen on a port that its definition does not declare.
	for _, number := range m.calledPorts(m.allMentions) {
		if find(number, corev1.ProtocolTCP) < 0 {
			add(number, corev1.ProtocolTCP, intstr.FromInt32(number))
		}
	}
	return ports
}

// useDefinedPortNames removes the indexed name of each port that the pod template also declares under its name in the definition. It
// returns the remaining names by the removed ones.
func (m *manifest) useDefinedPortNames() map[string]string {
	translate.AddPortAliases(&m.template.Spec, m.spec) // A pod that has left the host's network has none yet.

	defined, replaced := translate.DefinedPortNames(m.spec), make(map[string]string)
	for i := range m.template.Spec.Containers {
		c := &m.template.Spec.Containers[i]
		for _, p := range c.Ports {
			name := defined[p.Name]
			if name != "" && slices.ContainsFunc(c.Ports, func(q corev1.ContainerPort) bool { return q.Name == name }) {
				replaced[p.Name] = name
			}
		}
		c.Ports = slices.DeleteFunc(c.Ports, func(p corev1.ContainerPort) bool { return replaced[p.Name] != "" })
	}
	return replaced
}

// service returns the Service of an app or pod. The argument is the result of useDefinedPortNames.
func (m *manifest) service(targets map[string]string) *applycorev1.ServiceApplyConfiguration {
	s := applycorev1.ServiceSpec().WithSelector(m.selector().MatchLabels).WithPorts(m.ports...)
	for i := range s.Ports {
		if name := targets[s.Ports[i].TargetPort.StrVal]; name != "" {
			s.Ports[i].WithTargetPort(intstr.FromString(name))
		}
	}
	if translate.IsHeadless(m.spec) {
		s.WithClusterIP(corev1.ClusterIPNone)
	}
	return applycorev1.Service(m.serviceName, "").WithLabels(map[string]string{translate.LabelAppName: m.name}).WithSpec(s)
}

// reportOwnNames lists the names and VIPs of an app that the DNS rules cannot keep.
func (m *manifest) reportOwnNames() {
	if !m.hasService && len(m.ports) > 0 {
		m.reportNotExported("the name %s and the VIPs: the DNS rules need a Service; remove the label %s", m.taskNames()[0],
			core.LabelService)
	}

	for _, name := range slices.Concat(m.taskNames()[:1], m.vipNames()) {
		if m.callees[name] != m {
			m.reportNotExported("the name %s: another app shares it, and a DNS rule leads to only one Service", name)
		}
	}

	for _, port := range offers.DeclaredPorts(m.spec) {
		for _, key := range slices.Sorted(maps.Keys(port.Labels)) {
			vip, err := discovery.ParseVIP(port.Labels[key])
			switch {
			case err != nil || !strings.HasPrefix(key, discovery.VIPLabelPrefix):
				m.reportNotExported("the port label %s", key)
			case vip.Name == "":
				m.reportNotExported("the VIP %s: a DNS rule cannot keep an address; use a named VIP", port.Labels[key])
			case translate.IsHeadless(m.spec):
				m.reportNotExported("the port of the VIP %s: a headless Service does not map ports", port.Labels[key])
			}
		}
	}

	if m.hasService && m.namespace != m.Namespace {
		m.reportNotExported("the name %[1]s.%[2]s.svc: it becomes %[1]s.%[3]s.svc", m.serviceName, m.Namespace, m.namespace)
	}
}

// reportCalledNames lists the names in a definition that do not lead to an exported app.
func (m *manifest) reportCalledNames() {
	for _, called := range m.mentions {
		isKept := slices.ContainsFunc(m.manifests, func(o *manifest) bool {
			if strings.HasPrefix(called.name, "_") {
				return o.hasService && o.srvRecords(discovery.Spellings(o.spec.SpecID().Hostname())...)[called.name] != nil
			}
			return o.hasService && m.callees[called.name] == o
		})
		if isKept {
			continue
		}

		callee := m.callees[called.name]
		switch {
		case callee != nil && !callee.isExported:
			m.reportNotExported("the name %s: export %s too, or it stops resolving without Stadion", called.name, callee.spec.SpecID())
		default:
			m.reportNotExported("the name %s: no DNS rule keeps it, so it stops resolving without Stadion", called.name)
		}
	}
}

// hostPattern matches a word that could be a host name.
var hostPattern = regexp.MustCompile(`[a-z0-9_.-]+`)

// reportShortNames lists the names of Services that a definition mentions and that are in another namespace now.
func (m *manifest) reportShortNames() {
	if !m.NamespacePerGroup {
		return
	}

	words := makeSet(hostPattern.FindAllString(searchableText(m.spec), -1)...)
	for _, callee := range slices.Concat(m.manifests, m.others) {
		if callee.job == nil && callee.namespace != m.namespace && words[callee.serviceName] {
			m.reportNotExported("the short name %[1]s: that Service is in another namespace; use %[1]s.%[2]s.svc",
				callee.serviceName, callee.namespace)
		}
	}
}

// dnsRules returns the CoreDNS directives that make the names of an app aliases of its Service. All names consist of
// validated DNS labels, so a definition cannot inject directives. Names with equal answers share a directive, because the
// rules of all apps must fit into one ConfigMap.
func (m *manifest) dnsRules() string {
	var out strings.Builder
	target := fmt.Sprintf("%s.%s.svc.%s.", m.serviceName, m.namespace, clusterDomain)
	writeRule := func(recordType string, patterns []string, answers ...string) {
		fmt.Fprintf(&out, "    template IN %s {\n", recordType)
		for _, pattern := range patterns {
			fmt.Fprintf(&out, "        match ^%s[.]$\n", strings.ReplaceAll(pattern, ".", "[.]"))
		}
		for _, answer := range answers {
			fmt.Fprintf(&out, "        answer \"{{ .Name }} 5 IN %s %s\"\n", answer, target)
		}
		out.WriteString("        fallthrough\n    }\n")
	}

	spellings := "(" + strings.Join(discovery.Spellings(m.spec.SpecID().Hostname()), "|") + ")"
	writeRule("ANY", append([]string{spellings + "." + m.frameworkDomain() + "." + taskZonesPattern}, m.vipNames()...), "CNAME")

	records := m.srvRecords(spellings)
	names := slices.Sorted(maps.Keys(records))
	for len(names) > 0 {
		ports := records[names[0]]
		var answers []string
		for _, port := range ports {
			answers = append(answers, fmt.Sprint("SRV 0 1 ", port))
		}

		var same, rest []string
		for _, name := range names {
			if slices.Equal(records[name], ports) {
				same = append(same, name)
			} else {
				rest = append(rest, name)
			}
		}
		writeRule("SRV", same, answers...)
		names = rest
	}
	return out.String()
}

// rulePattern matches one directive from dnsRules. Its group is the name of the Service.
var rulePattern = regexp.MustCompile(`(?s)    template IN .*? ([a-z0-9-]+)\.[a-z0-9-]+\.svc\..*?\n    }\n`)

// dnsConfigMap returns a ConfigMap with the server block that replaces the gateway's block in the Corefile. It covers
// the exported apps and the apps that they call. The argument is the block of an earlier export, or "". Its rules are kept,
// because a cluster has only one such block.
func (e *export) dnsConfigMap(earlierBlock string) *corev1.ConfigMap {
	earlier := make(map[string]string) // by the name of the Service
	for _, rule := range rulePattern.FindAllStringSubmatch(earlierBlock, -1) {
		earlier[rule[1]] += rule[0]
	}

	isCalled := make(map[*manifest]bool)
	for _, m := range e.manifests {
		for _, called := range m.mentions {
			isCalled[e.callees[called.name]] = true
		}
	}

	var current strings.Builder
	for _, m := range e.all() {
		switch {
		case m.hasService:
			current.WriteString(m.dnsRules())
		case !m.isExported && earlier[m.serviceName] != "":
			// Only the app's own export knew its namespace and the ports of its Service.
			current.WriteString(earlier[m.serviceName])
		case isCalled[m] && m.hasManagedService():
			current.WriteString(m.dnsRules())
		}
		delete(earlier, m.serviceName)
	}

	// The remaining rules belong to apps that have left Stadion and still need their names.
	var block strings.Builder
	block.WriteString(discovery.DefaultDomain + ":53 " + discovery.DCOSZone + ":53 {\n    errors\n")
	for _, service := range slices.Sorted(maps.Keys(earlier)) {
		block.WriteString(earlier[service])
	}
	block.WriteString(current.String())
	block.WriteString("    template ANY ANY {\n        rcode NXDOMAIN\n    }\n}\n")

	return &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Name: dnsConfigMapName},
		Data:       map[string]string{dnsConfigMapKey: block.String()},
	}
}

// hasManagedService reports whether the definition stays with Stadion, which maintains a Service for it.
func (m *manifest) hasManagedService() bool {
	if m.isExported || m.job != nil {
		return false
	}
	return core.WantsService(m.spec) && len(translate.PortsOfService(m.spec)) > 0
}
