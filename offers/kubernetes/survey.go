package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
)

const (
	surveyTimeout   = 30 * time.Second // for each request to the API server
	dnsQueryTimeout = 2 * time.Second
	maxDNSQueries   = 10 // per zone
)

// Survey queries a cluster to determine whether definitions can run there. It changes nothing in the cluster, and is
// safe for concurrent use.
type Survey struct {
	cfg     Config
	connect func() (*clientset, error)
}

// NewSurvey returns a Survey of the configured cluster. It connects on first use.
func (c Config) NewSurvey() *Survey {
	return &Survey{cfg: c, connect: sync.OnceValues(func() (*clientset, error) { return c.newClient(surveyTimeout) })}
}

// Nodes returns the nodes that match the node selector, without their resource usage.
func (s *Survey) Nodes(ctx context.Context) ([]inspect.Agent, error) {
	api, err := s.connect()
	if err != nil {
		return nil, err
	}
	list, err := api.core.Nodes().List(s.cfg.WithLogger(ctx), metav1.ListOptions{LabelSelector: s.cfg.NodeSelector})
	if err != nil {
		return nil, fmt.Errorf("list the nodes of the Kubernetes cluster: %w", err)
	}

	agents := make([]inspect.Agent, len(list.Items))
	for i := range list.Items {
		var n node
		n.update(&s.cfg, &list.Items[i])
		isReady := slices.ContainsFunc(list.Items[i].Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		})
		agents[i] = inspect.Agent{
			AgentInfo:   n.agent,
			Total:       n.allocatable.toCore(),
			Role:        n.role,
			Unreachable: !isReady,
			Closed:      s.cfg.isClosed(&n),
			Taints:      n.taints,
		}
	}
	return agents, nil
}

// Objects looks up the Secrets and claims that a definition's pod uses. It includes the image pull Secrets only if
// withPullSecrets is set. It returns nil if the definition cannot be translated.
func (s *Survey) Objects(ctx context.Context, spec core.RunSpec, withPullSecrets bool) []inspect.Object {
	// Persistent volumes are left out, because the driver creates their claims.
	op := s.cfg.SampleLaunch(core.WithWorkload(spec, func(w *core.Workload) {
		for n := range w.Volumes {
			w.Volumes[n].PersistentVolume = nil
		}
	}))
	if op == nil {
		return nil
	}
	pod, err := s.cfg.BuildPod(translate.SampleName, translate.SampleName, op)
	if err != nil {
		return nil
	}

	objects := objectsOf(pod)
	if withPullSecrets {
		for _, secret := range pod.Spec.ImagePullSecrets {
			objects = append(objects, inspect.Object{Kind: inspect.PullSecret, Name: secret.Name})
		}
	}

	for n := range objects {
		objects[n].Namespace = s.cfg.Namespace
		objects[n].State = s.lookUp(s.cfg.WithLogger(ctx), objects[n])
	}
	return objects
}

// objectsOf returns the Secret keys and the claims that a pod's containers use, without duplicates.
func objectsOf(pod *corev1.Pod) (objects []inspect.Object) {
	add := func(kind inspect.ObjectKind, name, key string) {
		if kind == inspect.Secret && strings.HasPrefix(name, offers.AppSecretPrefix) {
			return // the driver creates this Secret at the launch
		}
		if o := (inspect.Object{Kind: kind, Name: name, Key: key}); !slices.Contains(objects, o) {
			objects = append(objects, o)
		}
	}

	volumes := make(map[string]corev1.VolumeSource)
	for _, v := range pod.Spec.Volumes {
		volumes[v.Name] = v.VolumeSource
	}

	for _, c := range pod.Spec.Containers {
		for _, v := range c.Env {
			if v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil {
				add(inspect.Secret, v.ValueFrom.SecretKeyRef.Name, v.ValueFrom.SecretKeyRef.Key)
			}
		}
		for _, m := range c.VolumeMounts {
			if v := volumes[m.Name]; v.Secret != nil {
				add(inspect.Secret, v.Secret.SecretName, m.SubPath)
			} else if v.PersistentVolumeClaim != nil {
				add(inspect.Claim, v.PersistentVolumeClaim.ClaimName, "")
			}
		}
	}
	return objects
}

func (s *Survey) lookUp(ctx context.Context, o inspect.Object) inspect.ObjectState {
	api, err := s.connect()
	if err != nil {
		return inspect.ObjectUnknown
	}

	hasKey := true
	if o.Kind == inspect.Claim {
		_, err = api.core.PersistentVolumeClaims(o.Namespace).Get(ctx, o.Name, metav1.GetOptions{})
	} else {
		var secret *corev1.Secret
		secret, err = api.core.Secrets(o.Namespace).Get(ctx, o.Name, metav1.GetOptions{})
		if err == nil && o.Key != "" {
			_, hasKey = secret.Data[o.Key]
		}
	}

	switch {
	case apierrors.IsNotFound(err) || !hasKey:
		return inspect.ObjectMissing
	case err != nil:
		return inspect.ObjectUnknown
	}
	return inspect.ObjectFound
}

// CanDryRun returns an error if the API server would reject a dry run of any app, because the namespace does not exist
// or the client may not create its objects.
func (s *Survey) CanDryRun(ctx context.Context) error {
	api, err := s.connect()
	if err != nil {
		return err
	}

	ctx = s.cfg.WithLogger(ctx)
	if _, err := api.core.Namespaces().Get(ctx, s.cfg.Namespace, metav1.GetOptions{}); apierrors.IsNotFound(err) {
		return fmt.Errorf("the namespace %s does not exist", s.cfg.Namespace)
	}

	for _, name := range []string{"pods", "podtemplates", "services", "persistentvolumeclaims", "secrets",
		"poddisruptionbudgets.policy", "endpointslices.discovery.k8s.io"} {
		resource, group, _ := strings.Cut(name, ".")
		attributes := &authorizationv1.ResourceAttributes{Namespace: s.cfg.Namespace, Verb: "create", Group: group, Resource: resource}
		request := &authorizationv1.SelfSubjectAccessReview{
			Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: attributes},
		}
		review, err := api.authorization.SelfSubjectAccessReviews().Create(ctx, request, metav1.CreateOptions{})
		if err != nil {
			return err
		}
		if !review.Status.Allowed {
			return fmt.Errorf("the kubeconfig does not allow creating %s in the namespace %s", resource, s.cfg.Namespace)
		}
	}
	return nil
}

// IsBaseline reports whether the namespace rejects the node's network because of the Pod Security level "baseline".
func (s *Survey) IsBaseline(ctx context.Context) bool {
	api, err := s.connect()
	if err != nil {
		return false
	}

	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{GenerateName: translate.SampleName},
		Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{Name: translate.SampleName, Image: translate.SampleName}}}}
	_, err = api.core.Pods(s.cfg.Namespace).Create(s.cfg.WithLogger(ctx), pod, dryRunOptions)
	return s.cfg.adaptToBaseline(err) != nil
}

// Zones reports for each DNS zone whether pods can resolve names in that zone. The names argument lists sample names by
// zone.
//
// Zones queries the cluster's DNS server at the given host:port. If the address is empty, it uses the cluster IP of the
// kube-dns Service, which is often unreachable from outside the cluster. If the DNS server is unreachable, Zones checks
// instead whether the server's configuration forwards the zone. If the configuration cannot be read either, the zone is
// omitted from the result.
func (s *Survey) Zones(ctx context.Context, names map[string][]string, address string) map[string]bool {
	api, err := s.connect()
	if err != nil || len(names) == 0 {
		return nil
	}

	ctx = s.cfg.WithLogger(ctx)
	if address == "" {
		if service, err := api.core.Services(metav1.NamespaceSystem).Get(ctx, "kube-dns", metav1.GetOptions{}); err == nil {
			address = net.JoinHostPort(service.Spec.ClusterIP, "53")
		}
	}

	// Every working cluster DNS server can resolve the Service of the API server, so use that name to test the
	// connection.
	isReachable := address != "" && queryDNS(ctx, address, "kubernetes.default.svc.cluster.local")
	configuration := readDNSConfiguration(ctx, api)

	zones := make(map[string]bool)
	for zone, list := range names {
		if isReachable {
			zones[zone] = slices.ContainsFunc(list[:min(len(list), maxDNSQueries)],
				func(name string) bool { return queryDNS(ctx, address, name) })
		} else if configuration != "" {
			zones[zone] = forwardsZone(configuration, zone)
		}
	}
	return zones
}

// queryDNS reports whether the server at the address has A records for a name, or SRV records for a service name.
func queryDNS(ctx context.Context, address, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, dnsQueryTimeout)
	defer cancel()
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}}

	if strings.HasPrefix(name, "_") {
		_, records, _ := resolver.LookupSRV(ctx, "", "", name+".")
		return len(records) > 0
	}
	_, err := resolver.LookupIP(ctx, "ip4", name+".")
	return err == nil
}

// readDNSConfiguration returns the concatenated configuration of CoreDNS and kube-dns, or "" if it cannot be read.
func readDNSConfiguration(ctx context.Context, api *clientset) (configuration string) {
	for _, name := range []string{"coredns", "coredns-custom", "kube-dns"} {
		if m, err := api.core.ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{}); err == nil {
			configuration += strings.Join(slices.Collect(maps.Values(m.Data)), "\n") + "\n"
		}
	}
	return strings.TrimSpace(configuration)
}

var corefileComment = regexp.MustCompile(`#.*`)

// forwardsZone reports whether a configuration has a server block, a forward directive or a stub domain for the zone.
func forwardsZone(configuration, zone string) bool {
	name := regexp.QuoteMeta(zone) + `\.?`
	directive := regexp.MustCompile(`(?m)^(?:[^{\n]*[\s,/])?` + name + `(?::53)?(?:[\s,][^{\n]*)?\{|^\s*forward\s+` + name + `\s|"` +
		name + `"\s*:`)
	return directive.MatchString(corefileComment.ReplaceAllString(configuration, ""))
}
