package core

// LabelBoundTo is the label that binds an app to another app, the target. Its value is the target's absolute ID. Each
// instance of the bound app is assigned one task of the target and receives that task's address. The instance is
// restarted when that task is lost.
const LabelBoundTo = "STADION_BOUND_TO"

// KilledWithTarget is the kill reason of a bound instance whose target task is lost. Such a kill does not count as a
// failure.
const KilledWithTarget = "TargetStopped"

// ParseTargetID parses the value of LabelBoundTo. It returns false unless the value is a valid app ID that is absolute
// and in canonical form.
func ParseTargetID(value string) (PathID, bool) {
	id, err := ParsePath(value, Root)
	if err != nil || id == Root || string(id) != value {
		return "", false
	}
	return id, true
}

// TargetOf returns the ID of the app to which a spec is bound. It returns false for pods and job runs, and for an app
// whose LabelBoundTo is missing, is invalid or names the app itself.
func TargetOf(spec RunSpec) (PathID, bool) {
	value, hasLabel := spec.SpecLabels()[LabelBoundTo]
	if !hasLabel {
		return "", false
	}

	isApp := !spec.IsPod() && !spec.SpecID().IsRun()
	if !isApp || PathID(value) == spec.SpecID() {
		return "", false
	}
	return ParseTargetID(value)
}
