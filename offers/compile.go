package offers

import (
	"math"
	"slices"

	"stadion/core"
)

// scalars holds resource amounts in thousandths of a CPU, MiB or GPU.
type scalars struct{ cpus, mem, disk, gpus int64 }

func scalarsOf(a core.Resources) scalars {
	return scalars{toMilli(a.CPUs), toMilli(a.Mem), toMilli(a.Disk), toMilli(a.GPUs)}
}

func (s scalars) plus(o scalars) scalars {
	return scalars{
		cpus: saturatingAdd(s.cpus, o.cpus),
		mem:  saturatingAdd(s.mem, o.mem),
		disk: saturatingAdd(s.disk, o.disk),
		gpus: saturatingAdd(s.gpus, o.gpus),
	}
}

// add adds the value of r to the matching field of s. It ignores all resources except CPUs, memory, GPUs and the root
// disk. Disks with a source are ignored because they are used only for volumes.
func (s *scalars) add(r *Resource) {
	if r.Type != Scalar {
		return
	}

	switch r.Name {
	case "cpus":
		s.cpus = saturatingAdd(s.cpus, toMilli(r.Value))
	case "mem":
		s.mem = saturatingAdd(s.mem, toMilli(r.Value))
	case "gpus":
		s.gpus = saturatingAdd(s.gpus, toMilli(r.Value))
	case "disk":
		if diskKind(r) == diskRoot {
			s.disk = saturatingAdd(s.disk, toMilli(r.Value))
		}
	}
}

func saturatingAdd(a, b int64) int64 {
	if a > math.MaxInt64-b {
		return math.MaxInt64
	}
	return a + b
}

// volumeRequest is a persistent volume to reserve. Sizes are in thousandths of a MiB.
type volumeRequest struct {
	name          string // container path for apps, volume name for pods; part of the volume ID
	kind          string // root, path, mount
	mode          string
	size, maxSize int64
	profile       string
	constraints   []constraint
}

// Compiled holds the precomputed, offer-independent data for matching a spec. All Needs of one spec version may share a
// Compiled, but it is not safe for concurrent use.
type Compiled struct {
	spec       core.RunSpec
	app        *core.App
	pod        *core.Pod
	total      scalars   // all tasks and the executor
	executor   scalars   // the executor's resources
	containers []scalars // one entry per container of a pod
	ports      []int32

	// portsByEngine holds the requested ports followed by the extra host ports, for the engines that add any.
	portsByEngine map[core.Engine][]int32

	unsatisfiable       bool   // the app combines requirePorts with port 0, so no offer can match
	hostname            string // the spec's ID in the form of a host name
	class               string // see Class
	labels              []Label
	env                 []EnvVar // the variables of an app that are the same for every launch; nil until the first launch
	roles               []string
	gpuBehavior         string
	constraints         []constraint
	dependsOnPlacement  bool             // a constraint depends on where other instances run
	hasDomainConstraint bool             // a constraint names @region or @zone, which disables the home region rule
	versionInfo         core.VersionInfo // determines which instances the constraints count
	volumes             []volumeRequest
	engine              core.Engine     // the engine that the spec selects
	engines             []engineSupport // all configured engines; if empty, any engine matches
	policy              *Policy         // nil if the operator has set no policy for the spec
	shortWork           shortWorkRule   // see IsSeparatedFrom
	hasMembers          bool            // see core.HasMembers
	needsSecretVolumes  bool            // see NeedsSecretVolumes
	nameUse             NameUse         // see AgentNames.UseOf
	launchCost          int             // estimated cost of building a launch, in microseconds
	cost                *int            // see TakeCost
}

// TakeCost returns the estimated CPU time spent on the spec since the previous call, in microseconds on a slow machine.
// The estimate includes the time to compile the spec, to evaluate its regular expressions and to build its launches. It
// is computed from input sizes, not measured.
func (c *Compiled) TakeCost() int {
	n := *c.cost
	*c.cost = 0
	return n
}

const labelGPUBehavior = "GPU_SCHEDULING_BEHAVIOR"

// Compile prepares a spec for matching. The result can serve as Need.Compiled for every need of that spec version.
func Compile(cfg *Config, spec core.RunSpec) *Compiled {
	cost := new(int)
	c := &Compiled{
		spec:        spec,
		cost:        cost,
		constraints: compileConstraints(spec.PlacementConstraints(), cost),
		versionInfo: spec.SpecVersionInfo(),
		hostname:    spec.SpecID().Hostname(),
		hasMembers:  core.HasMembers(spec),
		labels:      sortedLabels(spec.SpecLabels()),
	}

	for i := range c.constraints {
		if f := c.constraints[i].field; f == fieldRegion || f == fieldZone {
			c.hasDomainConstraint = true
		}
		c.dependsOnPlacement = c.dependsOnPlacement || c.constraints[i].op.needsTally
	}

	if b := spec.SpecLabels()[labelGPUBehavior]; b == "restricted" || b == "unrestricted" {
		c.gpuBehavior = b
	}

	workload := core.WorkloadOf(spec)
	c.roles = workload.AcceptedRoles
	for _, v := range workload.Volumes {
		c.volumes = append(c.volumes, newVolumeRequest(v, cost))
	}
	for _, port := range core.HostPorts(spec) {
		c.ports = append(c.ports, int32(port))
	}

	switch s := spec.(type) {
	case *core.App:
		c.compileApp(s, workload)
	case *core.Pod:
		c.compilePod(s, workload)
	}

	c.selectEngines(cfg)
	c.addExtraPorts(cfg)
	if cfg.PolicyOf != nil {
		c.policy = cfg.PolicyOf(spec.SpecID())
	}
	c.shortWork = cfg.ShortWorkAgents.ruleFor(spec)
	c.needsSecretVolumes = NeedsSecretVolumes(spec)
	if cfg.Names != nil {
		c.nameUse = cfg.Names.UseOf(spec)
	}

	c.class = c.classKey()
	c.launchCost = launchCost(spec)
	*cost += c.launchCost
	return c
}

func (c *Compiled) compileApp(a *core.App, w core.Workload) {
	c.app = a
	c.total = scalarsOf(w.Tasks[0])
	if e := a.ExecutorResources; e != nil {
		c.executor = scalarsOf(e.Resources())
	}

	c.unsatisfiable = a.HostNetworking() && a.RequirePorts && slices.Contains(c.ports, core.AnyHostPort)
}

func newVolumeRequest(p core.VolumeRequest, cost *int) volumeRequest {
	w := volumeRequest{
		name:        p.Name,
		kind:        p.Type,
		mode:        p.Mode,
		size:        toMilli(float64(p.Size)),
		maxSize:     math.MaxInt64,
		constraints: compileConstraints(p.Constraints, cost),
	}
	if p.MaxSize != nil {
		w.maxSize = toMilli(float64(*p.MaxSize))
	}
	if p.ProfileName != nil {
		w.profile = *p.ProfileName
	}
	return w
}

// launchCost estimates the cost of building a launch, in microseconds. It charges about one microsecond per variable,
// label, port or similar item, and one per 100 bytes of strings.
func launchCost(spec core.RunSpec) int {
	n := 20 + len(spec.SpecLabels()) + core.LaunchBytes(spec)/100
	switch s := spec.(type) {
	case *core.App:
		n += len(s.Labels) + len(s.Env) + len(s.Fetch) + 2*len(s.PortDefinitions)
		if s.Container != nil {
			n += 2*len(s.Container.PortMappings) + len(s.Container.Volumes)
		}
	case *core.Pod:
		n += s.EnvVarCount() + 20*len(s.Containers)
	}
	return n
}
