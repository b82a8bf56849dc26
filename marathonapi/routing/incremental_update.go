package routing

import "slices"

// patch collects the apps and backends that were replaced since the previous table. Most changes affect only the tasks
// of an app, and such a change cannot alter the outcome of any conflict between apps. The next table can then be a copy
// of the previous table with a few pointers replaced, which avoids a full merge.
type patch struct {
	apps     map[*App]*App
	backends map[*Backend]*Backend

	// removed and added hold the old and new values of the entries in which more than the tasks has changed. They need a merge.
	removed, added []*entry
}

func newPatch() *patch { return &patch{apps: map[*App]*App{}, backends: map[*Backend]*Backend{}} }

func (p *patch) hasNewRoutes() bool { return len(p.removed)+len(p.added) > 0 }

// record compares the values of an entry before and after it was rebuilt. If only the tasks have changed, it adds the
// replacements to the patch. Otherwise, it notes that the entry needs a merge.
func (p *patch) record(before entry, after *entry) {
	if !before.isBuilt() {
		p.added = append(p.added, after)
		return
	}

	hasSameLabels := before.labels == after.labels
	hasOnlyTaskChanges := hasSameLabels && slices.Equal(before.problems, after.problems) &&
		slices.EqualFunc(before.services, after.services, hasSamePrecedence)
	if !hasOnlyTaskChanges {
		p.removed = append(p.removed, new(before))
		p.added = append(p.added, after)
		return
	}

	p.apps[before.app] = after.app
	for n, s := range before.services {
		p.backends[s.backend] = after.services[n].backend
	}
}

// hasSamePrecedence reports whether a merge treats two copies of one parsed service alike. It compares the fields that
// Builder.addService derives from the state of the app, and the denial that checkNewerMember derives from its deployment group.
func hasSamePrecedence(a, b *service) bool {
	isEquallyNew := a.isNew == b.isNew && a.isStarting == b.isStarting
	isEquallyOpen := a.backend.DenyAll == b.backend.DenyAll
	return isEquallyNew && isEquallyOpen && a.isSuspended == b.isSuspended && a.predecessor == b.predecessor
}

// recombine rebuilds each shared backend in which one of the parts has been replaced.
func (p *patch) recombine(shared map[string]sharedBackend) {
	for name, old := range shared {
		if parts, isChanged := replaceAll(old.parts, p.backends); isChanged {
			shared[name] = newSharedBackend(name, parts)
			p.backends[old.backend] = shared[name].backend
		}
	}
}

// apply returns a copy of a table that refers to the new apps and backends.
func (p *patch) apply(previous *Table) *Table {
	t := *previous
	if len(p.apps)+len(p.backends) == 0 {
		return &t
	}

	t.Apps, _ = replaceAll(t.Apps, p.apps)
	t.Backends, _ = replaceAll(t.Backends, p.backends)
	t.Routes = p.applyToRoutes(t.Routes)
	t.Passthroughs = p.applyToRoutes(t.Passthroughs)

	t.ServicePorts = slices.Clone(t.ServicePorts)
	for n := range t.ServicePorts {
		if backend := p.backends[t.ServicePorts[n].Backend]; backend != nil {
			t.ServicePorts[n].Backend = backend
		}
	}

	t.VIPs = slices.Clone(t.VIPs)
	for n, old := range t.VIPs {
		if backend := p.backends[old.Backend]; backend != nil {
			vip := *old
			vip.Backend = backend
			vip.Apps, _ = replaceAll(vip.Apps, p.apps)
			t.VIPs[n] = &vip
		}
	}

	return &t
}

func (p *patch) applyToRoutes(routes []*Route) []*Route {
	routes = slices.Clone(routes)
	for n, old := range routes {
		if backend := p.backends[old.Backend]; backend != nil {
			route := *old
			route.Backend = backend
			routes[n] = &route
		}
	}
	return routes
}

// replaceAll returns items with each element that is a key of replacements replaced by the corresponding value. It
// never modifies items.
func replaceAll[T any](items []*T, replacements map[*T]*T) (result []*T, isChanged bool) {
	result = items
	for n, item := range items {
		if replacement := replacements[item]; replacement != nil {
			if !isChanged {
				result, isChanged = slices.Clone(items), true
			}
			result[n] = replacement
		}
	}
	return result, isChanged
}
