package deployments

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
)

// portAllocator allocates free service ports.
type portAllocator struct {
	lowestFree func(port int) int // returns the lowest free port at or above its argument
	claimed    map[int]bool       // ports that the change specifies or that were assigned during the change
	next       int                // start of the next search; all lower ports are taken
	max        int
}

// assignPorts returns the definitions with every service port 0 replaced by a free port. It does not modify its
// argument. All explicit ports in the change count as taken before the first port is assigned.
func (p *preparer) assignPorts(puts []core.RunSpec) ([]core.RunSpec, error) {
	puts = p.releaseTakenPorts(puts)

	var ports *portAllocator
	out := puts
	for _, i := range p.treeOrder(puts) {
		app, ok := puts[i].(*core.App)
		if !ok || !slices.Contains(app.ServicePorts(), 0) {
			continue
		}

		if ports == nil {
			ports = p.newPortAllocator(puts)
			out = slices.Clone(puts)
		}

		filled, err := ports.assign(app, p.portsHeldBy(app.ID), p.flags)
		if err != nil {
			return nil, err
		}
		out[i] = filled
	}
	return out, nil
}

// treeOrder returns the indexes of the definitions in the order in which Marathon assigns service ports. A group's apps
// come before its subgroups, and existing apps and groups come before new ones. Remaining ties follow the order of the
// request.
func (p *preparer) treeOrder(puts []core.RunSpec) []int {
	order := make([]int, len(puts))
	for i := range order {
		order[i] = i
	}
	if len(puts) < 2 {
		return order
	}

	// The key of a definition is the path of ranks from the root to it. The offsets sort new entries and groups last.
	const isNew, isGroup = 1 << 28, 1 << 29
	ranks := make(map[core.PathID]int)
	keys := make([][]int, len(puts))
	for i, s := range puts {
		position := i
		if _, exists := p.current.Spec(s.SpecID()); !exists {
			position += isNew
		}
		keys[i] = []int{position}

		for id := s.SpecID().Parent(); id != core.Root; id = id.Parent() {
			if _, known := ranks[id]; !known {
				ranks[id] = isGroup + i
				if _, exists := p.current.Group(id); !exists {
					ranks[id] += isNew
				}
			}
			keys[i] = append(keys[i], ranks[id])
		}
		slices.Reverse(keys[i])
	}

	slices.SortStableFunc(order, func(a, b int) int { return slices.Compare(keys[a], keys[b]) })
	return order
}

// portsHeldBy returns the current service ports of an app. A removed resident app keeps its ports until the deployment
// that removes it has finished.
func (p *preparer) portsHeldBy(id core.PathID) []int {
	spec, present := p.current.Spec(id)
	if d, removing := p.current.DeploymentOf(id); removing && !present {
		c, _ := d.ChangeOf(id)
		if last, ok := p.current.SpecAt(id, c.From); ok && last.IsResident() {
			spec = last
		}
	}

	if app, ok := spec.(*core.App); ok {
		return app.ServicePorts()
	}
	return nil
}

// ReleaseTakenPorts returns the definitions of a change with a 0 for each service port that Prepare would replace because
// another app has taken it. It does not modify the change.
func ReleaseTakenPorts(current Cluster, ch core.Change, f Flags) []core.RunSpec {
	p := &preparer{current: current, change: ch, flags: f}
	return p.releaseTakenPorts(ch.Put)
}

// releaseTakenPorts handles restored versions whose service ports have since been assigned to other apps. It resets
// such a port to 0, so that a new port is assigned and load balancers do not mix up the two apps.
//
// A port is kept if a user must have chosen it deliberately. This is the case if the port is outside the range for
// automatic assignment, or if both apps already shared it in the restored tree.
func (p *preparer) releaseTakenPorts(puts []core.RunSpec) []core.RunSpec {
	var taken map[int]bool
	out := puts
	for i, s := range puts {
		app, ok := s.(*core.App)
		if !ok || !p.isRestoredVersion(app) {
			continue
		}

		// Finding the taken ports scans the whole tree, which a change without restored versions must not pay for.
		if taken == nil {
			taken = p.portsOfOtherApps(puts)
			out = slices.Clone(puts)
		}

		out[i] = app.WithServicePorts(func(_, port int) int {
			if taken[port] && p.flags.isInPortRange(port) {
				return 0
			}
			return port
		})
	}
	return out
}

// isInPortRange reports whether a service port is in the range for automatic assignment.
func (f Flags) isInPortRange(port int) bool { return port >= f.PortMin && port <= f.PortMax }

// isRestoredVersion reports whether a definition is an unmodified earlier version of the app.
func (p *preparer) isRestoredVersion(app *core.App) bool {
	if current, ok := p.current.Spec(app.ID); ok && current.SpecVersion() == app.Version {
		return false
	}
	old, ok := p.current.SpecAt(app.ID, app.Version)
	return ok && old.SameDefinition(app)
}

// portsOfOtherApps returns the service ports of the apps that the change does not affect. It omits a port if its app
// already had that port in the version of the tree that the change restores.
func (p *preparer) portsOfOtherApps(puts []core.RunSpec) map[int]bool {
	changed := make(map[core.PathID]bool, len(puts)+len(p.change.Remove))
	for _, s := range puts {
		changed[s.SpecID()] = true
	}
	for _, id := range p.change.Remove {
		changed[id] = true
	}

	before, known := p.current.RootAt(p.change.RestoredVersion)
	taken := make(map[int]bool)
	for s := range p.current.SpecsBelow(core.Root) {
		app, ok := s.(*core.App)
		if !ok || changed[app.ID] {
			continue
		}

		var had []int
		if known {
			if was, ok := core.Lookup[*core.App](before, app.ID); ok {
				had = was.ServicePorts()
			}
		}

		for _, port := range app.ServicePorts() {
			if !slices.Contains(had, port) {
				taken[port] = true
			}
		}
	}
	return taken
}

func (p *preparer) newPortAllocator(puts []core.RunSpec) *portAllocator {
	allocator := &portAllocator{
		lowestFree: p.current.FreeServicePort,
		claimed:    make(map[int]bool),
		next:       max(1, p.flags.PortMin),
		max:        p.flags.PortMax,
	}

	maps.Copy(allocator.claimed, p.change.ReservedPorts)
	for _, s := range puts {
		if a, ok := s.(*core.App); ok {
			for _, port := range a.ServicePorts() {
				allocator.claimed[port] = true
			}
		}
	}
	return allocator
}

// assign returns a copy of the app with every service port 0 replaced. It first reuses the ports of the old version, in
// order, and then assigns the lowest free ports. An old port is not reused if it is out of range or if the new version
// specifies it explicitly.
func (b *portAllocator) assign(app *core.App, old []int, f Flags) (*core.App, error) {
	requested := app.ServicePorts()

	// Without the reuse, submitting the same definition again would change its ports and restart its instances.
	reusable := slices.DeleteFunc(slices.Clone(old), func(port int) bool {
		return port <= 0 || !f.isInPortRange(port) || slices.Contains(requested, port)
	})

	ok := true
	filled := app.WithServicePorts(func(_, port int) int {
		if port != 0 {
			return port
		}
		if len(reusable) > 0 {
			port, reusable = reusable[0], reusable[1:]
			b.claimed[port] = true
			return port
		}
		port, ok = b.allocate()
		return port
	})

	if !ok {
		return nil, core.NewValidationError("/", fmt.Sprintf("All ports in the range [%d-%d) are already in use: "+
			"specify the service ports of %s or raise --local_port_max", f.PortMin, f.PortMax, app.ID))
	}
	return filled, nil
}

func (b *portAllocator) allocate() (int, bool) {
	for b.next = b.lowestFree(b.next); b.next <= b.max; b.next = b.lowestFree(b.next + 1) {
		if port := b.next; !b.claimed[port] {
			b.claimed[port] = true
			return port, true
		}
	}
	return 0, false
}
