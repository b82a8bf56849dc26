package routing

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// The labels that zdd.py sets for a blue/green deployment.
const (
	deploymentPrefix     = "HAPROXY_DEPLOYMENT_"
	labelDeploymentGroup = deploymentPrefix + "GROUP"
	labelStartedAt       = deploymentPrefix + "STARTED_AT"
	labelNewInstances    = deploymentPrefix + "NEW_INSTANCES"
	labelTargetInstances = deploymentPrefix + "TARGET_INSTANCES"
)

// deploymentGroup returns the name of an app's deployment group without a leading slash, or "" if it has none.
func deploymentGroup(state *AppState) string {
	return strings.TrimPrefix(strings.TrimSpace(state.Labels[labelDeploymentGroup]), "/")
}

// MarathonLBName returns the name that marathon-lb gives to the backends of an app in its statistics, without the service port.
func MarathonLBName(spec core.RunSpec) string {
	group := deploymentGroup(&AppState{Labels: spec.SpecLabels()})
	return backendName(cmp.Or(group, string(spec.SpecID())))
}

// sortOldestFirst sorts the members of a deployment group from oldest to newest. The input must be sorted by ID, so
// that members of the same age stay in that order.
func sortOldestFirst(members []*entry) {
	slices.SortStableFunc(members, func(a, b *entry) int { return cmp.Compare(startTime(a.state), startTime(b.state)) })
	if _, isSet := members[len(members)-1].state.Labels[labelNewInstances]; isSet {
		slices.SortStableFunc(members, func(a, b *entry) int { return cmp.Compare(a.state.ScaledAt, b.state.ScaledAt) })
	}
}

// startTime returns the time at which an app's blue/green deployment started, or 0 if the time is unknown.
func startTime(state *AppState) core.Timestamp {
	start, _ := core.ParseTimestamp(strings.Replace(state.Labels[labelStartedAt], " ", "T", 1))
	return start
}

// hasKnownOrder reports whether sortOldestFirst has ordered two members by valid times that differ. A member without a start
// time counts as older than a member that has one.
func hasKnownOrder(a, b *AppState) bool {
	if a.Labels[labelNewInstances] != "" || b.Labels[labelNewInstances] != "" {
		return a.ScaledAt != b.ScaledAt || startTime(a) != startTime(b)
	}
	isInvalid := func(state *AppState) bool { return state.Labels[labelStartedAt] != "" && startTime(state) == 0 }
	return startTime(a) != startTime(b) && !isInvalid(a) && !isInvalid(b)
}

// selectDrainedTasks returns the IDs of the old app's tasks that should be drained during a blue/green deployment. A
// task is drained when the new app has a healthy task to replace it. The members must be sorted from oldest to newest.
func selectDrainedTasks(members []*entry) map[string]bool {
	if len(members) < 2 {
		return nil
	}

	oldest, newest := members[0], members[len(members)-1]
	target, err := strconv.Atoi(newest.state.Labels[labelTargetInstances])
	if err != nil || target < 0 {
		target = 1
	}

	healthy := newest.countHealthyTasks()
	count := max(0, min(len(oldest.app.Tasks), healthy, healthy+oldest.state.Instances-target))
	drained := make(map[string]bool, count)
	for _, task := range oldest.app.Tasks[:count] {
		drained[task.ID] = true
	}
	return drained
}
