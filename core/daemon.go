package core

// LabelDaemon is the label that turns an app into a daemon. Its values are "true" and "false".
const LabelDaemon = "STADION_DAEMON"

// IsDaemon reports whether a spec is a daemon. A daemon runs one instance on every agent that its constraints and role
// allow. IsDaemon returns false for a nil spec. It also returns false if a stored definition has the daemon label but
// uses features that daemons do not support (see DaemonConflicts).
func IsDaemon(spec RunSpec) bool {
	return spec != nil && spec.SpecLabels()[LabelDaemon] == "true" && len(DaemonConflicts(spec)) == 0
}

// DaemonConflicts returns a violation for each field of a definition that daemons do not support. It returns nil if the
// definition does not set LabelDaemon to "true".
func DaemonConflicts(spec RunSpec) (v Violations) {
	if spec.SpecLabels()[LabelDaemon] != "true" {
		return nil
	}
	app, isApp := spec.(*App)
	if !isApp || app.ID.IsRun() {
		v.Add("/labels/"+LabelDaemon, "is supported only for apps; remove the label")
		return v
	}

	const remedy = ", or remove the label " + LabelDaemon
	if app.Instances > 1 {
		v.Add("/instances", "a daemon runs one instance on every agent; use 1 (on) or 0 (off)"+remedy)
	}
	if _, isAutoscaled := app.Labels[LabelAutoscale]; isAutoscaled {
		v.Add("/labels/"+LabelAutoscale, "a daemon cannot be autoscaled; remove this label"+remedy)
	}
	if app.Labels["MARATHON_SINGLE_INSTANCE_APP"] == "true" {
		v.Add("/labels/MARATHON_SINGLE_INSTANCE_APP", "a daemon runs more than one instance; remove this label"+remedy)
	}
	if app.IsResident() || hasExternalVolume(app) {
		v.Add("/container/volumes", "a daemon cannot have persistent or external volumes; use a host path"+remedy)
	}

	for _, c := range app.Constraints {
		if !isDaemonConstraint(c) {
			v.Add("/constraints", "a daemon does not support "+c.Field+":"+c.Operator+
				", which depends on other instances; select agents with LIKE, UNLIKE or IS"+remedy)
		}
	}
	return v
}

// isDaemonConstraint reports whether a daemon may use a constraint. This is the case if the constraint allows or
// excludes an agent regardless of where the other instances run. The constraint hostname:UNIQUE is accepted as well,
// because definitions from Marathon use it to imitate a daemon.
func isDaemonConstraint(c Constraint) bool {
	switch c.Operator {
	case "UNIQUE":
		return c.Field == "hostname" || c.Field == "@hostname"
	case "CLUSTER":
		return c.Value != ""
	}
	return c.Operator != "GROUP_BY" && c.Operator != "MAX_PER"
}

// IsEnabledDaemon reports whether a spec is a daemon that is not suspended. The spec may be nil.
func IsEnabledDaemon(spec RunSpec) bool { return IsDaemon(spec) && spec.InstanceCount() > 0 }
