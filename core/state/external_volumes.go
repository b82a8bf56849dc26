package state

import (
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// externalVolumeKey returns the key under which View.externalVolumes lists a version that writes to an unshared volume.
func externalVolumeKey(volume string, spec core.RunSpec) string {
	return volume + "\x00" + versionKey(spec.SpecID(), spec.SpecVersion())
}

func (s *State) indexExternalVolumes(spec core.RunSpec) {
	for _, volume := range core.SingleWriterVolumes(spec) {
		ordered.Put(&s.externalVolumes, externalVolumeKey(volume, spec), spec.SpecID())
	}
}

func (s *State) unindexExternalVolumes(spec core.RunSpec) {
	for _, volume := range core.SingleWriterVolumes(spec) {
		ordered.Delete(&s.externalVolumes, externalVolumeKey(volume, spec))
	}
}

// ExternalVolumeWriter returns an instance that may be writing to an unshared external volume of a definition, or nil. No instance
// of that definition may be launched beside it.
//
// An unreachable instance counts until an unreachableStrategy that the user has set gives it up. See core.ReplacesUnreachable.
func (v *View) ExternalVolumeWriter(spec core.RunSpec) *core.Instance {
	for _, volume := range core.SingleWriterVolumes(spec) {
		writesToVolume := func(s core.RunSpec, exists bool) bool {
			return exists && slices.Contains(core.SingleWriterVolumes(s), volume)
		}

		for _, id := range slices.Compact(slices.Collect(valuesWithPrefix(&v.externalVolumes, volume+"\x00"))) {
			// An imported tree can give one volume to two apps. The other app keeps running, so waiting for it would never end.
			if id != spec.SpecID() && writesToVolume(v.Spec(id)) {
				continue
			}

			for i := range v.InstancesOf(id) {
				if i.IsLaunched() && i.Condition != core.UnreachableInactive && writesToVolume(v.SpecOf(i)) {
					return i
				}
			}
		}
	}
	return nil
}
