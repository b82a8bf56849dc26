package state

import (
	"stadion/core"
	"stadion/core/ordered"
)

// markUnnumberedApps sets VersionInfo.IsUnnumbered in the loaded versions of the apps that mention core.MemberVariable, but whose
// volumes have no numbers. As members, they would restart on empty volumes. Later versions inherit the mark and store it.
func (s *State) markUnnumberedApps() {
	isUnnumbered := map[core.PathID]bool{}
	for _, spec := range ordered.Values(&s.versions) {
		if !core.HasMembers(spec) {
			continue
		}

		id := spec.SpecID()
		if _, isKnown := isUnnumbered[id]; !isKnown {
			isUnnumbered[id] = s.hasOnlyUnnumberedVolumes(id)
		}

		if isUnnumbered[id] {
			info := spec.SpecVersionInfo()
			info.IsUnnumbered = true
			ordered.Put(&s.versions, versionKey(id, spec.SpecVersion()), spec.WithVersion(spec.SpecVersion(), info))
		}
	}
}

// hasOnlyUnnumberedVolumes reports whether an app has volumes, and no instance with a member's number.
func (s *State) hasOnlyUnnumberedVolumes(id core.PathID) (hasVolumes bool) {
	_, exists := ordered.Get(&s.specs, id)
	for i := range s.InstancesOf(id) {
		if i.ID.Member() != 0 {
			return false
		}

		// The orphans beside an existing app may be those of an earlier app. A deleted app returns to its orphans in a rollback.
		isLeftOver := i.IsOrphaned() || i.Goal == core.GoalDecommissioned
		if i.Reservation != nil && (!exists || !isLeftOver) {
			hasVolumes = true
		}
	}
	return hasVolumes
}
