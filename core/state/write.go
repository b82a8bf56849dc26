package state

import (
	"maps"
	"slices"

	"stadion/core"
)

// Write is one row to store; a nil Value deletes it.
type Write struct {
	Table Table
	Key   string
	Value any
}

// rowKey names a row over all durable tables.
type rowKey struct {
	table Table
	key   string
}

// keptDirty is the number of rows from which an index of the journal is made anew: emptying a map costs its largest
// size.
const keptDirty = 4096

// record adds a changed durable row to the journal and updates the usage. The last change of a row in a batch wins.
func (s *State) record(t Table, key string, value any) {
	k := rowKey{t, key}
	owner, size := s.account(k, value)
	n, ok := s.dirty[k]
	switch {
	case !ok:
		s.addWritten(owner, size)
		s.dirty[k] = len(s.order)
		s.order = append(s.order, Write{t, key, value})
	case value == nil && s.created[k]:
		s.order[n] = Write{}
		s.holes++
		delete(s.dirty, k)
		delete(s.created, k)
	default:
		s.order[n].Value = value
	}
}

// recordNew is record for a row that the store cannot have yet: when it goes again in the same batch, the store never
// hears of it.
func (s *State) recordNew(t Table, key string, value any) {
	s.record(t, key, value)
	s.created[rowKey{t, key}] = true
}

// Pending is the number of rows that changed since the last Flush.
func (s *State) Pending() int { return len(s.order) - s.holes }

// Flush takes the journal: one write per changed row, in the order of their first change.
func (s *State) Flush() []Write {
	if len(s.order) == 0 {
		return nil
	}
	out := s.order
	if s.holes > 0 {
		out = slices.DeleteFunc(out, func(w Write) bool { return w.Table == "" })
	}
	s.order, s.holes = make([]Write, 0, len(out)), 0
	s.dirty, s.created = emptied(s.dirty), emptied(s.created)
	return out
}

// emptied is a map without entries: the same one, unless it has grown large.
func emptied[V any](m map[rowKey]V) map[rowKey]V {
	if len(m) > keptDirty {
		return make(map[rowKey]V)
	}
	clear(m)
	return m
}

// pendingSpec stands for a current pointer until its version is loaded.
type pendingSpec struct {
	core.RunSpec
	id      core.PathID
	version core.Timestamp
}

// Finish completes loading: current pointers are joined with their versions. It returns the ids whose version is
// missing; they fall back to the newest stored version or, without any, stay out of the tree (F14).
func (s *State) Finish() (broken []core.PathID) {
	var pending []pendingSpec
	s.specs.Scan(func(_ core.PathID, r core.RunSpec) bool {
		if p, ok := r.(pendingSpec); ok {
			pending = append(pending, p)
		}
		return true
	})
	for _, p := range pending {
		id := p.id
		s.markChanged(id)
		if full, ok := s.SpecAt(id, p.version); ok {
			s.specs.Set(id, full)
			s.countPorts(full, 1)
			continue
		}
		broken = append(broken, id)
		if all := s.SpecVersions(id); len(all) > 0 {
			s.specs.Set(id, all[len(all)-1])
			s.countPorts(all[len(all)-1], 1)
		} else {
			s.specs.Delete(id)
		}
	}
	for spec := range values(&s.specs, "") {
		s.accountInstances(spec.SpecID(), spec)
	}
	for spec := range values(&s.versions, "") {
		s.garbage.Insert(spec.SpecID())
	}
	for d := range s.Deployments() {
		s.countRemovedPorts(d, 1)
	}
	s.roots.Reverse(func(v core.Timestamp, _ *core.RootVersion) bool { s.rootStamp = v; return false })
	s.finishJobs()
	return broken
}

// SetRoot notes a new version of the tree.
func (s *State) SetRoot(r *core.RootVersion) {
	s.setRoot(r)
	s.rootStamp = r.Version
	s.record(TableRoot, r.Version.String(), r)
}

func (s *State) setRoot(r *core.RootVersion) {
	s.useInRoot(r, 1)
	if old, had := s.roots.Set(r.Version, r); had {
		s.useInRoot(old, -1)
	}
}

// DropRoot forgets an old root version.
func (s *State) DropRoot(v core.Timestamp) {
	if old, had := s.roots.Delete(v); had {
		s.useInRoot(old, -1)
	}
	s.record(TableRoot, v.String(), nil)
}

// PutSpec stores a version of a spec and makes it the current one.
func (s *State) PutSpec(r core.RunSpec) {
	s.PutVersion(r)
	old, _ := s.specs.Set(r.SpecID(), r)
	s.markChanged(r.SpecID())
	// first: a port that stays in use must not look free, or its next holder is searched for among all
	s.countPorts(r, 1)
	s.countPorts(old, -1)
	s.accountInstances(r.SpecID(), r)
	s.record(TableSpec, string(r.SpecID()), r.SpecVersion())
}

// countPorts keeps the index of service ports in use.
func (s *State) countPorts(r core.RunSpec, by int) {
	app, ok := r.(*core.App)
	if !ok {
		return
	}
	for _, p := range app.ServicePorts() {
		if n, _ := s.ports.Get(p); n+by > 0 {
			s.ports.Set(p, n+by)
		} else {
			s.ports.Delete(p)
			if s.portsFrom <= p && p < s.portsTo {
				s.portsTo = p
			}
		}
	}
	if s.portsFrom > 0 {
		s.portsTo = s.FreeServicePort(s.portsTo)
	}
}

// countRemovedPorts keeps the service ports of residents in use while their removal can be taken back: with
// requirePorts their reservations are for these ports.
func (s *State) countRemovedPorts(d *core.Deployment, by int) {
	for _, c := range d.Specs {
		if c.To != 0 {
			continue
		}
		if last, ok := s.SpecAt(c.ID, c.From); ok && last.Resident() {
			s.countPorts(last, by)
		}
	}
}

// WatchServicePorts makes finding a free service port from this one on cheap, however many are used.
func (s *State) WatchServicePorts(from int) {
	s.portsFrom = from
	s.portsTo = s.FreeServicePort(from)
}

// PutVersion stores a version of a spec without making it current.
func (s *State) PutVersion(r core.RunSpec) {
	k := versionKey(r.SpecID(), r.SpecVersion())
	s.versions.Set(k, r)
	s.garbage.Insert(r.SpecID())
	s.record(TableVersion, k, r)
}

// RemoveSpec takes a spec out of the tree; its versions stay until they are dropped.
func (s *State) RemoveSpec(id core.PathID) {
	if old, ok := s.specs.Delete(id); ok {
		s.markChanged(id)
		s.garbage.Insert(id)
		s.countPorts(old, -1)
		s.accountInstances(id, nil)
		s.record(TableSpec, string(id), nil)
	}
}

// DropVersion forgets a version of a spec.
func (s *State) DropVersion(id core.PathID, v core.Timestamp) {
	k := versionKey(id, v)
	s.versions.Delete(k)
	s.record(TableVersion, k, nil)
}

// PutGroup stores a group.
func (s *State) PutGroup(g *core.Group) {
	s.groups.Set(g.ID, g)
	s.record(TableGroup, string(g.ID), g)
}

// RemoveGroup removes a group; the root stays.
func (s *State) RemoveGroup(id core.PathID) {
	if id == core.Root {
		return
	}
	s.groups.Delete(id)
	s.record(TableGroup, string(id), nil)
}

// PutDeployment stores a deployment and locks its specs for it.
func (s *State) PutDeployment(d *core.Deployment) {
	if s.setDeployment(d) {
		s.countRemovedPorts(d, 1)
		s.recordNew(TableDeployment, d.ID, d)
	} else {
		s.record(TableDeployment, d.ID, d)
	}
}

func (s *State) setDeployment(d *core.Deployment) (isNew bool) {
	s.useAll(refsOfDeployment(d), 1)
	old, had := s.deployments.Set(d.ID, d)
	if had {
		s.useAll(refsOfDeployment(old), -1)
	}
	for _, a := range d.AffectedSpecs() {
		if was, held := s.locks.Set(a.Spec, d.ID); !held || was != d.ID {
			s.markChanged(a.Spec)
		}
	}
	return !had
}

// RemoveDeployment removes a deployment and frees the specs it still holds (D-24).
func (s *State) RemoveDeployment(id string) {
	d, ok := s.deployments.Delete(id)
	if !ok {
		return
	}
	s.countRemovedPorts(d, -1)
	s.useAll(refsOfDeployment(d), -1)
	for _, a := range d.AffectedSpecs() {
		if owner, _ := s.locks.Get(a.Spec); owner == id {
			s.locks.Delete(a.Spec)
			s.markChanged(a.Spec)
		}
	}
	s.stalls.Delete(id)
	s.record(TableDeployment, id, nil)
}

// SetStall keeps what a deployment waits for (volatile).
func (s *State) SetStall(r Stall) { s.stalls.Set(r.Deployment, r) }

// DropStall notes that a deployment moves again.
func (s *State) DropStall(deployment string) { s.stalls.Delete(deployment) }

// SetConnection notes what an engine told when it connected, or that it is lost (volatile).
func (s *State) SetConnection(e core.Engine, connected bool, masterURL, homeRegion string) {
	c := s.connection(e)
	c.Connected, c.MasterURL, c.HomeRegion = connected, masterURL, homeRegion
}

// SetRefused keeps why an engine refuses a role (volatile); an empty text drops it.
func (s *State) SetRefused(e core.Engine, role, why string) {
	if _, refused := s.Connection(e).refused[role]; why == "" && !refused {
		return
	}
	c := s.connection(e)
	c.refused = maps.Clone(c.refused)
	if why == "" {
		delete(c.refused, role)
		return
	}
	if c.refused == nil {
		c.refused = make(map[string]string)
	}
	c.refused[role] = why
}

// connection is a fresh copy of what is known of an engine, to be changed: snapshots keep the old one.
func (s *State) connection(e core.Engine) *Connection {
	s.connections = slices.Clone(s.connections)
	for n := range s.connections {
		if c := &s.connections[n]; c.Engine == e {
			return c
		}
	}
	s.connections = append(s.connections, Connection{Engine: e})
	return &s.connections[len(s.connections)-1]
}

// SetPenalty and DropPenalty keep on which agent launches of a spec fail (volatile).
func (s *State) SetPenalty(spec core.PathID, p Penalty) { s.penalties.Set(spec, p) }

// DropPenalty notes that a spec takes any agent again.
func (s *State) DropPenalty(spec core.PathID) { s.penalties.Delete(spec) }

// SetOutdated keeps how many instances of a spec are outdated and nobody's business (volatile).
func (s *State) SetOutdated(spec core.PathID, n int) {
	if n == 0 {
		s.outdated.Delete(spec)
	} else {
		s.outdated.Set(spec, n)
	}
}

// SetDoubt notes whether it is doubted that the master does not know a task (volatile).
func (s *State) SetDoubt(t core.TaskID, doubted bool) {
	if doubted {
		s.doubts.Set(t, struct{}{})
	} else if s.doubts.Len() > 0 {
		s.doubts.Delete(t)
	}
}

// PutFailure stores the last task failure of a spec.
func (s *State) PutFailure(f *core.TaskFailure) {
	s.failures.Set(f.AppID, f)
	s.markChanged(f.AppID)
	s.record(TableFailure, string(f.AppID), f)
}

// RemoveFailure forgets the last task failure of a spec.
func (s *State) RemoveFailure(spec core.PathID) {
	if _, ok := s.failures.Delete(spec); ok {
		s.markChanged(spec)
		s.record(TableFailure, string(spec), nil)
	}
}

// SetFrameworkID stores the framework id that an engine gave us.
func (s *State) SetFrameworkID(e core.Engine, id string) {
	s.connection(e).FrameworkID = id
	s.record(TableFramework, e.String(), id)
}

// SetGauges notes the sizes; they are not stored.
func (s *State) SetGauges(g Gauges) { s.gauges = g }

// SetDelay and DropDelay keep the backoff rows (volatile).
func (s *State) SetDelay(ref core.ConfigRef, d Delay) { s.delays.Set(delayKey(ref), d) }

// DropDelay forgets the backoff of a configuration.
func (s *State) DropDelay(ref core.ConfigRef) { s.delays.Delete(delayKey(ref)) }

// DropDelayKey forgets a row found by Delays.
func (s *State) DropDelayKey(key string) { s.delays.Delete(key) }

// SetStats keeps the offer statistics of a spec (volatile); nil drops them.
func (s *State) SetStats(spec core.PathID, q *QueueStats) {
	if q == nil {
		s.stats.Delete(spec)
		return
	}
	s.stats.Set(spec, q)
}

// SetClassStats keeps the statistics that specs share (volatile); nil drops them.
func (s *State) SetClassStats(key string, k *ClassStats) {
	if k == nil {
		s.classStats.Delete(key)
		return
	}
	s.classStats.Set(key, k)
}

// SetReadiness keeps a readiness result (volatile).
func (s *State) SetReadiness(r Readiness) {
	s.readiness.Set(r.Task, r)
	s.markChanged(r.Instance.Spec())
}

// DropReadiness forgets a readiness result.
func (s *State) DropReadiness(t core.TaskID) {
	if r, had := s.readiness.Delete(t); had {
		s.markChanged(r.Instance.Spec())
	}
}
