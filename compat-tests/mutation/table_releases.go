package main

// scenario selects one scenario of the explorer.
func scenario(name string) []string { return []string{explorer + " TestExplore/^" + name + "$"} }

// released lists bugs in the choice of versions and counts. Earlier builds had most of them.
var released = []mutation{
	{"strand the callers on an outdated agent", "releases", "leader/machine/agent_kills.go",
		"isNeeded && lagging.outdated.IsBefore(kill.position)", "isNeeded && false", []string{simulation + " TestWorlds/^callers$"}},
	{"resume a stopped upgrade when scaling", "releases", "deployments/steps.go",
		"p.resumesUpgrade(s) && CountOutdated", "CountOutdated", scenario("plain")},
	{"let a fix wait behind a sick task", "releases", "deployments/restart.go",
		"kill := r.killBudget(v)", "if !r.isStuck() { r.oldUnhealthy = 0 }; kill := r.killBudget(v)", scenario("full")},
	{"drop an exited instance before a sick one", "releases", "deployments/killorder.go",
		"c.rank = rankExited", "c.rank = rankWaiting", scenario("plain")},
	{"free a deleted app's room too late", "releases", "leader/machine/deploy.go",
		"if endsRemovals && !m.releaseRemovedVolumes(d)", "if _ = endsRemovals; d.CurrentStep == len(d.Steps) && !m.releaseRemovedVolumes(d)",
		scenario("resident")},
	{"destroy volumes in a cancellation", "releases", "deployments/revert.go",
		"Kind: core.ChangeRevert,", "Kind: core.ChangeRevert, DestroyRequest: core.SpecDeleted,", scenario("new-resident")},
	{"relaunch an old task that a user killed", "releases", "deployments/restart.go",
		"i.KillReason == core.KilledByUser", "false", []string{explorer + " TestLongerSequences"}},
	{"roll back to the preceding candidate", "releases", "deployments/release.go",
		"Baseline: p.baselineOf(old), Policy:",
		"Baseline: core.Baseline{Fallback: old.SpecVersion(), Count: p.baselineOf(old).Count}, Policy:", scenario("stop-first")},
	{"release the dependent of a canceled canary", "releases", "deployments/release.go",
		"WaitingFor(p.current, abandoned)", "WaitingFor(p.current, abandoned[:0])", scenario("canary-pair")},
	{"undo scaling in a rollback", "releases", "deployments/release.go",
		"stable.WithInstances(r.Count)", "stable", scenario("autoscaled")},
	{"keep the count of a failed candidate", "releases", "deployments/release.go",
		"if s.InstanceCount() == 0 { r.Count = 0 }", "r.Count = s.InstanceCount()", scenario("protected-canary")},
	{"remove a failed deployment from the list", "releases", "leader/machine/cancel.go",
		"m.state.PutFailedDeployment(failed)", "", scenario("pod")},
	{"blame a release for its agent", "releases", "leader/machine/release.go",
		"&& !m.machine.isOnlyAgent(i.Agent)", "&& m.machine.isOnlyAgent(i.Agent)", []string{explorer + " Agent"}},
	{"protect a minimum that the app never had", "releases", "deployments/room.go",
		"return v.PriorCount", "return r.minHealthy", []string{explorer + " Growing"}},
	{"fail a release that will find room", "releases", "leader/observed/judge.go",
		"if !isLeaving(s.cluster, i) {", "if true {", []string{machine + " CannotFit"}},
	{"release a version that completes no request", "releases", "leader/observed/healthy_time.go",
		"v.Release.Policy.Failures == 0", "true", scenario("hanging-traffic")},
	{"count a withdrawn canary as capacity", "releases", "deployments/restart.go",
		"min(victim.rank, rankWithdrawn)", "min(victim.rank, rankHealthy)", []string{plans}},
}
