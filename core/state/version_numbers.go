package state

import (
	"stadion/core"
	"stadion/core/ordered"
)

// numberVersions assigns a VersionInfo.Number to each loaded version that has none. Such versions were imported from
// Marathon. Each number is derived from the preceding version, so every leader computes
// the same numbers without rewriting the whole history. saveNumberAfter keeps the numbers stable when a preceding
// version is deleted.
func (s *State) numberVersions() {
	s.unsavedNumbers = map[string]bool{}

	var previous core.RunSpec
	for _, spec := range ordered.Values(&s.versions) {
		if info := spec.SpecVersionInfo(); info.Number == 0 {
			info.Number = 1
			if previous != nil && previous.SpecID() == spec.SpecID() {
				info.Number = previous.SpecVersionInfo().Number
				if info.LastConfigChangeAt > previous.SpecVersion() {
					info.Number++
				}
			}

			spec = spec.WithVersion(spec.SpecVersion(), info)
			key := versionKey(spec.SpecID(), spec.SpecVersion())
			ordered.Put(&s.versions, key, spec)
			s.unsavedNumbers[key] = true
		}
		previous = spec
	}
}

// saveNumberAfter is called when a version is deleted. If the number of the following version exists only in memory,
// saveNumberAfter stores the following version. The next leader could not derive that number without the deleted
// version.
func (s *State) saveNumberAfter(id core.PathID, deletedKey string) {
	delete(s.unsavedNumbers, deletedKey)
	ordered.Ascend(&s.versions, deletedKey, func(key string, next core.RunSpec) bool {
		if next.SpecID() == id && s.unsavedNumbers[key] {
			delete(s.unsavedNumbers, key)
			s.record(TableVersion, key, next)
		}
		return false
	})
}
