package offers

import (
	"math"
	"slices"

	"stadion/core"
)

// scalars holds resource amounts in thousandths of a CPU, MiB or GPU.
type scalars struct{ cpus, mem, disk, gpus int64 }

func scalarsOf(a core.Amount) scalars {
	return scalars{milli(a.CPUs), milli(a.Mem), milli(a.Disk), milli(a.GPUs)}
}

func (s scalars) plus(o scalars) scalars {
	return scalars{addSat(s.cpus, o.cpus), addSat(s.mem, o.mem), addSat(s.disk, o.disk), addSat(s.gpus, o.gpus)}
}

// add adds r to the matching amount and ignores other resources. Only root disk counts, because disks with a source are
// used only for volumes.
func (s *scalars) add(r *Resource) {
	if r.Type != Scalar {
		return
	}
	switch r.Name {
	case "cpus":
		s.cpus = addSat(s.cpus, milli(r.Value))
	case "mem":
		s.mem = addSat(s.mem, milli(r.Value))
	case "gpus":
		s.gpus = addSat(s.gpus, milli(r.Value))
	case "disk":
		if diskKind(r) == diskRoot {
			s.disk = addSat(s.disk, milli(r.Value))
		}
	}
}

func addSat(a, b int64) int64 {
	if a > math.MaxInt64-b {
		return math.MaxInt64
	}
	return a + b
}

// volumeWant is a persistent volume to reserve. Sizes are in thousandths of a MiB.
type volumeWant struct {
	name          string // container path for apps, name for pods; part of the volume ID
	kind          string // root, path, mount
	mode          string
	size, maxSize int64
	profile       string
	constraints   []constraint
}

// Compiled holds the data for matching a spec that does not depend on the offer. All needs of one spec version may
// share it, but it is not safe for concurrent use.
type Compiled struct {
	spec        core.RunSpec
	app         *core.App
	pod         *core.Pod
	total       scalars   // all tasks and the executor
	executor    scalars   // the executor's resources
	parts       []scalars // one entry per container of a pod
	ports       []int32
	impossible  bool   // requirePorts with port 0, which no offer can match
	name        string // hostname form of the ID
	class       string // see Class
	labels      []Label
	env         []EnvVar // the variables of an app that are the same for every launch
	roles       []string
	gpuBehavior string
	constraints []constraint
	counting    bool             // a constraint depends on where other instances run
	domains     bool             // a constraint names @region or @zone, which disables the home region rule
	stamps      core.VersionInfo // determines which instances the constraints count
	volumes     []volumeWant
	engine      core.Engine // the engine that the spec selects
	engines     []engineFit // all configured engines; if empty, any engine matches
	size        int         // estimated cost of building a launch, in microseconds
	spent       *int        // see Spent
}

// Spent returns the estimated work done for the spec since the previous call, in microseconds on a slow machine. It
// covers compiling, pattern matching and building launches, and is computed from input sizes rather than measured.
func (c *Compiled) Spent() int {
	n := *c.spent
	*c.spent = 0
	return n
}

const labelGPUBehavior = "GPU_SCHEDULING_BEHAVIOR"

// Compile prepares a spec for matching. The result can serve as Need.Compiled for every need of that spec version.
func Compile(cfg *Config, spec core.RunSpec) *Compiled {
	spent := new(int)
	c := &Compiled{spec: spec, spent: spent, constraints: compileConstraints(spec.PlacementConstraints(), spent),
		stamps: spec.Stamps(),
		name:   spec.SpecID().Hostname(), labels: sortedLabels(spec.SpecLabels())}
	for i := range c.constraints {
		if f := c.constraints[i].field; f == fieldRegion || f == fieldZone {
			c.domains = true
		}
		c.counting = c.counting || c.constraints[i].op.counts
	}
	if b := spec.SpecLabels()[labelGPUBehavior]; b == "restricted" || b == "unrestricted" {
		c.gpuBehavior = b
	}
	w := core.WorkloadOf(spec)
	c.roles = w.AcceptedRoles
	for _, v := range w.Volumes {
		c.volumes = append(c.volumes, persistentWant(v, spent))
	}
	for _, port := range core.HostPorts(spec) {
		c.ports = append(c.ports, int32(port))
	}
	switch s := spec.(type) {
	case *core.App:
		c.compileApp(s, w)
	case *core.Pod:
		c.compilePod(s, w)
	}
	c.chooseEngines(cfg)
	c.class = c.classify()
	c.size = launchSize(spec)
	*spent += c.size
	return c
}

func (c *Compiled) compileApp(a *core.App, w core.Workload) {
	c.app, c.env, c.total = a, appContextEnv(a), scalarsOf(w.Tasks[0])
	if e := a.ExecutorResources; e != nil {
		c.executor = scalarsOf(e.Amount())
	}
	c.impossible = a.HostNetworking() && a.RequirePorts && slices.Contains(c.ports, core.AnyHostPort)
}

func persistentWant(p core.WantedVolume, spent *int) volumeWant {
	w := volumeWant{name: p.Name, kind: p.Type, mode: p.Mode, size: milli(float64(p.Size)),
		maxSize: math.MaxInt64, constraints: compileConstraints(p.Constraints, spent)}
	if p.MaxSize != nil {
		w.maxSize = milli(float64(*p.MaxSize))
	}
	if p.ProfileName != nil {
		w.profile = *p.ProfileName
	}
	return w
}

// launchSize estimates the cost of building a launch, in microseconds. Each variable, label, port or similar item costs
// about one microsecond, and so do 100 bytes of strings.
func launchSize(spec core.RunSpec) int {
	n := 20 + len(spec.SpecLabels()) + core.LaunchBytes(spec)/100
	switch s := spec.(type) {
	case *core.App:
		n += len(s.Labels) + len(s.Env) + len(s.Fetch) + 2*len(s.PortDefinitions)
		if s.Container != nil {
			n += 2*len(s.Container.PortMappings) + len(s.Container.Volumes)
		}
	case *core.Pod:
		n += s.Variables() + 20*len(s.Containers)
	}
	return n
}
