package main

// recovered lists bugs in restores, recoveries, the fence and the handling of unknown tasks.
var recovered = []mutation{
	{"let abandoned tasks live", "recovery", "leader/machine/unknown_tasks.go",
		"\t\tm.measure(UnknownTaskKilled, 0)\n\t\tm.call(c, offers.Kill{TaskID: u.TaskID, AgentID: u.AgentID})",
		"\t\tm.measure(UnknownTaskKilled, 0)", []string{machine, disasters}},
	{"ignore kill records", "recovery", "leader/machine/unknown_tasks.go",
		"return isAbandoned || hasTerminated", "return isAbandoned && false || hasTerminated", []string{machine, disasters}},
	{"replace a missing task before the list arrives", "recovery", "leader/machine/inheritance.go",
		"if !isMissing || !isFromEarlierTerm", "if true || !isMissing || !isFromEarlierTerm", []string{machine, disasters}},
	{"connect despite a higher generation", "recovery", "offers/fence/fence.go",
		"isOutranked := h.Generation > r.Generation", "isOutranked := false", []string{disasters}},
	{"kill a task without a stored cause", "recovery", "leader/machine/unknown_tasks.go",
		"return isAbandoned || hasTerminated ||", "return !isKnown || isAbandoned || hasTerminated ||", []string{disasters}},
	{"inherit no task", "recovery", "leader/machine/inheritance.go",
		"if !canInherit(i, version, launch) {", "if launch != nil {", []string{disasters}},
	{"destroy volumes in a restore", "recovery", "leader/machine/restore.go",
		"Kind: core.ChangeRestore,", "Kind: core.ChangeRestore, DestroyRequest: core.SpecDeleted,", []string{machine + " Destroys"}},
	{"keep newer apps in a restore", "recovery", "leader/machine/restore.go",
		"ch.Remove = append(ch.Remove, spec.SpecID())", "", []string{disasters}},
	{"let an empty store take an engine", "recovery", "offers/fence/fence.go",
		"isNewcomer := g.isNewEngine &&", "isNewcomer := false &&", []string{fence, disasters}},
	{"share the engine with a clone", "recovery", "offers/fence/fence.go",
		"r.Generation++", "", []string{fence, disasters}},
}
