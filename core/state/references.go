package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// versionRef identifies one version of a spec.
type versionRef struct {
	spec    core.PathID
	version core.Timestamp
}

// addRef adjusts the reference count of a spec version. When the count drops to zero, the spec is queued for garbage
// collection. References come from instances, listed deployments, stored root versions and the finished deployment
// that removed the spec. The current tree does not count as a reference.
func (s *State) addRef(spec core.PathID, v core.Timestamp, delta int) {
	if spec.IsRun() {
		return
	}

	k := versionRef{spec, v}
	if n := s.refs[k] + delta; n > 0 {
		s.refs[k] = n
		return
	}
	delete(s.refs, k)
	s.garbage.Insert(spec)
}

// addRefs calls addRef for each version.
func (s *State) addRefs(refs iter.Seq[versionRef], delta int) {
	for r := range refs {
		s.addRef(r.spec, r.version, delta)
	}
}

// addHistoryRef is like addRef, but for a reference from the history. A version that has only such references may still
// be dropped with ForgetVersion.
func (s *State) addHistoryRef(r versionRef, delta int) {
	s.addRef(r.spec, r.version, delta)
	s.historyRefs[r] += delta
	if s.historyRefs[r] <= 0 {
		delete(s.historyRefs, r)
	}
}

// addRootRefs calls addHistoryRef for all spec versions that a root version refers to.
func (s *State) addRootRefs(root *core.RootVersion, delta int) {
	for r := range refsOfChanges(root.Specs) {
		s.addHistoryRef(r, delta)
	}
}

func refsOfChanges(changes []core.SpecChange) iter.Seq[versionRef] {
	return func(yield func(versionRef) bool) {
		for _, c := range changes {
			if !yield(versionRef{c.ID, c.From}) || !yield(versionRef{c.ID, c.To}) {
				return
			}
		}
	}
}

// refsOfDeployment iterates over the original and target versions of a deployment's specs.
func refsOfDeployment(d *core.Deployment) iter.Seq[versionRef] {
	return func(yield func(versionRef) bool) {
		for r := range refsOfChanges(d.Specs) {
			if !yield(r) {
				return
			}
		}
		for _, c := range d.Specs {
			if c.Undo != nil && !yield(versionRef{c.ID, c.Undo.Fallback}) {
				return
			}
		}
		for _, step := range d.Steps {
			for _, a := range step.Actions {
				if !yield(versionRef{a.Spec, a.Version}) {
					return
				}
			}
		}
	}
}

// IsReferenced reports whether an instance, a deployment or a stored root refers to a version of a spec, or
// whether it is the stable or previous version.
func (s *State) IsReferenced(spec core.PathID, v core.Timestamp) bool {
	return s.refs[versionRef{spec, v}] > 0 || s.isStableVersion(spec, v)
}

// IsNeeded reports whether an instance or a running deployment refers to a version of a spec, or whether it is the
// stable or previous version.
func (s *State) IsNeeded(spec core.PathID, v core.Timestamp) bool {
	r := versionRef{spec, v}
	return s.refs[r] > s.historyRefs[r] || s.isStableVersion(spec, v)
}

// isStableVersion reports whether v is the stable or the previous version of a spec.
func (s *State) isStableVersion(id core.PathID, v core.Timestamp) bool {
	versions := s.Stable(id)
	return v == versions.Stable || v == versions.Previous
}

// ForgetVersion drops a version of a spec together with the versions of the tree that cannot be restored without it.
func (s *State) ForgetVersion(spec core.PathID, v core.Timestamp) {
	var last core.Timestamp
	for root := range s.Roots() {
		if c, ok := root.ChangeOf(spec); ok && (c.From == v || c.To == v) {
			last = root.Version
		}
	}

	for {
		oldest, ok := s.OldestRoot()
		if !ok || oldest.Version > last {
			break
		}
		if !s.ForgetOldestRoot() {
			break
		}
	}

	s.DropVersion(spec, v)
}

// ForgetOldestRoot drops the oldest version of the tree. If only the current version is left, ForgetOldestRoot drops
// that version's list of changes instead. The result is false if there was nothing to drop.
func (s *State) ForgetOldestRoot() bool {
	oldest, ok := s.OldestRoot()
	switch {
	case s.RootCount() > 1:
		s.DropRoot(oldest.Version)
	case ok && len(oldest.Specs)+len(oldest.Groups) > 0:
		s.SetRoot(&core.RootVersion{Version: oldest.Version, Amends: oldest.Amends})
	default:
		return false
	}
	return true
}

// NextGarbage dequeues and returns a spec that may have unneeded versions. A spec is queued when it gets a new version,
// when it is removed, or when one of its versions loses its last reference. After loading, all specs with versions are
// queued. The garbage collection therefore never visits an unchanged spec.
func (s *State) NextGarbage() (core.PathID, bool) { return s.garbage.PopMin() }

// RequeueGarbage queues a spec for NextGarbage again.
func (s *State) RequeueGarbage(spec core.PathID) { s.garbage.Insert(spec) }

// RootCount returns the number of stored root versions.
func (v *View) RootCount() int { return ordered.Len(&v.roots) }

// OldestRoot returns the oldest stored root version.
func (v *View) OldestRoot() (*core.RootVersion, bool) {
	_, r, ok := ordered.Min(&v.roots)
	return r, ok
}
