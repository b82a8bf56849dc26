package definitions

import (
	"fmt"

	"stadion/core"
)

// These constants limit the parts of a definition that the leader or the Mesos master must process for each instance,
// check or offer. The limits are far above the needs of real definitions. The patterns of LIKE and UNLIKE constraints
// are limited by core.PatternBudget. All other parts are limited only by the total size of the definition.
const (
	MaxConstraints       = 200     // per spec; its volumes may have this many more constraints in total
	MaxContainers        = 200     // per pod
	MaxDependencies      = 1000    // apps and groups that one spec depends on
	MaxTotalDependencies = 50000   // total for all specs in one request
	MaxEnv               = 2000    // environment variables per app
	MaxPodVariables      = 10000   // total for all containers of a pod; see core.Pod.EnvVarCount
	MaxPodBytes          = 4 << 20 // total launch data for all containers of a pod; see core.LaunchBytes
	MaxInstances         = 200000  // per spec, and in total for one request
	MaxFetch             = 1000    // URIs per app, or in total for all containers of a pod
	MaxHealthChecks      = 50
	MaxProbesPerSecond   = 10000 // total for all of a spec's health checks that the server runs
	MaxLabels            = 2000
	MaxPorts             = 1000 // equals the number of ports that an agent offers by default
	MaxVolumes           = 200
)

// maxConfigFileBytes limits the total size of the configuration files of one instance. On Kubernetes, the files are
// annotations of the pod, and all annotations together are limited to 256 KiB.
const maxConfigFileBytes = 128 << 10

// checkConfigFileBytes checks the total size of the configuration files in the list of volumes at the given path.
func checkConfigFileBytes(size int, at string, v *violations) {
	if size > maxConfigFileBytes {
		v.Add(at, limitMessage(size, "bytes of content", maxConfigFileBytes)+"; put large files into the image, or download them")
	}
}

// appConfigFileBytes returns the total size of an app's configuration files.
func appConfigFileBytes(a *core.App) (size int) {
	for _, volume := range volumesOf(a) {
		if volume.Content != nil {
			size += len(*volume.Content)
		}
	}
	return size
}

// podConfigFileBytes returns the total size of a pod's configuration files. A launch on Mesos contains a copy of a file for
// each mount, so each mount counts.
func podConfigFileBytes(p *core.Pod) (size int) {
	sizes := map[string]int{}
	for _, volume := range p.Volumes {
		if volume.Content != nil {
			sizes[volume.Name] = len(*volume.Content)
		}
	}

	for i := range p.Containers {
		for _, mount := range p.Containers[i].VolumeMounts {
			size += sizes[mount.Name]
		}
	}
	return size
}

func limitMessage(n int, unit string, limit int) string {
	return fmt.Sprintf("has %d %s, more than the allowed %d", n, unit, limit)
}

// sizeCheck holds the number of items at a path in a definition, and the limit for that number.
type sizeCheck struct {
	path, unit   string
	count, limit int
}

func checkSizes(list []sizeCheck, v *violations) {
	for _, s := range list {
		if s.count > s.limit {
			v.Add(s.path, limitMessage(s.count, s.unit, s.limit))
		}
	}
}

// instanceWeight returns how many times each instance of a spec counts toward MaxInstances. Every instance and task
// stores a copy of the spec's ID, so instances with very long IDs count several times. This limits the memory that one
// request can consume.
func instanceWeight(id core.PathID) int { return 1 + len(id)/256 }

// checkTotal limits the total number of instances and dependencies in all specs of one change.
func checkTotal(specs []core.RunSpec) error {
	instances, dependencies := 0, 0
	for _, s := range specs {
		instances += s.InstanceCount() * instanceWeight(s.SpecID())
		dependencies += len(s.DependsOn())
	}

	if dependencies > MaxTotalDependencies {
		return core.NewValidationError("/", limitMessage(dependencies, "dependencies across all apps", MaxTotalDependencies)+
			"; depend on groups instead of individual apps")
	}
	if instances > MaxInstances {
		return core.NewValidationError("/", limitMessage(instances, "instances across all apps", MaxInstances))
	}
	return nil
}

// countVolumeConstraints returns the total number of constraints on the persistent volumes of a spec.
func countVolumeConstraints(s core.RunSpec) (n int) {
	for _, v := range core.PersistentVolumes(s) {
		n += len(v.Constraints)
	}
	return n
}

func ruleSizes(_ *Config, a appUnderCheck, v *violations) {
	list := []sizeCheck{
		{"/constraints", "constraints", len(a.Constraints), MaxConstraints},
		{"/dependencies", "dependencies", len(a.Dependencies), MaxDependencies},
		{"/env", "variables", len(a.Env), MaxEnv},
		{"/fetch", "URIs", len(a.Fetch), MaxFetch},
		{"/instances", "instances", a.Instances, MaxInstances / instanceWeight(a.ID)},
		{"/healthChecks", "health checks", len(a.HealthChecks), MaxHealthChecks},
		{"/labels", "labels", len(a.Labels), MaxLabels},
		{"/portDefinitions", "ports", len(a.PortDefinitions), MaxPorts},
	}
	if a.Container != nil {
		list = append(list, sizeCheck{"/container/portMappings", "ports", len(a.Container.PortMappings), MaxPorts},
			sizeCheck{"/container/volumes", "volumes", len(a.Container.Volumes), MaxVolumes},
			sizeCheck{"/container/volumes", "constraints", countVolumeConstraints(a.App), MaxConstraints})
	}
	checkSizes(list, v)
	checkConfigFileBytes(appConfigFileBytes(a.App), "/container/volumes", v)

	if n := probesPerSecond(a.App); n > MaxProbesPerSecond {
		v.Add("/healthChecks", limitMessage(n, "probes per second", MaxProbesPerSecond)+"; increase intervalSeconds")
	}
}

func probesPerSecond(a *core.App) int {
	perInstance := 0.0
	for _, h := range a.HealthChecks {
		if h.IsRunByServer() {
			perInstance += 1 / float64(max(h.IntervalSeconds, 1))
		}
	}
	return int(perInstance * float64(a.Instances))
}

func rulePodSizes(_ *Config, p *core.Pod, v *violations) {
	fetch, ports := 0, 0
	for i := range p.Containers {
		c := &p.Containers[i]
		fetch += len(c.Artifacts)
		ports += len(c.Endpoints)
	}

	checkSizes([]sizeCheck{
		{"/containers", "containers", len(p.Containers), MaxContainers},
		{"/containers", "variables across all containers (including those for labels and endpoints)", p.EnvVarCount(),
			MaxPodVariables},
		{"/containers", "bytes across all containers (each includes the pod's environment and labels)",
			core.LaunchBytes(p), MaxPodBytes},
		{"/scaling/instances", "instances", p.Scaling.Instances, MaxInstances / instanceWeight(p.ID)},
		{"/scheduling/placement/constraints", "constraints", len(p.Scheduling.Placement.Constraints), MaxConstraints},
		{"/containers", "artifacts", fetch, MaxFetch},
		{"/containers", "endpoints", ports, MaxPorts},
		{"/labels", "labels", len(p.Labels), MaxLabels},
		{"/volumes", "volumes", len(p.Volumes), MaxVolumes},
		{"/volumes", "constraints", countVolumeConstraints(p), MaxConstraints},
	}, v)
	checkConfigFileBytes(podConfigFileBytes(p), "/volumes", v)
}
