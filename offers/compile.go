package offers

import (
	"math"
	"slices"

	"stadion/core"
)

// scalars are amounts in thousandths.
type scalars struct{ cpus, mem, disk, gpus int64 }

func scalarsOf(a core.Amount) scalars {
	return scalars{milli(a.CPUs), milli(a.Mem), milli(a.Disk), milli(a.GPUs)}
}

func (s scalars) plus(o scalars) scalars {
	return scalars{addSat(s.cpus, o.cpus), addSat(s.mem, o.mem), addSat(s.disk, o.disk), addSat(s.gpus, o.gpus)}
}

// add adds a resource, as far as it is one of these. Disks with a source are for volumes alone.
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

// volumeWant is a persistent volume to reserve (behaviour.md 5.3.2); sizes in thousandths of MiB.
type volumeWant struct {
	name          string // in the volume id, and its path: container path for apps, name for pods
	kind          string // root, path, mount
	mode          string
	size, maxSize int64
	profile       string
	constraints   []constraint
}

// Compiled is a spec made ready for matching: everything that does not depend on the offer. It may be shared by all
// needs of one spec version, within one goroutine.
type Compiled struct {
	spec        core.RunSpec
	app         *core.App
	pod         *core.Pod
	total       scalars   // of all tasks and the executor
	executor    scalars   // part of total
	parts       []scalars // of the containers of a pod
	ports       []int32
	impossible  bool   // requirePorts with port 0: no offer can ever match (behaviour.md 5.4)
	name        string // hostname form of the id
	class       string // see Class
	labels      []Label
	env         []EnvVar // of an app: what no launch changes
	roles       []string
	gpuBehavior string
	constraints []constraint
	counting    bool             // a constraint looks at where other instances are
	domains     bool             // a constraint names @region or @zone: the region rule is off (behaviour.md 5.5.3)
	stamps      core.VersionInfo // tell which instances the constraints count
	volumes     []volumeWant
	engine      core.Engine // that it is meant for
	engines     []engineFit // all that there are; empty: not known, so every offer is of the right one
	size        int         // what a launch has to put together, in microseconds of a slow machine
	spent       *int        // see Spent
}

// Spent is about how many microseconds of a slow machine were spent on the spec since it was last asked, as told by the
// size of what was gone through: to compile it, to try patterns, to build launches.
func (c *Compiled) Spent() int {
	n := *c.spent
	*c.spent = 0
	return n
}

const labelGPUBehavior = "GPU_SCHEDULING_BEHAVIOR"

// Compile prepares a spec. The result serves every need of the spec version (Need.Compiled).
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

// launchSize is the number of variables, labels, ports and the like of a launch: each costs about a microsecond, and so
// do a hundred bytes of text.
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
