package explain

// This file finds the instances that should have terminated, but whose end the engine has not confirmed.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
)

const (
	// killTolerance is the time beyond the defined grace period after which a kill counts as ignored. It covers the default grace
	// periods of the engines, and the removal of a large container.
	killTolerance = 90 * time.Second
	// maxListedStops limits the instances or agents in one sentence.
	maxListedStops = 10

	ignoredKillRemedy = "Check the agent's connection and its container runtime, and look for processes that are blocked on a disk."
)

// killGracePeriod returns the longest time between SIGTERM and SIGKILL that a definition sets, or 0 if it sets none.
func killGracePeriod(spec core.RunSpec) time.Duration {
	var seconds float64
	switch s := spec.(type) {
	case *core.App:
		if s.TaskKillGracePeriodSeconds != nil {
			seconds = float64(*s.TaskKillGracePeriodSeconds)
		}
	case *core.Pod:
		for _, c := range s.Containers {
			if c.Lifecycle != nil && c.Lifecycle.KillGracePeriodSeconds != nil {
				seconds = max(seconds, float64(*c.Lifecycle.KillGracePeriodSeconds))
			}
		}
	}
	return time.Duration(seconds * float64(time.Second))
}

// ignoredKillAge returns the time since the kill of an instance was sent, and whether its agent should long have completed it.
func ignoredKillAge(v *state.View, i *core.Instance, now core.Timestamp) (age time.Duration, isIgnored bool) {
	since, isPending := v.KillPendingSince(i.ID)

	// Without a connection, the task may have terminated unnoticed.
	if !isPending || i.Agent == nil || isUnobserved(v, i) {
		return 0, false
	}

	spec, _ := v.SpecOf(i)
	age = now.Sub(since)
	return age, age-killTolerance >= killGracePeriod(spec)
}

// DescribeIgnoredKills returns sentences about the agents that do not complete kills, or "" if there are none. It counts only
// the instances of the specs for which canView returns true.
func DescribeIgnoredKills(v *state.View, now core.Timestamp, canView func(core.PathID) bool) string {
	hosts := map[string]bool{}
	count := 0
	var longest time.Duration
	for id := range v.PendingKills() {
		i, exists := v.Instance(id)
		if !exists || !canView(i.Spec) {
			continue
		}

		if age, isIgnored := ignoredKillAge(v, i, now); isIgnored {
			hosts[i.Agent.Host] = true
			count++
			longest = max(longest, age)
		}
	}
	if count == 0 {
		return ""
	}

	return fmt.Sprintf("Kills have had no effect for %s on %s (%s), so %s %s still running after the grace period. %s",
		format.Duration(longest), format.Count(len(hosts), "agent"), format.List(slices.Sorted(maps.Keys(hosts)), maxListedStops),
		format.Count(count, "instance"), format.IsAre(count), ignoredKillRemedy)
}

// describeIgnoredKill returns a sentence about an instance whose agent does not complete its kill, or "" for any other instance.
func (s *situation) describeIgnoredKill(i *core.Instance) string {
	age, isIgnored := ignoredKillAge(s.view, i, s.now)
	if !isIgnored {
		return ""
	}
	return fmt.Sprintf("Instance %s is still running, although agent %s was asked to kill it %s ago and its grace period has expired.",
		format.ShortID(i.ID), i.Agent.Host, format.Duration(age))
}

// noteIgnoredKill is like describeIgnoredKill, but returns "" if the diagnosis is about the kills.
func (s *situation) noteIgnoredKill(i *core.Instance) string {
	if s.Diagnosis != nil && s.Diagnosis.Reason == "kill" {
		return ""
	}
	return s.describeIgnoredKill(i)
}

// diagnoseKill returns the diagnosis for a spec that waits for instances to terminate.
func (s *situation) diagnoseKill() core.Diagnosis {
	for i := range s.view.InstancesOf(s.Spec) {
		if sentence := s.describeIgnoredKill(i); sentence != "" {
			return core.Diagnosis{
				Sentence: sentence,
				Outlook:  ignoredKillRemedy,
				Advice:   []core.Advice{{Label: "Show " + i.Agent.Host, Verb: core.AdviceShowAgent, Target: i.Agent.Host}},
			}
		}
	}

	i := s.terminating.first
	return core.Diagnosis{
		Sentence: fmt.Sprintf("Instance %s on %s was asked to stop but is still running.", format.ShortID(i.ID), i.Agent.Host),
		Outlook: "Stadion holds a kill until the gateways have removed the instance, its requests have finished " +
			"and the kill delay has passed. The agent will kill it when its grace period expires.",
		Advice: logAdvice(i), // Another kill would not shorten the grace period.
	}
}

// DescribeUnconfirmedStops returns sentences about the instances of an app or pod that Stadion no longer wants, but cannot kill
// because their agent is unreachable. It returns "" if there are none. The app or pod may have been deleted.
func DescribeUnconfirmedStops(v *state.View, id core.PathID, now core.Timestamp) string {
	hostOf := map[core.InstanceID]string{}
	lastLaunchOn := map[string]core.Timestamp{} // of the running instances, by agent ID
	for i := range v.InstancesOf(id) {
		if i.Condition == core.Running && i.Agent != nil && len(i.Tasks) > 0 {
			lastLaunchOn[i.Agent.ID] = max(lastLaunchOn[i.Agent.ID], i.Tasks[0].StagedAt)
		}

		isUnwanted := i.Goal != core.GoalRunning || i.KillReason != ""
		if isUnwanted && i.Condition.IsUnreachable() && !wasAgentShutDown(i) {
			hostOf[i.ID] = i.Agent.Host
		}
	}

	// An expunged instance leaves a record for as long as its agent may return. Most such agents are dead, so an old record matters
	// only to a user who expects that nothing runs.
	spec, exists := v.Spec(id)
	isStopped := !exists || spec.InstanceCount() == 0
	for task := range v.KillRecordsOf(id) {
		name, err := core.ParseTaskID(task.ID)
		if err != nil || task.IsAbsent || (!isStopped && now.Sub(task.Since) > killNoteWindow) {
			continue
		}

		// An agent that was unknown to the master has returned if a later launch runs on it.
		if at, ok := lastLaunchOn[task.AgentID]; ok && at >= task.Since {
			continue
		}

		ended, isListed := v.EndedTask(task.ID)
		if !isListed {
			hostOf[name.Instance] = cmp.Or(hostOf[name.Instance], task.AgentID)
		} else if !isAgentShutdown(ended.Message) {
			hostOf[name.Instance] = ended.Host
		}
	}
	if len(hostOf) == 0 {
		return ""
	}

	var names []string
	for _, instance := range slices.Sorted(maps.Keys(hostOf)) {
		names = append(names, format.ShortID(instance)+" on "+hostOf[instance])
	}
	return fmt.Sprintf("%s of %s may still be running on an unreachable agent: %s. Stadion kills such an instance when its agent returns.",
		format.Count(len(names), "instance"), id, format.List(names, maxListedStops))
}

// wasAgentShutDown reports whether the agent of an unreachable instance has unregistered, which terminates its tasks.
func wasAgentShutDown(i *core.Instance) bool {
	return len(i.Tasks) > 0 && i.Tasks[0].Status != nil && isAgentShutdown(i.Tasks[0].Status.Message)
}
