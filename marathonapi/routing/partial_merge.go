package routing

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stadion/core"
)

// This file adds, suspends, changes and removes apps without resolving the conflicts between all apps again. Most apps request nothing
// that another app requests too. They can be merged on their own, and the result replaces their part of the previous table.

// subject is something about which a merge may have to decide between apps.
type subject struct {
	name string
	port uint16
	kind subjectKind
}

type subjectKind int8

const (
	appIDSubject subjectKind = iota
	backendSubject
	hostSubject // of a route or password
	redirectSubject
	portSubject
	vipSubject
)

// subjects returns everything through which an entry may affect other entries in a merge. The list may have duplicates.
func (e *entry) subjects() (subjects []subject) {
	for _, s := range e.services {
		// Services that share a backend have the same name for it.
		subjects = append(subjects, subject{kind: backendSubject, name: withoutCounter(s.backend.Name)})
		if s.vip.Addr.IsValid() {
			subjects = append(subjects, subject{kind: vipSubject, name: s.vip.Addr.String(), port: s.vip.Port})
		}

		for _, id := range s.appIDs {
			subjects = append(subjects, subject{kind: appIDSubject, name: id})
		}

		// The hosts also connect a renamed app with its predecessor, which it joins only if it has the same routes.
		for _, r := range s.rules {
			subjects = append(subjects, subject{kind: hostSubject, name: r.Host})
		}
		for _, password := range s.passwords {
			subjects = append(subjects, subject{kind: hostSubject, name: password.Host})
		}
		for _, match := range s.redirects {
			subjects = append(subjects, subject{kind: redirectSubject, name: match.Host})
		}
		for _, listener := range s.listeners {
			subjects = append(subjects, subject{kind: portSubject, port: listener.Port})
		}
	}
	return subjects
}

// withoutCounter removes the suffixes, such as "-2", that combineBackends may have appended to make a name unique.
func withoutCounter(name string) string {
	for {
		prefix, hasCounter := strings.CutSuffix(strings.TrimRight(name, "0123456789"), "-")
		if !hasCounter {
			return name
		}
		name = prefix
	}
}

// subjectCounts counts how often the entries of a table have each subject.
type subjectCounts map[subject]int32

// add adds delta for each subject of the entries.
func (c subjectCounts) add(entries []*entry, delta int32) {
	for _, e := range entries {
		for _, s := range e.subjects() {
			c[s] += delta
			if c[s] == 0 {
				delete(c, s)
			}
		}
	}
}

// mayInteractWith reports whether an entry may affect the counted entries in a merge, or be affected by them.
func (c subjectCounts) mayInteractWith(e *entry) bool {
	// The passwords of all apps are in one order of precedence.
	if slices.ContainsFunc(e.services, func(s *service) bool { return len(s.passwords)+len(s.denials) > 0 }) {
		return true
	}

	isUsedHost := func(host string) bool { return c[subject{kind: hostSubject, name: host}] > 0 }
	for _, s := range e.subjects() {
		if s.kind != hostSubject {
			if c[s] > 0 {
				return true
			}
			continue
		}

		isPattern := s.name == "" || s.name[0] == '*'
		if isPattern || slices.ContainsFunc(enclosingHosts(s.name), isUsedHost) {
			return true
		}
	}
	return false
}

// updateSubjects counts the subjects of the entries that a patch reroutes. It reports whether those entries are independent of all others.
func (b *Builder) updateSubjects(p *patch) (isIndependent bool) {
	b.subjects.add(p.removed, -1)
	isIndependent = !slices.ContainsFunc(slices.Concat(p.removed, p.added), b.subjects.mayInteractWith)
	b.subjects.add(p.added, 1)
	return isIndependent
}

// replaceEntries returns a copy of a table that has the entries in added instead of those in removed. All of them must be independent
// of the other entries.
func (b *Builder) replaceEntries(previous *Table, removed, added []*entry) *Table {
	old, oldShared := b.mergeOnly(removed)
	next, nextShared := b.mergeOnly(added)
	for name := range oldShared {
		delete(b.shared, name)
	}
	maps.Copy(b.shared, nextShared)

	compareRoutes := func(x, y *Route) int { return compareHosts(x.Host, y.Host) }
	t := *previous
	t.Routes = replaceSorted(t.Routes, old.Routes, next.Routes, compareRoutes)
	t.Passthroughs = replaceSorted(t.Passthroughs, old.Passthroughs, next.Passthroughs, compareRoutes)
	t.Redirects = replaceSorted(t.Redirects, old.Redirects, next.Redirects, compareRedirects)
	t.VIPs = replaceSorted(t.VIPs, old.VIPs, next.VIPs, compareVIPs)
	t.Apps = replaceSorted(t.Apps, old.Apps, next.Apps, func(x, y *App) int { return cmp.Compare(x.ID, y.ID) })
	t.Backends = replaceSorted(t.Backends, old.Backends, next.Backends, func(x, y *Backend) int { return cmp.Compare(x.App, y.App) })
	t.Problems = replaceSorted(t.Problems, old.Problems, next.Problems, func(x, y Problem) int { return cmp.Compare(x.App, y.App) })
	t.ServicePorts = replaceSorted(t.ServicePorts, old.ServicePorts, next.ServicePorts,
		func(x, y ServicePort) int { return cmp.Compare(x.Port, y.Port) })

	t.setPositions(previous, next)
	return &t
}

// mergeOnly sorts some entries, and merges them as if there were no others.
func (b *Builder) mergeOnly(entries []*entry) (*Table, map[string]sharedBackend) {
	slices.SortFunc(entries, func(x, y *entry) int { return cmp.Compare(x.app.ID, y.app.ID) })

	byID := make(map[core.PathID]*entry, len(entries))
	for _, e := range entries {
		byID[e.app.ID] = e
	}
	return b.merge(entries, byID)
}

// setPositions sets the fields that refer to positions in t.Backends. Each of those backends comes from one of the two other tables.
func (t *Table) setPositions(previous, added *Table) {
	positions := make(map[*Backend]int, len(t.Backends))
	for position, backend := range t.Backends {
		positions[backend] = position
	}

	t.ByAppID = maps.Clone(previous.ByAppID)
	for id, old := range previous.ByAppID {
		if position, isKept := positions[previous.Backends[old]]; !isKept {
			delete(t.ByAppID, id)
		} else if position != old {
			t.ByAppID[id] = position
		}
	}
	for id, n := range added.ByAppID {
		t.ByAppID[id] = positions[added.Backends[n]]
	}

	t.layout = &layout{}
	for _, source := range [...]*Table{previous, added} {
		for _, n := range source.layout.fixedBackends {
			if position, isKept := positions[source.Backends[n]]; isKept {
				t.layout.fixedBackends = append(t.layout.fixedBackends, position)
			}
		}
	}
	slices.Sort(t.layout.fixedBackends)
}

// replaceSorted returns a copy of items that has the elements of added, and lacks one equal element for each element of removed. All
// three lists must be sorted by compare. The result is nil if it is empty.
func replaceSorted[T any](items, removed, added []T, compare func(T, T) int) (result []T) {
	result = slices.Grow(result, max(len(items)-len(removed), 0)+len(added))
	keepItemsBefore := func(item T) (isFound bool) {
		n, isFound := slices.BinarySearchFunc(items, item, compare)
		result, items = append(result, items[:n]...), items[n:]
		return isFound
	}

	for len(removed)+len(added) > 0 {
		isRemovalNext := len(added) == 0 || (len(removed) > 0 && compare(removed[0], added[0]) <= 0)
		if isRemovalNext {
			if keepItemsBefore(removed[0]) {
				items = items[1:]
			}
			removed = removed[1:]
		} else {
			keepItemsBefore(added[0])
			result, added = append(result, added[0]), added[1:]
		}
	}
	return append(result, items...)
}
