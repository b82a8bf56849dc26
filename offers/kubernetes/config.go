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
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/offers"
)

// Config is where the cluster is and what its operator decided.
type Config struct {
	Kubeconfig string // path of a kubeconfig; empty: the server runs in the cluster
	Address    string // of this server, as host:port
	Store      string // which state this server leads with: a copy of it must not lead, too
	Recover    bool   // a stored framework of another cluster is given up instead of ending the server
	// Extend keeps the lead and tells until when nobody else can have it. Pods are made only while it lasts (K-25).
	Extend    func(context.Context) (until time.Time, err error)
	Specs     func() iter.Seq[core.RunSpec]       // all apps and pods, for what they have beside their instances
	Waiting   func() iter.Seq2[core.RunSpec, int] // those of them that find no room, and how many instances
	Namespace string                              // of the apps

	// WaitingNamespace is where pods stand for what finds no room, so that the cluster may grow; empty: nowhere.
	WaitingNamespace string

	NodeAddress      string       // type of the address by which load balancers and health checks reach a node
	NodeSelector     string       // nodes that may run apps, as a label selector
	Tolerations      []string     // keys of taints that do not keep apps away
	DirectBinding    bool         // we bind pods to nodes, not the cluster's scheduler
	HostPorts        offers.Range // for ports that definitions leave open
	DefaultImage     string       // of apps that name none; empty: they wait
	HelperImage      string       // Stadion's own image, which fetches artifacts
	ImagePullSecrets []string
	Users            map[string]int64 // numbers of the users that definitions name
	CPULimits        bool             // cpus are a hard limit, too
	DiskLimits       bool             // disk is a hard limit, too
	GPUResource      string           // what the cluster calls gpus
	StorageClass     string           // of persistent volumes; empty: the cluster's default
	VolumeRetention  time.Duration    // how long a volume stays after somebody had it destroyed

	StopDelay   time.Duration // before SIGTERM, until proxies have heard that the instance goes
	StopTimeout time.Duration // longest time for what is left to write when the server ends
	Log         *zap.Logger

	wrap func(http.RoundTripper) http.RoundTripper // between us and the API server, for tests
}

// DefaultConfig is a cluster without special wishes.
func DefaultConfig() Config {
	return Config{Namespace: "marathon", NodeAddress: "InternalIP", NodeSelector: "kubernetes.io/os=linux",
		HostPorts: offers.Range{Begin: 21000, End: 29999}, GPUResource: "nvidia.com/gpu", StopDelay: 3 * time.Second,
		StopTimeout: 5 * time.Second, VolumeRetention: 7 * 24 * time.Hour, Log: zap.NewNop()}
}

// connection is how to reach the API server. The server's own answers set the pace, so the client's limit is off
// (K-29).
func (c *Config) connection() (*rest.Config, error) {
	out, err := rest.InClusterConfig()
	if c.Kubeconfig != "" {
		out, err = clientcmd.BuildConfigFromFlags("", c.Kubeconfig)
	}
	if err != nil {
		return nil, fmt.Errorf("no connection to Kubernetes: %w", err)
	}
	out.QPS = -1
	out.ContentType = "application/vnd.kubernetes.protobuf"
	out.UserAgent = fieldManager
	out.WrapTransport = c.wrap
	return out, nil
}

// logged has what client-go says in our own log: it takes the context's logger, else stderr.
func (c *Config) logged(ctx context.Context) context.Context {
	return logr.NewContext(ctx, funcr.New(func(prefix, text string) { c.Log.Debug(prefix + " " + text) },
		funcr.Options{}))
}

// Validate finds values that no cluster could make sense of.
func (c *Config) Validate() error {
	if _, err := labels.Parse(c.NodeSelector); err != nil {
		return fmt.Errorf("selector of nodes %q: %w", c.NodeSelector, err)
	}
	return nil
}

// selects tells whether the operator lets apps run on a node (K-30).
func (c *Config) selects(o *corev1.Node) bool {
	s, err := labels.Parse(c.NodeSelector)
	return err == nil && s.Matches(labels.Set(o.Labels))
}

// tolerated tells whether apps may run on a node in spite of a taint.
func (c *Config) tolerated(t *corev1.Taint) bool {
	return t.Effect == corev1.TaintEffectPreferNoSchedule || slices.Contains(c.Tolerations, t.Key)
}
