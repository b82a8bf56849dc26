package state

import (
	"iter"

	"stadion/core"
)

// versionRef names a version of a spec.
type versionRef struct {
	spec    core.PathID
	version core.Timestamp
}

// use counts who needs a version of a spec beside the present tree: instances, deployments, stored roots and the ended
// deployment that removed it. When the last one lets go of it, the spec is to be looked at again by whoever drops old
// versions.
func (s *State) use(spec core.PathID, v core.Timestamp, by int) {
	if spec.IsRun() {
		return
	}
	k := versionRef{spec, v}
	if n := s.uses[k] + by; n > 0 {
		s.uses[k] = n
		return
	}
	delete(s.uses, k)
	s.garbage.Insert(spec)
}

// useAll is use for a list of versions.
func (s *State) useAll(refs iter.Seq[versionRef], by int) {
	for r := range refs {
		s.use(r.spec, r.version, by)
	}
}

// useInHistory is use for a reference that ForgetVersion may break.
func (s *State) useInHistory(r versionRef, by int) {
	s.use(r.spec, r.version, by)
	if s.historyUses[r] += by; s.historyUses[r] <= 0 {
		delete(s.historyUses, r)
	}
}

// useInRoot is useInHistory for all versions that a version of the tree names.
func (s *State) useInRoot(root *core.RootVersion, by int) {
	for r := range refsOfChanges(root.Specs) {
		s.useInHistory(r, by)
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

// refsOfDeployment are the versions a deployment goes from and to.
func refsOfDeployment(d *core.Deployment) iter.Seq[versionRef] {
	return func(yield func(versionRef) bool) {
		for r := range refsOfChanges(d.Specs) {
			if !yield(r) {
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

// Used reports whether an instance, a deployment or a stored root names a version of a spec.
func (s *State) Used(spec core.PathID, v core.Timestamp) bool { return s.uses[versionRef{spec, v}] > 0 }

// IsNeeded reports whether an instance or a running deployment names a version of a spec.
func (s *State) IsNeeded(spec core.PathID, v core.Timestamp) bool {
	r := versionRef{spec, v}
	return s.uses[r] > s.historyUses[r]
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
		if oldest, ok := s.OldestRoot(); !ok || oldest.Version > last || !s.ForgetOldestRoot() {
			break
		}
	}
	s.DropVersion(spec, v)
}

// ForgetOldestRoot drops the oldest version of the tree. The current version stays, and loses only its list of changes.
// It returns false if there was nothing to drop.
func (s *State) ForgetOldestRoot() bool {
	switch oldest, ok := s.OldestRoot(); {
	case s.RootCount() > 1:
		s.DropRoot(oldest.Version)
	case ok && len(oldest.Specs)+len(oldest.Groups) > 0:
		s.SetRoot(&core.RootVersion{Version: oldest.Version})
	default:
		return false
	}
	return true
}

// NextGarbage takes a spec that may have versions which nobody needs any more: it got a new version or was removed, or
// a version of it lost its last use, since it was last taken. After loading these are all specs with versions. What
// changed nothing is never looked at, however many specs there are.
func (s *State) NextGarbage() (core.PathID, bool) { return s.garbage.PopMin() }

// RequeueGarbage puts a spec back, to be looked at again.
func (s *State) RequeueGarbage(spec core.PathID) { s.garbage.Insert(spec) }

// RootCount is the number of stored root versions.
func (v *View) RootCount() int { return v.roots.Len() }

// OldestRoot is the oldest stored root version.
func (v *View) OldestRoot() (*core.RootVersion, bool) {
	_, r, ok := v.roots.Min()
	return r, ok
}
