package translate

import (
	"time"

	"stadion/offers"
)

// Options holds the operator's settings that affect how a definition is translated.
type Options struct {
	Namespace        string       // namespace of the apps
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
	Secrets          *offers.SecretPolicy // nil if no secret provider is configured
	StopDelay        time.Duration        // delay before SIGTERM, so that proxies can remove the instance
	Patches          *PodPatches          // the operator's patches for the pods of each group; may be nil
	// Restricted makes pods comply with the Pod Security level "restricted". Such pods use neither the node's network
	// nor its ports, and clients connect to the pods' own IP addresses.
	Restricted bool
	// IsBaseline is set after the namespace has rejected the node's network or ports. Pods then use the network as in the
	// restricted mode, but keep their users and capabilities.
	IsBaseline bool
}

// DefaultOptions returns the default settings.
func DefaultOptions() Options {
	return Options{
		Namespace:   "marathon",
		HostPorts:   offers.Range{Begin: 21000, End: 29999},
		GPUResource: "nvidia.com/gpu",
		StopDelay:   3 * time.Second,
	}
}
