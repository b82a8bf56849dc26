package kubernetes

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"
	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"stadion/core"
	"stadion/core/envproxy"
	"stadion/offers"
	"stadion/offers/fence"
)

// Config holds the connection settings and the operator's policies for a Kubernetes cluster.
type Config struct {
	Kubeconfig string      // path of a kubeconfig
	Address    string      // address of this server, as host:port
	Gate       *fence.Gate // decides whether the driver may take the Lease; if nil, it replaces any other server
	Recover    bool        // register again, instead of exiting, if the stored framework is from another cluster
	// Extend renews the leader's etcd lease and returns the earliest time at which another server could become the
	// leader. Pods are created only before that time.
	Extend    func(context.Context) (until time.Time, err error)
	Specs     func() iter.Seq[core.RunSpec]       // all apps and pods, for their Services and disruption budgets
	Waiting   func() iter.Seq2[core.RunSpec, int] // specs that fit on no node, with the number of waiting instances
	Jobs      func() []core.JobKey                // all jobs, so that the pods of deleted jobs are removed; may be nil
	Namespace string                              // namespace of the apps

	// Revisions yields each app and pod together with a revision number. The number changes whenever the spec's
	// definition or instances change.
	Revisions func() iter.Seq2[core.RunSpec, uint64]
	// HasDefinition reports whether the job exists or, if the job is empty, whether the app or pod exists.
	HasDefinition func(id core.PathID, job core.JobKey) bool
	// MesosEndpoints returns the instances of an app or pod that run on Mesos. They are added to its Service.
	MesosEndpoints func(core.PathID) []offers.Endpoint
	// RouteDefinition returns the definition that governs the Service of an app or pod, given its current definition.
	RouteDefinition func(core.RunSpec) core.RunSpec
	// Admissions yields the first task of each of an app's instances on this engine that has passed its checks, and whether
	// the app's Service may use the instance.
	Admissions func(core.PathID) iter.Seq2[core.TaskID, bool]

	// WaitingNamespace is the namespace for placeholder pods, which trigger the cluster autoscaler when instances fit
	// on no node. If it is empty, no placeholders are created.
	WaitingNamespace string
	ShortWorkAgents  offers.ShortWorkAgents // restricts the nodes of placeholder pods

	NodeAddress      string       // node address type that load balancers and health checks use
	NodeSelector     string       // label selector for the nodes that may run apps
	Tolerations      []string     // keys of the taints that apps tolerate
	DirectBinding    bool         // bind pods to nodes directly, bypassing the Kubernetes scheduler
	HostPorts        offers.Range // range for dynamically assigned host ports
	DefaultImage     string       // image for apps without one; if empty, such apps cannot launch
	HelperImage      string       // Stadion's own image, which fetches artifacts
	ImagePullSecrets []string
	EnvPrefix        string               // prefix of the HOST and PORT variables in dry runs and exports
	DefaultUser      string               // framework user of Mesos; if empty, containers run as the user of their image
	Users            map[string]int64     // numeric IDs of the user names in definitions
	Groups           map[string]int64     // primary group IDs of the names in Users, where they are known
	CPULimits        bool                 // also enforce cpus as a hard limit
	DiskLimits       bool                 // also enforce disk as a hard limit
	GPUResource      string               // name of the GPU resource in the cluster
	StorageClass     string               // for persistent volumes; empty uses the cluster's default
	VolumeRetention  time.Duration        // how long a destroyed volume is kept before it is deleted
	Secrets          *offers.SecretPolicy // nil if no secret provider is configured

	Patches *PodPatches // the operator's patches for the pods of each group; may be nil
	// Restricted makes pods comply with the Pod Security level "restricted". Such pods use neither the node's network
	// nor its ports, and clients connect to the pods' own IP addresses.
	Restricted bool
	// isBaseline is set after the namespace has rejected the node's network or ports. Pods then use the network as in the
	// restricted mode, but keep their users and capabilities.
	isBaseline bool
	Hints      *PlacementHints // shares the cluster's placement decisions with the scheduler; may be nil

	StopDelay   time.Duration // delay before SIGTERM, so that proxies can remove the instance
	StopTimeout time.Duration // maximum time to finish pending writes at shutdown
	Log         *zap.Logger

	wrapTransport func(http.RoundTripper) http.RoundTripper // wraps the transport to the API server, for tests
}

// DefaultConfig returns the default configuration.
func DefaultConfig() Config {
	return Config{Namespace: "marathon", NodeAddress: "InternalIP", NodeSelector: "kubernetes.io/os=linux",
		HostPorts: offers.Range{Begin: 21000, End: 29999}, GPUResource: "nvidia.com/gpu", StopDelay: 3 * time.Second,
		StopTimeout: 5 * time.Second, VolumeRetention: 7 * 24 * time.Hour, Log: zap.NewNop()}
}

// restConfig returns the client configuration for the API server. Client-side rate limiting is disabled, because the
// driver relies on the API server's flow control.
func (c *Config) restConfig() (*rest.Config, error) {
	loader := &clientcmd.ClientConfigLoadingRules{ExplicitPath: c.Kubeconfig}
	out, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(loader, &clientcmd.ConfigOverrides{}).ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("load Kubernetes client configuration: %w", err)
	}
	if out.Proxy == nil { // The kubeconfig has no proxy-url.
		out.Proxy = envproxy.Never
	}
	out.QPS = -1
	out.ContentType = "application/vnd.kubernetes.protobuf"
	out.UserAgent = fieldManager
	out.WrapTransport = c.wrapTransport
	return out, nil
}

// withLogger returns a context that sends the output of client-go to the server's log. Without this context, client-go
// writes to stderr.
func (c *Config) withLogger(ctx context.Context) context.Context {
	return logr.NewContext(ctx, funcr.New(func(prefix, text string) { c.Log.Debug(prefix + " " + text) },
		funcr.Options{}))
}

// Validate checks the configuration without contacting the cluster.
func (c *Config) Validate() error {
	if _, err := labels.Parse(c.NodeSelector); err != nil {
		return fmt.Errorf("invalid node selector %q: %w", c.NodeSelector, err)
	}
	return nil
}

// selectsNode reports whether a node matches the operator's node selector.
func (c *Config) selectsNode(o *corev1.Node) bool {
	s, err := labels.Parse(c.NodeSelector)
	return err == nil && s.Matches(labels.Set(o.Labels))
}

// tolerates reports whether all apps may run on a node with the given taint.
func (c *Config) tolerates(t *corev1.Taint) bool {
	return t.Effect == corev1.TaintEffectPreferNoSchedule || slices.Contains(c.Tolerations, t.Key)
}
