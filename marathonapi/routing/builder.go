package routing

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"stadion/core"
)

// Builder holds the state of all apps and computes tables from it. It recomputes only the apps that have changed since
// the previous table. A Builder is not safe for concurrent use.
type Builder struct {
	options Options
	cluster Cluster
	entries map[core.PathID]*entry
	sorted  []*entry // by ID
	hosts   map[string][]netip.Addr

	// These indexes keep the cost of a change independent of the number of apps.
	stale     map[*entry]bool            // the entries that must be rebuilt
	unsettled map[*entry]bool            // see UnsettledApps
	hostUsers map[string]map[*entry]bool // the entries that depend on each host name
	subjects  subjectCounts              // of the entries in the previous table
	removed   []*entry                   // the entries of the previous table whose apps no longer exist

	// staleGroups marks the deployment groups that must be rebuilt because a member was changed or removed.
	staleGroups map[string]bool
	shared      map[string]sharedBackend // the combined backends of the previous table, by name
	table       *Table                   // the previous table

	work Work // of the last Build
}

// Work is the amount of work in a call of Build, which determines its cost.
type Work struct {
	Tasks int // the tasks of the apps that have changed
	Apps  int // the apps whose routes the consumers of the table must index again; 0 if only tasks have changed
}

// entry holds the state of an app, together with the part of the table that was computed from that state.
type entry struct {
	state  *AppState     // lacks the changes that are still in editor
	editor *TaskEditor   // nil until a task is edited
	group  string        // key of the blue/green deployment group, if there is one
	labels *parsedLabels // nil until the first build

	app      *App
	services []*service
	problems []Problem
	hosts    []string // the host names that must be resolved for this entry
}

// isBuilt reports whether a table has been built since the app was added.
func (e *entry) isBuilt() bool { return e.app != nil }

// NewBuilder returns a Builder without apps.
func NewBuilder(options Options) *Builder {
	return &Builder{
		options:     options,
		entries:     make(map[core.PathID]*entry),
		hosts:       make(map[string][]netip.Addr),
		stale:       make(map[*entry]bool),
		unsettled:   make(map[*entry]bool),
		hostUsers:   make(map[string]map[*entry]bool),
		subjects:    make(subjectCounts),
		staleGroups: make(map[string]bool),
	}
}

// App returns the state of an app, or nil if the app is unknown.
func (b *Builder) App(id core.PathID) *AppState {
	if e := b.entries[id]; e != nil {
		return e.currentState()
	}
	return nil
}

// Apps yields the states of all apps in no particular order. The loop body may replace or remove the current app.
func (b *Builder) Apps() iter.Seq[*AppState] {
	return func(yield func(*AppState) bool) {
		for _, e := range b.entries {
			if !yield(e.currentState()) {
				return
			}
		}
	}
}

// UnsettledApps is like Apps, but may omit an app whose tasks are neither unready nor unreachable.
func (b *Builder) UnsettledApps() iter.Seq[*AppState] {
	return func(yield func(*AppState) bool) {
		for e := range b.unsettled {
			if !yield(e.currentState()) {
				return
			}
		}
	}
}

func hasUnsettledTask(state *AppState) bool {
	return slices.ContainsFunc(state.Tasks, func(t TaskState) bool { return t.IsUnready() || t.IsUnreachable() })
}

// markStale makes the next table rebuild an entry. The entry counts as unsettled until that rebuild has examined its tasks.
func (b *Builder) markStale(e *entry) {
	b.stale[e] = true
	b.unsettled[e] = true
}

// SetApp adds or replaces an app.
func (b *Builder) SetApp(state *AppState) {
	e := b.entries[state.ID]
	if e == nil {
		e = &entry{}
		b.entries[state.ID] = e
		b.sorted = slices.Insert(b.sorted, b.positionOf(state.ID), e)
	}

	b.staleGroups[e.group] = true
	b.markStale(e)
	e.editor = nil
	e.state = state
	e.group = ""
	if group := deploymentGroup(state); group != "" {
		e.group = b.options.sharingKey(state.ID, group)
	}
}

// RemoveApp removes an app if it exists.
func (b *Builder) RemoveApp(id core.PathID) {
	e := b.entries[id]
	if e == nil {
		return
	}

	position := b.positionOf(id)
	b.sorted = slices.Delete(b.sorted, position, position+1)
	delete(b.entries, id)
	delete(b.stale, e)
	delete(b.unsettled, e)
	b.releaseHosts(e)
	b.staleGroups[e.group] = true
	if e.isBuilt() {
		b.removed = append(b.removed, e)
	}
}

// positionOf returns the index of an app in b.sorted, or the index at which it would be inserted.
func (b *Builder) positionOf(id core.PathID) int {
	position, _ := slices.BinarySearchFunc(b.sorted, id, func(e *entry, id core.PathID) int { return cmp.Compare(e.state.ID, id) })
	return position
}

// SetCluster sets the description of the scheduler.
func (b *Builder) SetCluster(cluster Cluster) { b.cluster = cluster }

// SetHost sets the resolved addresses of a host name. An empty list removes the name. Targets use the first address.
func (b *Builder) SetHost(name string, addrs []netip.Addr) {
	if slices.Equal(b.hosts[name], addrs) {
		return
	}

	b.hosts[name] = addrs
	if len(addrs) == 0 {
		delete(b.hosts, name)
	}

	for e := range b.hostUsers[name] {
		b.markStale(e)
	}
}

// HostNames yields the host names that the most recently built table depends on.
func (b *Builder) HostNames() iter.Seq[string] { return maps.Keys(b.hostUsers) }

// UsesHost reports whether a name is among HostNames.
func (b *Builder) UsesHost(name string) bool { return b.hostUsers[name] != nil }

// resolve returns the known addresses of a host, and records that the entry depends on them.
func (b *Builder) resolve(e *entry, host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}
	}
	if host == "" {
		return nil
	}

	if b.hostUsers[host] == nil {
		b.hostUsers[host] = make(map[*entry]bool)
	}
	if !b.hostUsers[host][e] {
		b.hostUsers[host][e] = true
		e.hosts = append(e.hosts, host)
	}
	return b.hosts[host]
}

// releaseHosts undoes the calls of resolve for an entry.
func (b *Builder) releaseHosts(e *entry) {
	for _, host := range e.hosts {
		delete(b.hostUsers[host], e)
		if len(b.hostUsers[host]) == 0 {
			delete(b.hostUsers, host)
		}
	}
}

// Build returns the table for the current state.
func (b *Builder) Build() *Table {
	changes := newPatch()
	changes.removed, b.removed = b.removed, nil
	b.work = Work{}

	for e := range b.stale {
		if e.group == "" {
			b.rebuild([]*entry{e}, changes)
		} else {
			b.staleGroups[e.group] = true
		}
	}
	b.rebuildStaleGroups(changes)
	b.stale = make(map[*entry]bool) // A cleared map would keep its size, and each loop would visit all of its slots.

	b.table = b.nextTable(changes)
	b.table.Cluster = b.cluster
	if changes.hasNewRoutes() {
		b.work.Apps = len(b.sorted)
	}
	return b.withoutGatewayTargets(b.table)
}

// nextTable returns a new table with the given changes. It derives that table from the previous one if it can.
func (b *Builder) nextTable(changes *patch) (table *Table) {
	if isIndependent := b.updateSubjects(changes); !isIndependent || b.table == nil {
		table, b.shared = b.merge(b.sorted, b.entries)
		return table
	}

	changes.recombine(b.shared)
	table = changes.apply(b.table)
	if changes.hasNewRoutes() {
		table = b.replaceEntries(table, changes.removed, changes.added)
	}
	return table
}

// rebuildStaleGroups recomputes the deployment groups in staleGroups.
func (b *Builder) rebuildStaleGroups(changes *patch) {
	delete(b.staleGroups, "") // This key stands for the apps without a group.
	if len(b.staleGroups) == 0 {
		return
	}

	groups := make(map[string][]*entry)
	for _, e := range b.sorted {
		if b.staleGroups[e.group] {
			groups[e.group] = append(groups[e.group], e)
		}
	}

	for _, members := range groups {
		b.rebuild(members, changes)
	}
	clear(b.staleGroups)
}

// LastWork returns the amount of work in the last call of Build.
func (b *Builder) LastWork() Work { return b.work }

// rebuild recomputes a single app, or all members of a deployment group. In a group, the marathon-lb labels of the
// oldest member apply to the tasks of all members. The differences from the previous values are recorded in changes.
func (b *Builder) rebuild(members []*entry, changes *patch) {
	before := make(map[*entry]entry, len(members))
	for _, e := range members {
		before[e] = *e
		b.releaseHosts(e)
		*e = entry{state: e.currentState(), editor: e.editor, group: e.group, labels: e.labels}
		if !hasUnsettledTask(e.state) {
			delete(b.unsettled, e)
		}

		b.buildApp(e)
		b.work.Tasks += len(e.state.Tasks)
	}

	sortOldestFirst(members)
	drained := selectDrainedTasks(members)
	for n, e := range members {
		if !e.labels.isCurrent(e.state) {
			e.labels = newParsedLabels(e.state, &b.options)
		}

		e.problems = append(e.problems, e.labels.problems...)
		for _, s := range e.labels.copyServices() {
			switch {
			case s.kind != marathonLBService:
				b.addService(e, s, []*entry{e}, nil)
			case n == 0:
				b.addService(e, s, members, drained)
			default:
				checkNewerMember(members[0], e, s)
			}
		}
	}

	for _, e := range members {
		changes.record(before[e], e)
	}
}

// addService fills in the targets of s from the tasks of members, and adds s to e.
func (b *Builder) addService(e *entry, s *service, members []*entry, drained map[string]bool) {
	s.isSuspended = !slices.ContainsFunc(members, func(member *entry) bool { return member.state.Instances > 0 })
	s.backend.hasFixedTargets = len(s.servers) > 0 || s.targetPort != 0

	switch {
	case len(s.servers) > 0:
		s.backend.Targets = b.buildStaticTargets(e, s)
	case s.vip.Member != 0:
		s.backend.Targets = buildMemberTargets(s, e.app)
	default:
		s.backend.Targets = buildTargets(s, members, drained)
	}
	s.isNew = len(s.servers) == 0 && !slices.ContainsFunc(members, func(member *entry) bool { return !member.state.IsNew })
	s.predecessor = e.state.Predecessor
	s.isStarting = s.isNew && !slices.ContainsFunc(s.backend.Targets, func(t Target) bool { return t.State == Up })
	if len(members) == 1 && len(s.servers) == 0 {
		s.backend.Canary = e.state.Canary
	}

	e.services = append(e.services, s)
}
