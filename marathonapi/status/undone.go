package status

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// describeRecentlyUndone returns a sentence with the changes of a spec that a recent automatic rollback has undone, or "".
func (r *Reader) describeRecentlyUndone(spec core.RunSpec) string {
	d, wasRolledBack := explain.RecentRollback(r.View, spec, r.Now)
	if !wasRolledBack {
		return ""
	}

	rollback, isStored := r.View.SpecAt(spec.SpecID(), d.Failure.RestoredAt)
	if !isStored || rollback.SpecVersionInfo().RestoredFrom == 0 {
		return ""
	}

	undone := findUndoneChanges(r.View.SpecVersions(spec.SpecID()), rollback).String()
	if undone == "" {
		return ""
	}
	return "The rollback has undone " + undone + "."
}

// findUndoneChanges returns the changes that a rollback undoes. The versions are those of its app or pod, oldest first, and need not
// include the rollback.
//
// It follows each field that the rollback changes back to the version that last had the restored value. A change that an earlier
// rollback has undone is therefore not named again, and neither is a scaling whose count the rollback keeps.
func findUndoneChanges(versions []core.RunSpec, rollback core.RunSpec) (undone types.UndoneChanges) {
	end, _ := slices.BinarySearchFunc(versions, rollback.SpecVersion(), func(v core.RunSpec, at core.Timestamp) int {
		return cmp.Compare(v.SpecVersion(), at)
	})
	if end == 0 || !isPredecessor(versions[end-1], rollback) {
		return types.UndoneChanges{IsPartial: true}
	}

	restored := specdiff.Definition(rollback)
	later := specdiff.Definition(versions[end-1])
	remaining := specdiff.DiffFields(later, restored)
	for n := end - 1; len(remaining) > 0 && n > 0 && isPredecessor(versions[n-1], versions[n]); n-- {
		v, earlier := versions[n], specdiff.Definition(versions[n-1])
		if names := commonNames(specdiff.DiffFields(earlier, later), remaining); len(names) > 0 {
			info := v.SpecVersionInfo()
			undone.Changes = append(undone.Changes, types.UndoneChange{
				ChangeInfo: types.NewChangeInfo(v.SpecVersion(), info.By),
				Version:    format.VersionNumber(info.Number),
				Fields:     names[:min(len(names), types.MaxUndoneFields)],
			})

			stillDiffering := nameSet(specdiff.DiffFields(earlier, restored))
			remaining = slices.DeleteFunc(remaining, func(f types.Field) bool { return !stillDiffering[f.Name] })
		}
		later = earlier
	}

	slices.Reverse(undone.Changes)
	undone.IsPartial = len(remaining) > 0
	return undone
}

// isPredecessor reports whether no configuration between two versions has been dropped. An old version that is still in use outlasts
// later ones, and a comparison across that gap would blame the wrong author.
func isPredecessor(earlier, later core.RunSpec) bool {
	info := later.SpecVersionInfo()
	if info.LastConfigChangeAt == later.SpecVersion() {
		return earlier.SpecVersionInfo().Number >= info.Number-1
	}
	return earlier.SpecVersionInfo().LastConfigChangeAt == info.LastConfigChangeAt
}

// commonNames returns the names of the fields that are in both lists, in the order of the first.
func commonNames(fields, others []types.Field) (names []string) {
	isOther := nameSet(others)
	for _, f := range fields {
		if isOther[f.Name] {
			names = append(names, f.Name)
			delete(isOther, f.Name)
		}
	}
	return names
}

func nameSet(fields []types.Field) map[string]bool {
	names := make(map[string]bool, len(fields))
	for _, f := range fields {
		names[f.Name] = true
	}
	return names
}
