package deployments

import (
	"fmt"
	"slices"

	"stadion/core"
)

// servicePorts knows which service ports are taken. A tree that keeps count itself says so by FreeServicePort; for any
// other one the ports of all apps are collected once, when the first free port is looked for.
type servicePorts struct {
	now  core.Tree
	from func(port int) int // the lowest free port of the tree, not below port
	mine map[int]bool       // named or assigned by the change itself
	next int                // no port below it is free: the search only ever goes up
	max  int
}

// assignPorts replaces service port 0 by a free one (behaviour.md 1.6, http-api.md 4.13). The definitions handed in
// are not changed. All explicit ports of the change count as taken before the first one is chosen.
func (p *preparer) assignPorts(puts []core.RunSpec) ([]core.RunSpec, error) {
	puts = p.releaseTakenPorts(puts)
	var ports *servicePorts
	out := puts
	for _, i := range p.treeOrder(puts) {
		app, ok := puts[i].(*core.App)
		if !ok || !slices.Contains(app.ServicePorts(), 0) {
			continue
		}
		if ports == nil {
			ports = p.newServicePorts(puts)
			out = slices.Clone(puts)
		}
		filled, err := ports.fill(app, p.portsHeldBy(app.ID), p.flags)
		if err != nil {
			return nil, err
		}
		out[i] = filled
	}
	return out, nil
}

// treeOrder returns the indexes of the definitions in the order in which Marathon assigns their service ports: the
// apps of a group before its subgroups, existing ones before new ones, and otherwise as in the request.
func (p *preparer) treeOrder(puts []core.RunSpec) []int {
	order := make([]int, len(puts))
	for i := range order {
		order[i] = i
	}
	if len(puts) < 2 {
		return order
	}
	const isNew, isGroup = 1 << 28, 1 << 29
	ranks, keys := make(map[core.PathID]int), make([][]int, len(puts))
	for i, s := range puts {
		own := i
		if _, exists := p.now.Spec(s.SpecID()); !exists {
			own += isNew
		}
		keys[i] = []int{own}
		for id := s.SpecID().Parent(); id != core.Root; id = id.Parent() {
			if _, known := ranks[id]; !known {
				ranks[id] = isGroup + i
				if _, exists := p.now.Group(id); !exists {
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

// portsHeldBy are the service ports of the app with an id. A resident one holds them until its removal has ended.
func (p *preparer) portsHeldBy(id core.PathID) []int {
	spec, present := p.now.Spec(id)
	if d, removing := p.now.DeploymentOf(id); removing && !present {
		c, _ := d.ChangeOf(id)
		if last, ok := p.now.SpecAt(id, c.From); ok && last.Resident() {
			spec = last
		}
	}
	if app, ok := spec.(*core.App); ok {
		return app.ServicePorts()
	}
	return nil
}

// releaseTakenPorts finds stored definitions that are put back and whose service ports another app was given since:
// load balancers would mix the two, so these ports become 0 again. Ports out of the range were chosen by somebody, and
// so were those that both had already in the tree that the change goes back to.
func (p *preparer) releaseTakenPorts(puts []core.RunSpec) []core.RunSpec {
	var taken map[int]bool
	out := puts
	for i, s := range puts {
		app, ok := s.(*core.App)
		if !ok || !p.putBack(app) {
			continue
		}
		if taken == nil {
			taken = p.portsOfOthers(puts)
			out = slices.Clone(puts)
		}
		out[i] = app.WithServicePorts(func(_, port int) int {
			if taken[port] && port >= p.flags.PortMin && port <= p.flags.PortMax {
				return 0
			}
			return port
		})
	}
	return out
}

// putBack reports whether a definition is an earlier one as it was stored.
func (p *preparer) putBack(app *core.App) bool {
	if now, ok := p.now.Spec(app.ID); ok && now.SpecVersion() == app.Version {
		return false
	}
	old, ok := p.now.SpecAt(app.ID, app.Version)
	return ok && old.SameAll(app)
}

// portsOfOthers are the service ports of all apps that the change leaves alone, but for those that they had already in
// the tree that it goes back to.
func (p *preparer) portsOfOthers(puts []core.RunSpec) map[int]bool {
	changed := make(map[core.PathID]bool, len(puts)+len(p.change.Remove))
	for _, s := range puts {
		changed[s.SpecID()] = true
	}
	for _, id := range p.change.Remove {
		changed[id] = true
	}
	before, known := p.now.RootAt(p.change.BackTo)
	taken := make(map[int]bool)
	for s := range p.now.SpecsBelow(core.Root) {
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

func (p *preparer) newServicePorts(puts []core.RunSpec) *servicePorts {
	b := &servicePorts{now: p.now, mine: make(map[int]bool), next: max(1, p.flags.PortMin), max: p.flags.PortMax}
	if t, ok := p.now.(interface{ FreeServicePort(from int) int }); ok {
		b.from = t.FreeServicePort
	}
	for _, s := range puts {
		if a, ok := s.(*core.App); ok {
			for _, port := range a.ServicePorts() {
				b.mine[port] = true
			}
		}
	}
	return b
}

// fill copies the app with every 0 replaced: first by ports its old version held inside the range and the new one
// does not name, in their old order, then by the lowest free ones.
func (b *servicePorts) fill(app *core.App, old []int, f Flags) (*core.App, error) {
	now, enough := app.ServicePorts(), true
	kept := slices.DeleteFunc(slices.Clone(old), func(port int) bool {
		return port <= 0 || port < f.PortMin || port > f.PortMax || slices.Contains(now, port)
	})
	filled := app.WithServicePorts(func(_, port int) int {
		if port != 0 {
			return port
		}
		if len(kept) > 0 {
			port, kept = kept[0], kept[1:]
			b.mine[port] = true
			return port
		}
		port, enough = b.free()
		return port
	})
	if !enough {
		return nil, core.NotValid("/", fmt.Sprintf("All ports in the range [%d-%d) are already in use: "+
			"%s has to name its service ports, or --local_port_max has to be raised", f.PortMin, f.PortMax, app.ID))
	}
	return filled, nil
}

func (b *servicePorts) free() (int, bool) {
	if b.from == nil {
		taken := make(map[int]bool)
		for s := range b.now.SpecsBelow(core.Root) {
			if a, ok := s.(*core.App); ok {
				for _, port := range a.ServicePorts() {
					taken[port] = true
				}
			}
		}
		b.from = func(port int) int {
			for taken[port] {
				port++
			}
			return port
		}
	}
	for b.next = b.from(b.next); b.next <= b.max; b.next = b.from(b.next + 1) {
		if port := b.next; !b.mine[port] {
			b.mine[port] = true
			return port, true
		}
	}
	return 0, false
}
