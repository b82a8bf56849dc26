package state

import (
	"iter"
	"slices"

	"stadion/core"
)

// maxLoggedChanges is the number of changes that a ChangeLog keeps at least. It keeps at most twice as many.
const maxLoggedChanges = 1 << 14

// ChangeLog lists the apps and pods whose versions have changed, so that an index of definitions can follow the state without
// reading all of them. It covers the stored, current and stable versions, releases, the specs of running deployments, the versions
// and goals of instances, and OutdatedCount. A ChangeLog is an immutable value, and the zero value is unrelated to any state.
type ChangeLog struct {
	origin *byte         // identifies the State
	ids    []core.PathID // the latest changes; the State only appends, so all logs can share the array
	total  int           // the number of changes since the State was created
}

// Changes returns the log of the changes that have led to the view.
func (v *View) Changes() ChangeLog { return v.changes }

// Between returns the apps and pods that may differ between the views of two logs, in either order. The result may have duplicates,
// and must not be modified. The boolean is false if the views belong to different states or are too far apart.
func (l ChangeLog) Between(other ChangeLog) ([]core.PathID, bool) {
	if l.total < other.total {
		l, other = other, l
	}

	distance := l.total - other.total
	if l.origin == nil || l.origin != other.origin || distance > len(l.ids) {
		return nil, false
	}
	return l.ids[len(l.ids)-distance:], true
}

// ChangedSince returns the apps and pods that an index must read again to match the view. The index matches the view of the given
// log, and has entries for the indexed IDs. If the logs do not reveal the changes, the result holds those IDs and SpecIDsInUse. It may
// have duplicates, and must not be modified.
func (v *View) ChangedSince(log ChangeLog, indexed iter.Seq[core.PathID]) []core.PathID {
	if changed, isKnown := v.changes.Between(log); isKnown {
		return changed
	}
	return slices.AppendSeq(v.SpecIDsInUse(), indexed)
}

// SpecIDsInUse returns the IDs of all apps and pods, including those that a deployment is deleting. The result may have duplicates.
func (v *View) SpecIDsInUse() (ids []core.PathID) {
	for spec := range v.SpecsBelow(core.Root) {
		ids = append(ids, spec.SpecID())
	}
	for d := range v.Deployments() {
		for _, change := range d.Specs {
			ids = append(ids, change.ID)
		}
	}
	return ids
}

func (s *State) logChange(id core.PathID) {
	l := &s.changes
	if len(l.ids) == 2*maxLoggedChanges {
		l.ids = slices.Clone(l.ids[maxLoggedChanges:])
	}

	l.ids = append(l.ids, id)
	l.total++
}

func (s *State) logChangesOf(d *core.Deployment) {
	for _, c := range d.Specs {
		s.logChange(c.ID)
	}
}
