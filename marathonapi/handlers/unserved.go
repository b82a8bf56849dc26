package handlers

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/reach"
	"stadion/marathonapi/types"
)

const (
	maxUnservedWarnings = 1000 // in one plan
	// maxGatewayServicesBytes limits the memory for the services of one gateway. Larger ones count as unknown.
	maxGatewayServicesBytes = 64 << 10

	podSecurityTimeout = 2 * time.Second
	podSecurityMaxAge  = 30 * time.Second
)

// reachCache holds the facts of the reachability check that are too slow to collect for each request.
type reachCache struct {
	namesMu     sync.Mutex
	names       map[string]bool // of the tree that term and treeVersion identify
	term        int64
	treeVersion core.Timestamp

	podSecurityMu sync.Mutex
	isBaseline    bool
	queriedAt     time.Time
}

// namesIn returns the result of collectNames for a snapshot. The caller must not modify it.
func (c *reachCache) namesIn(snap *state.Snapshot) map[string]bool {
	c.namesMu.Lock()
	defer c.namesMu.Unlock()

	if c.names == nil || c.term != snap.Term || c.treeVersion != snap.TreeVersion() {
		c.names, c.term, c.treeVersion = collectNames(snap), snap.Term, snap.TreeVersion()
	}
	return c.names
}

// collectNames returns the DNS names of all apps and pods, in the form of reach.NamesOf.
func collectNames(tree core.Tree) map[string]bool {
	names := map[string]bool{}
	for spec := range tree.SpecsBelow(core.Root) {
		for _, name := range reach.NamesOf(spec) {
			names[name] = true
		}
	}
	return names
}

// hasPrivatePorts reports whether Kubernetes runs the instances of a definition without their host ports.
func (s *Server) hasPrivatePorts(r *request, spec core.RunSpec) bool {
	// A pod keeps its network if the namespace's level changes.
	for i := range r.snap.InstancesOf(spec.SpecID()) {
		if i.IsLaunched() && i.Agent.HasPrivatePorts && spec.SpecVersionInfo().IsUpToDate(i.Version) {
			return true
		}
	}

	m := s.cfg.Move
	if m == nil || m.IsBaseline == nil {
		return false
	}
	if m.IsRestricted {
		return true
	}

	// The engine learns the namespace's level only from its first rejected pod, which is too late for a dry run.
	c := &s.reachCache
	c.podSecurityMu.Lock()
	defer c.podSecurityMu.Unlock()
	if s.now().Sub(c.queriedAt) >= podSecurityMaxAge {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Request().Context()), podSecurityTimeout)
		defer cancel()

		if isBaseline := m.IsBaseline(ctx); ctx.Err() == nil {
			c.isBaseline = isBaseline
		}
		c.queriedAt = s.now()
	}
	return c.isBaseline
}

// reachCluster returns the facts against which the definitions of a request's snapshot are checked.
func (s *Server) reachCluster(r *request) *reach.Cluster {
	framework, _ := s.cfg.Flags["framework_name"].(string)
	c := &reach.Cluster{
		Framework:       discovery.ToDomain(cmp.Or(framework, "marathon")),
		HasMesos:        s.cfg.Move == nil || s.cfg.Offers.HasEngine(core.Mesos),
		EngineOf:        s.cfg.Offers.EngineOf,
		HasPrivatePorts: func(spec core.RunSpec) bool { return s.hasPrivatePorts(r, spec) },
		IsChosenPort:    func(port int) bool { return port < s.cfg.Plan.PortMin || port > s.cfg.Plan.PortMax },
		HasName:         func(name string) bool { return s.reachCache.namesIn(r.snap)[name] },
	}
	s.gateways.addServices(c, r.snap, core.NewTimestamp(s.now()))
	return c
}

// addServices adds the distinct services of the registered gateways to the facts about a cluster.
func (g *gatewayReports) addServices(c *reach.Cluster, snap *state.Snapshot, now core.Timestamp) {
	g.lock(snap)
	defer g.mu.Unlock()

	for stored := range snap.Gateways() {
		report := cmp.Or(g.byID[stored.ID], &gatewayReport{})
		isSame := func(other *types.GatewayServices) bool { return reflect.DeepEqual(other, report.services) }

		switch {
		case describeGateway(stored, report, snap.Gauges().TermStartedAt, now).State == types.GatewayUnreachable:
			// A lost gateway stays registered for a long time, and must not hide a problem.
		case report.services == nil:
			c.IsIncomplete = true
		case !slices.ContainsFunc(c.Gateways, isSame):
			c.Gateways = append(c.Gateways, report.services)
		}
	}
	c.AreAllSilent = snap.GatewayCount() > 0 && len(c.Gateways) == 0 && !c.IsIncomplete
}

// unservedWarnings returns a warning for each route, port and name of the submitted definitions that nothing would serve. The
// argument target is the tree that their change would produce.
func (s *Server) unservedWarnings(r *request, submitted []core.RunSpec, target core.Tree) (warnings []types.Warning) {
	c := s.reachCluster(r)
	names := sync.OnceValue(func() map[string]bool { return collectNames(target) })
	c.HasName = func(name string) bool { return names()[name] }
	isOutsideRange := c.IsChosenPort

	for _, written := range submitted {
		id := written.SpecID()
		spec, exists := target.Spec(id)
		if !exists || !r.mayView(id) || len(warnings) >= maxUnservedWarnings {
			continue
		}

		// A stored definition does not record who chose its ports, but a new number in a request comes from the user.
		stored, _ := r.snap.Spec(id)
		c.IsChosenPort = func(port int) bool {
			isNew := hasServicePort(written, port) && !hasServicePort(stored, port)
			return isNew || isOutsideRange(port)
		}

		for _, p := range c.Check(spec) {
			if !p.IsInvalidLabel { // The command line has checked the labels itself.
				warnings = append(warnings, p.Warning(id))
			}
		}
	}
	return warnings
}

func hasServicePort(spec core.RunSpec, port int) bool {
	app, isApp := spec.(*core.App)
	return isApp && slices.Contains(app.ServicePorts(), port)
}

// describeUnserved returns a sentence for each route, port and name of a definition that nothing serves.
func describeUnserved(c *reach.Cluster, spec core.RunSpec) (sentences []string) {
	for _, p := range c.Check(spec) {
		sentences = append(sentences, format.Sentence(p.Message))
	}
	return sentences
}

// addReachability completes the status of an app or pod with its URL and with the problems that keep its clients away.
func (s *Server) addReachability(r *request, d *types.StatusDetail) {
	spec, exists := r.snap.Spec(d.ID)
	if !exists {
		return
	}

	c := s.reachCluster(r)
	d.HostURL = c.URL(spec)
	d.Unserved = describeUnserved(c, spec)
	d.Notes = slices.Concat(d.Unserved, d.Notes)
}

// markUnservedRows gives each running app or pod in a list a sentence about the first of its problems, if it has any.
func (s *Server) markUnservedRows(r *request, rows []types.Row) {
	c := s.reachCluster(r)
	for n := range rows {
		row := &rows[n]
		spec, exists := r.snap.Spec(row.ID)
		if !exists || row.Status != core.StatusRunning {
			continue
		}

		row.Unserved = describeUnserved(c, spec)
		if len(row.Unserved) > 0 {
			row.Sentence = cmp.Or(row.Sentence, row.Unserved[0])
		}
	}
}
