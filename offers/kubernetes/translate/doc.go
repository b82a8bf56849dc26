// Package translate converts definitions to Kubernetes pods, and defines the names and labels of Stadion's objects.
// It never contacts a cluster. Both the driver and the export use it.
//
// A launch is translated to a pod in pod_build.go (placement, names and termination), container.go, resources.go, volume.go,
// probe.go, fetch.go, security.go and parameters.go (options of docker run, implemented in docker*.go). testdata/pods
// has an example for each kind of definition. This translation is the only place that rejects or drops features.
// Options.Unsupported and Options.Warnings find these features by translating a sample launch.
package translate
