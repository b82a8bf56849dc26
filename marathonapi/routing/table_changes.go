package routing

// layout is created by each full or partial merge, and is shared by the tables that are patched from its result. All of these
// tables have the same apps, routes, ports and backends at the same positions.
type layout struct {
	fixedBackends []int // the positions in Table.Backends of the backends that have fixed targets and a route or port
}

func newLayout(t *Table) *layout {
	isServed := make(map[*Backend]bool)
	add := func(backend *Backend) {
		if backend.hasFixedTargets {
			isServed[backend] = true
		}
	}

	for _, routes := range [...][]*Route{t.Routes, t.Passthroughs} {
		for _, route := range routes {
			add(route.Backend)
		}
	}
	for _, port := range t.ServicePorts {
		add(port.Backend)
	}
	for _, position := range t.ByAppID {
		add(t.Backends[position])
	}

	l := &layout{}
	for position, backend := range t.Backends {
		if isServed[backend] {
			l.fixedBackends = append(l.fixedBackends, position)
		}
	}
	return l
}

// HasSameRoutes reports whether two tables are known to differ only in Cluster, Problems, the tasks and cluster IPs of apps, and
// the targets and canaries of backends. The other table may be nil.
func (t *Table) HasSameRoutes(other *Table) bool {
	return other != nil && t.layout != nil && t.layout == other.layout
}

// ChangedBackends returns the backends that have replaced those of an earlier table. It may include backends to which no route
// or port leads. HasSameRoutes must hold for the two tables.
func (t *Table) ChangedBackends(earlier *Table) (changed []*Backend) {
	for n, backend := range t.Backends {
		if backend != earlier.Backends[n] {
			changed = append(changed, backend)
		}
	}
	return changed
}
