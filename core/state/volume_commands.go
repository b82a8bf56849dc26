package state

// A one-off command can run on the reservation of a suspended instance, which remains the owner of the volumes. The engines offer
// no volume that a task has mounted. The rules in this file do not depend on that, and let the API say who is using a volume.

import (
	"stadion/core"
	"stadion/core/format"
	"stadion/core/ordered"
)

// volumeCommandKey returns the key under which View.volumeCommands lists the instance of a command.
func volumeCommandKey(command *core.Instance) string {
	return string(command.VolumesOf) + "\x00" + string(command.ID)
}

func (s *State) indexVolumeCommand(i *core.Instance) {
	if i.VolumesOf != "" {
		ordered.Put(&s.volumeCommands, volumeCommandKey(i), i.ID)
	}
}

func (s *State) unindexVolumeCommand(i *core.Instance) {
	if i.VolumesOf != "" {
		ordered.Delete(&s.volumeCommands, volumeCommandKey(i))
	}
}

// CommandOnVolumes returns the instance of the one-off command that uses or awaits the volumes of an instance, or nil.
func (v *View) CommandOnVolumes(owner core.InstanceID) *core.Instance {
	if ordered.Len(&v.volumeCommands) == 0 {
		return nil
	}

	for id := range valuesWithPrefix(&v.volumeCommands, string(owner)+"\x00") {
		command, _ := v.Instance(id)
		return command
	}
	return nil
}

// IsSuspended reports whether an app or pod is scaled to 0 and all its tasks have terminated.
func (v *View) IsSuspended(id core.PathID) bool {
	if spec, exists := v.Spec(id); !exists || spec.InstanceCount() > 0 {
		return false
	}

	for i := range v.InstancesOf(id) {
		if i.Goal == core.GoalRunning || i.IsLaunched() {
			return false
		}
	}
	return true
}

// CheckVolumesAvailable returns an error unless the run with the given path may start on the volumes of an instance. The path is
// empty for a run that does not exist yet.
func (v *View) CheckVolumesAvailable(owner core.InstanceID, run core.PathID) error {
	// A reservation that no task has used can be released at any time, and a spare's data may be outdated.
	i, exists := v.Instance(owner)
	if !exists || !i.HoldsData() || i.IsExpunged() || i.IsOrphaned() || i.IsSpare() {
		return core.Errorf(core.Conflict, "Instance %s has no current volumes.", owner)
	}

	if !v.IsSuspended(i.Spec) {
		return NotSuspendedError(i.Spec)
	}
	if other := v.CommandOnVolumes(owner); other != nil && other.Spec != run {
		return VolumesBusyError(other)
	}
	return v.CheckVolumesCurrent(i)
}

// CheckVolumesCurrent returns a Conflict error if the volumes of an instance may be outdated. See DescribeOutdatedVolumes.
func (v *View) CheckVolumesCurrent(i *core.Instance) error {
	if cause := v.DescribeOutdatedVolumes(i); cause != "" {
		return core.Errorf(core.Conflict, "Instance %s of %s cannot be used yet: %s.", format.ShortID(i.ID), i.Spec, cause)
	}
	return nil
}

// NotSuspendedError returns the error for an operation on the volumes of an app or pod that may be using them.
func NotSuspendedError(id core.PathID) error {
	return core.Errorf(core.Conflict, "%s is not suspended. Scale it to 0 instances and wait until they have stopped.", id)
}

// VolumesBusyError returns the error for an operation on volumes that the instance of a one-off command uses.
func VolumesBusyError(command *core.Instance) error {
	return core.Errorf(core.Conflict, "A one-off command is using the volumes of instance %s of %s. Wait until it has finished.",
		format.ShortID(command.VolumesOf), command.VolumesOf.Spec())
}
