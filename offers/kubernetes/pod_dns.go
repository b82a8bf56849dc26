package kubernetes

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strings"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers"
)

// annotationDNSDomain on Config.DNSService holds the --dns_domain of its gateways, if they set that flag.
const annotationDNSDomain = "stadion.io/dns-domain"

var (
	// serviceHostPattern splits the host name of a Service into its name, its namespace and the cluster's domain.
	serviceHostPattern = regexp.MustCompile(`^([a-z0-9-]+)\.([a-z0-9-]+)\.svc\.([a-z0-9.-]*[a-z0-9])\.?$`)
	searchLinePattern  = regexp.MustCompile(`(?m)^search[ \t].*`)
)

// gatewayDNS holds the resolver settings of the pods that query the gateway.
type gatewayDNS struct {
	address  string // cluster IP of Config.DNSService; empty while that Service does not exist
	domain   string // zone of the Mesos-DNS names; empty for the default
	searches []string

	// lastSpec is the definition of the last launch, and hasName is set if it mentions a name of the gateway.
	lastSpec core.RunSpec
	hasName  bool
}

func newGatewayDNS(s *corev1.Service, searches []string) gatewayDNS {
	domain := strings.ToLower(strings.Trim(s.Annotations[annotationDNSDomain], "."))
	return gatewayDNS{address: s.Spec.ClusterIP, domain: domain, searches: searches}
}

// watchDNSService starts the informer for Config.DNSService, if that is set.
func (d *Driver) watchDNSService(w *watches) {
	parts := serviceHostPattern.FindStringSubmatch(d.cfg.DNSService)
	if parts == nil {
		return
	}
	name, namespace, domain := parts[1], parts[2], parts[3]

	resolvConf, _ := os.ReadFile("/etc/resolv.conf") // Without the file, pods get only the cluster's search domains.
	searches := listSearchDomains(d.cfg.Namespace, domain, string(resolvConf))

	source := cache.NewFilteredListWatchFromClient(d.api.core.RESTClient(), "services", namespace,
		func(o *metav1.ListOptions) { o.FieldSelector = "metadata.name=" + name })
	startInformer(w, source, &corev1.Service{}, untrimmed,
		func(s *corev1.Service) { d.gatewayDNS = newGatewayDNS(s, searches) },
		func(*corev1.Service) { d.gatewayDNS.address = "" })
}

// listSearchDomains returns the search domains that a kubelet would give to a pod in a namespace. It takes the domains of the
// nodes from the server's own resolv.conf.
func listSearchDomains(namespace, clusterDomain, resolvConf string) []string {
	domains := []string{namespace + ".svc." + clusterDomain, "svc." + clusterDomain, clusterDomain}
	for domain := range strings.FieldsSeq(strings.TrimPrefix(searchLinePattern.FindString(resolvConf), "search")) {
		domain = strings.ToLower(strings.TrimSuffix(domain, "."))
		if domain != "" && !strings.HasSuffix("."+domain, "."+clusterDomain) {
			domains = append(domains, domain)
		}
	}
	return domains
}

// setNameServer makes the gateway the name server of a pod that uses its names. Other pods keep the cluster's DNS, so that they
// do not depend on the gateway.
func (c *cluster) setNameServer(pod *corev1.Pod, op *offers.Operation) {
	hasOwnServers := pod.Spec.DNSPolicy == corev1.DNSNone || pod.Spec.DNSPolicy == corev1.DNSDefault
	if c.cfg.DNSService == "" || hasOwnServers || !c.gatewayDNS.isNeededBy(op) {
		return
	}
	if c.gatewayDNS.address == "" || c.gatewayDNS.address == corev1.ClusterIPNone {
		c.cfg.Log.Warn("a pod may not resolve .mesos names and VIPs, because the gateway's DNS Service is missing or has no cluster IP",
			zap.String("pod", pod.Name), zap.String("service", c.cfg.DNSService))
		return
	}

	config := pod.Spec.DNSConfig
	if config == nil {
		config = &corev1.PodDNSConfig{}
	}

	// There is no second server, because musl queries all servers at once and accepts the first NXDOMAIN.
	config.Nameservers = []string{c.gatewayDNS.address}
	config.Searches = slices.Concat(c.gatewayDNS.searches, config.Searches)
	if !slices.ContainsFunc(config.Options, func(o corev1.PodDNSConfigOption) bool { return o.Name == "ndots" }) {
		config.Options = append(config.Options, corev1.PodDNSConfigOption{Name: "ndots", Value: new("5")}) // as a kubelet does
	}

	pod.Spec.DNSPolicy = corev1.DNSNone
	pod.Spec.DNSConfig = config
}

// isNeededBy reports whether the definition, the files or the secrets of a launch contain a name that only a gateway resolves.
func (g *gatewayDNS) isNeededBy(op *offers.Operation) bool {
	domain := cmp.Or(g.domain, discovery.DefaultDomain)
	for _, value := range op.Secrets {
		if len(discovery.Setting{Value: string(value)}.Mentions(domain)) > 0 {
			return true
		}
	}

	// A definition is immutable, so the consecutive launches of a large app need only one search.
	if op.Spec != g.lastSpec {
		g.lastSpec = op.Spec
		g.hasName = len(discovery.FindMentions(op.Spec, domain)) > 0
	}
	return g.hasName
}
