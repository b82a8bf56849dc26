package core

import (
	"maps"
	"slices"
)

// Workload is what one instance asks of an agent, in the same words for apps and pods. This file is the one place that
// knows where either keeps these things. A workload is made when it is asked for and never stored; its lists and maps
// may be those of the spec.
type Workload struct {
	Tasks []Amount // the one of an app; of a pod one for each container
	// Executor is that of a pod. Whether an app has one of its own depends on the server's flags (behaviour.md 6.3).
	Executor      Amount
	Volumes       []WantedVolume
	Constraints   []Constraint
	AcceptedRoles []string // none: the server's default
	Labels        map[string]string
}

// WantedVolume is a persistent volume as a spec asks for it.
type WantedVolume struct {
	Name string // of an app's its container path
	Mode string // RO, RW
	*PersistentVolume
}

// WorkloadOf is the workload of a spec.
func WorkloadOf(spec RunSpec) Workload {
	w := Workload{Volumes: PersistentVolumes(spec), Constraints: spec.PlacementConstraints(), Labels: spec.SpecLabels()}
	switch s := spec.(type) {
	case *App:
		w.Tasks, w.AcceptedRoles = []Amount{s.amount()}, s.AcceptedResourceRoles
	case *Pod:
		w.Executor, w.AcceptedRoles = s.ExecutorResources.Amount(), s.Scheduling.Placement.AcceptedResourceRoles
		for n := range s.Containers {
			w.Tasks = append(w.Tasks, s.Containers[n].Resources.amount())
		}
	}
	return w
}

// WithWorkload is a copy of a spec with the workload that change makes of the present one. Tasks and Volumes are
// changed in place, and a volume whose PersistentVolume is set to nil is left out. All else is shared with the spec, so
// it is replaced and not written to.
func WithWorkload(spec RunSpec, change func(*Workload)) RunSpec {
	w := WorkloadOf(spec)
	change(&w)
	switch s := spec.(type) {
	case *App:
		return s.withWorkload(w)
	case *Pod:
		return s.withWorkload(w)
	}
	return spec
}

// WithLabel is a copy of a spec in which a label has the given value.
func WithLabel(spec RunSpec, name, value string) RunSpec {
	labels := map[string]string{}
	maps.Copy(labels, spec.SpecLabels())
	labels[name] = value
	return WithWorkload(spec, func(w *Workload) { w.Labels = labels })
}

func (a *App) withWorkload(w Workload) *App {
	c, r := *a, resourcesOf(w.Tasks[0])
	c.CPUs, c.Mem, c.Disk, c.GPUs = r.CPUs, r.Mem, r.Disk, r.GPUs
	c.Constraints, c.AcceptedResourceRoles, c.Labels = w.Constraints, w.AcceptedRoles, w.Labels
	if a.Resident() {
		c.Container = new(*a.Container)
		c.Container.Volumes = withVolumes(a.Container.Volumes, w.Volumes,
			func(v *AppVolume) **PersistentVolume { return &v.Persistent })
	}
	return &c
}

func (p *Pod) withWorkload(w Workload) *Pod {
	c, r := *p, resourcesOf(w.Executor)
	c.ExecutorResources, c.Labels = ExecutorResources{r.CPUs, r.Mem, r.Disk}, w.Labels
	c.Containers = slices.Clone(p.Containers)
	for n := range c.Containers {
		c.Containers[n].Resources = resourcesOf(w.Tasks[n])
	}
	placement := PodPlacement{AcceptedResourceRoles: w.AcceptedRoles}
	for _, k := range w.Constraints {
		con := PodConstraint{FieldName: k.Field, Operator: k.Operator}
		if k.HasValue {
			con.Value = &k.Value
		}
		placement.Constraints = append(placement.Constraints, con)
	}
	c.Scheduling.Placement = placement
	c.Volumes = withVolumes(p.Volumes, w.Volumes, func(v *PodVolume) **PersistentVolume { return &v.Persistent })
	return &c
}

// withVolumes copies a list of volumes, with the wanted ones in the places of its persistent ones.
func withVolumes[V any](list []V, wanted []WantedVolume, persistent func(*V) **PersistentVolume) (out []V) {
	for _, v := range list {
		if p := persistent(&v); *p != nil {
			*p, wanted = wanted[0].PersistentVolume, wanted[1:]
			if *p == nil {
				continue
			}
		}
		out = append(out, v)
	}
	return out
}

// Needs is what one instance of a spec asks for, without its volumes; of a pod with its executor. It takes no memory,
// as it is asked for each row of a list.
func Needs(spec RunSpec) (sum Amount) {
	switch s := spec.(type) {
	case *App:
		sum = s.amount()
	case *Pod:
		sum = s.ExecutorResources.Amount()
		for n := range s.Containers {
			sum = sum.Plus(s.Containers[n].Resources.amount())
		}
	}
	return sum
}

func (a *App) amount() Amount { return PodResources{a.CPUs, a.Mem, a.Disk, a.GPUs}.amount() }

// Amount is what the executor takes.
func (e ExecutorResources) Amount() Amount { return PodResources{e.CPUs, e.Mem, e.Disk, 0}.amount() }

func (r PodResources) amount() Amount {
	return Amount{float64(r.CPUs), float64(r.Mem), float64(r.Disk), float64(r.GPUs)}
}

func resourcesOf(a Amount) PodResources {
	return PodResources{Num(a.CPUs), Num(a.Mem), Num(a.Disk), int(a.GPUs)}
}

// PersistentVolumes are the persistent volumes of a spec, in its order.
func PersistentVolumes(spec RunSpec) (out []WantedVolume) {
	switch s := spec.(type) {
	case *App:
		if s.Container == nil {
			return nil
		}
		for _, v := range s.Container.Volumes {
			if v.Persistent != nil {
				out = append(out, WantedVolume{v.ContainerPath, v.Mode, v.Persistent})
			}
		}
	case *Pod:
		for _, v := range s.Volumes {
			if v.Persistent != nil {
				out = append(out, WantedVolume{v.Name, "RW", v.Persistent})
			}
		}
	}
	return out
}

// Images are those of the containers of a spec.
func Images(spec RunSpec) (images []string) {
	switch s := spec.(type) {
	case *App:
		if s.Container != nil && s.Container.Docker != nil {
			images = append(images, s.Container.Docker.Image)
		}
	case *Pod:
		for n := range s.Containers {
			if image := s.Containers[n].Image; image != nil {
				images = append(images, image.ID)
			}
		}
	}
	return images
}

// What a port asks of the agent, where it is not a certain port (behaviour.md 5.4).
const (
	AnyHostPort = 0  // a random one
	NoHostPort  = -1 // none, the slot stays empty
)

// HostPorts has the host port that each port of a spec asks for; of a pod those of all containers follow each other.
func HostPorts(spec RunSpec) (out []int) {
	add := func(port *int, otherwise int) {
		if port == nil {
			port = &otherwise
		}
		out = append(out, *port)
	}
	switch s := spec.(type) {
	case *App:
		switch {
		case s.HostNetworking() && s.RequirePorts:
			return s.ServicePorts()
		case s.HostNetworking():
			return slices.Repeat([]int{AnyHostPort}, len(s.PortDefinitions))
		case s.Container != nil:
			for _, m := range s.Container.PortMappings {
				add(m.HostPort, NoHostPort)
			}
		}
	case *Pod:
		otherwise := NoHostPort
		if s.NeedsHostPorts() {
			otherwise = AnyHostPort
		}
		for n := range s.Containers {
			for _, e := range s.Containers[n].Endpoints {
				add(e.HostPort, otherwise)
			}
		}
	}
	return out
}

// WithHostPorts is a copy of a spec whose port mappings or endpoints have the host ports that f makes of their present
// host and container ports. nil stands for no port.
func WithHostPorts(spec RunSpec, f func(host, container *int) *int) RunSpec {
	switch s := spec.(type) {
	case *App:
		app := *s
		if s.Container != nil {
			app.Container = new(*s.Container)
			mappings := slices.Clone(s.Container.PortMappings)
			for n, m := range mappings {
				mappings[n].HostPort = f(m.HostPort, &m.ContainerPort)
			}
			app.Container.PortMappings = mappings
		}
		return &app
	case *Pod:
		pod := *s
		pod.Containers = slices.Clone(s.Containers)
		for k := range pod.Containers {
			endpoints := slices.Clone(s.Containers[k].Endpoints)
			for n, e := range endpoints {
				endpoints[n].HostPort = f(e.HostPort, e.ContainerPort)
			}
			pod.Containers[k].Endpoints = endpoints
		}
		return &pod
	}
	return spec
}
