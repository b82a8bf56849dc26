package explain

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
)

const (
	maxMissingAgents = 100 // maximum number of agents in DaemonReport.Missing
	maxNamedAgents   = 3   // maximum number of agents that a diagnosis mentions by name
	// daemonOfferGraceMs is how long the waiting instances of a daemon count as starting after any of its instances has
	// changed. A daemon's instances are launched in waves, and each wave has to wait for new offers.
	daemonOfferGraceMs = 5000
)

// DaemonReport describes how many agents a daemon should run on, and which of these agents it is missing from.
type DaemonReport struct {
	Agents       int            `json:"agents"`       // known agents that the daemon may use
	MissingCount int            `json:"missingCount"` // agents without a launched instance
	Missing      []MissingAgent `json:"missing"`      // at most 100 of those agents, starting with the full ones
}

// MissingAgent is an agent on which the instance of a daemon is waiting.
type MissingAgent struct {
	AgentID string `json:"agentId"`
	Host    string `json:"host"`
	IsFull  bool   `json:"full"`
	Reason  string `json:"reason"` // a phrase that follows the agent's name, such as "lacks 64 MiB"
}

// inspectDaemon sets s.Daemon if the spec is a daemon. It also sets s.firstWaiting, the instance that the wait reasons
// describe. It prefers an instance whose task has failed, and skips instances whose agent is full.
func (s *situation) inspectDaemon() {
	if !core.IsDaemon(s.spec) {
		return
	}

	s.Daemon = &DaemonReport{Agents: s.Instances, Missing: []MissingAgent{}}
	s.firstWaiting = nil
	s.RoleRejection, _ = s.view.RoleRejection(s.Role)

	var full, others []MissingAgent
	for i := range s.view.WaitingOf(s.Spec) {
		if i.Agent == nil {
			continue
		}
		agent := DescribeMissingAgent(s.view, i)
		if agent.IsFull {
			full = append(full, agent)
			continue
		}
		others = append(others, agent)
		isFirstRelaunch := s.firstWaiting != nil && len(s.firstWaiting.Tasks) == 0 && len(i.Tasks) > 0
		if s.firstWaiting == nil || isFirstRelaunch {
			s.firstWaiting = i
		}
	}

	byHost := func(a, b MissingAgent) int { return strings.Compare(a.Host, b.Host) }
	slices.SortStableFunc(full, byHost)
	slices.SortStableFunc(others, byHost)
	all := slices.Concat(full, others)
	s.fullAgents = len(full)
	s.Daemon.MissingCount = len(all)
	s.Daemon.Missing = append(s.Daemon.Missing, all[:min(len(all), maxMissingAgents)]...)
}

// DescribeMissingAgent returns why the waiting instance of a daemon is not running on its agent. The instance must have
// an agent.
func DescribeMissingAgent(v *state.View, i *core.Instance) MissingAgent {
	agent := MissingAgent{AgentID: i.Agent.ID, Host: i.Agent.Host, Reason: "is waiting for the launch"}
	if misfit, isFull := v.DaemonMisfit(i.ID); isFull {
		agent.IsFull = true
		agent.Reason = "lacks " + describeMisfit(misfit)
	} else if len(i.Tasks) > 0 {
		agent.Reason = "is waiting for a relaunch after its task terminated"
	}
	return agent
}

// describeMisfit lists the missing resources, such as "0.5 CPUs and 64 MiB".
func describeMisfit(m state.DaemonMisfit) string {
	var parts []string
	add := func(isMissing bool, text string) {
		if isMissing {
			parts = append(parts, text)
		}
	}
	add(m.Lacks.CPUs > 0, format.Count(m.Lacks.CPUs, "CPU"))
	add(m.Lacks.Mem > 0, format.Size(m.Lacks.Mem))
	add(m.Lacks.Disk > 0, format.Size(m.Lacks.Disk)+" of disk")
	add(m.Lacks.GPUs > 0, format.Count(m.Lacks.GPUs, "GPU"))
	add(m.LacksPorts, "the required ports")
	return strings.Join(parts, " and ")
}

// isDaemonWithoutAgents reports whether a spec is a daemon that is not suspended and that no known agent is allowed to
// run.
func isDaemonWithoutAgents(spec core.RunSpec, desired int) bool {
	return desired == 0 && spec.InstanceCount() > 0
}

// lastDaemonActivity returns the time until which the waiting instances of a daemon count as starting.
func lastDaemonActivity(v *state.View, id core.PathID, now core.Timestamp) (last core.Timestamp) {
	if c := v.Counts(id); c.Staged+c.Terminating > 0 {
		return now
	}
	for i := range v.InstancesOf(id) {
		last = max(last, i.Since+daemonOfferGraceMs)
	}
	return last
}

func (s *situation) describeCoverage() string {
	return fmt.Sprintf("Running on %d of %s.", min(s.Running, s.Instances), format.Count(s.Instances, "agent"))
}

// describeFullAgents returns one sentence per full agent, such as "Agent a5 lacks 64 MiB." It names at most
// maxNamedAgents agents and gives only the number of the others.
func (s *situation) describeFullAgents() string {
	var sentences []string
	for _, agent := range s.Daemon.Missing[:min(s.fullAgents, maxNamedAgents)] {
		sentences = append(sentences, fmt.Sprintf("Agent %s %s.", agent.Host, agent.Reason))
	}
	if more := s.fullAgents - maxNamedAgents; more > 0 {
		sentences = append(sentences, fmt.Sprintf("%s %s full.", format.Count(more, "more agent"), format.IsAre(more)))
	}
	return strings.Join(sentences, " ")
}

// daemonLacksRoom reports the agents that are too full for a daemon.
func (s *situation) daemonLacksRoom() string {
	if s.fullAgents == 0 {
		return ""
	}
	return s.describeCoverage() + " " + s.describeFullAgents()
}

// daemonAwaitsOffers reports a daemon that has no eligible agents, or whose instances are waiting for offers from their
// agents.
func (s *situation) daemonAwaitsOffers() string {
	if s.Daemon == nil || !s.isDefined() {
		return ""
	}

	lacksEligibleAgents := s.inCurrentStep && s.fullAgents == 0 && s.next.Missing > 0
	switch {
	case s.firstWaiting != nil:
		return fmt.Sprintf("it is waiting to be placed on %s, including %s",
			format.Count(s.Daemon.MissingCount-s.fullAgents, "agent"), s.firstWaiting.Agent.Host)
	case isDaemonWithoutAgents(s.spec, s.Instances) && s.defect != "":
		return "its definition cannot be launched: " + s.defect
	case isDaemonWithoutAgents(s.spec, s.Instances):
		return "no agent that its constraints and role allow is available; it will start when such an agent joins"
	case lacksEligibleAgents && s.isAnyOutdated():
		return "no agent that the new version allows is available, so the old instances keep running; " +
			"check its constraints, or roll back with DELETE /v2/deployments/" + s.deployment.ID
	}
	return ""
}

// isAnyOutdated reports whether an instance of the spec has an earlier configuration.
func (s *situation) isAnyOutdated() bool {
	for i := range s.view.InstancesOf(s.Spec) {
		if s.isOutdated(i) {
			return true
		}
	}
	return false
}

// diagnoseFullAgents returns the diagnosis for a daemon that does not fit on some of its agents.
func (s *situation) diagnoseFullAgents() core.Diagnosis {
	host := s.Daemon.Missing[0].Host
	d := core.Diagnosis{
		Sentence: s.describeFullAgents(),
		Outlook:  "The daemon will start there as soon as there is room. No task is killed to make room.",
		Advice:   []core.Advice{{Label: "Show " + host, Verb: core.AdviceShowAgent, Target: host}},
	}

	if s.inCurrentStep && s.isAnyOutdated() {
		d.Outlook = "The upgrade will continue when there is room for the new version."
		d.Advice = append(d.Advice, s.rollbackAdvice()...)
	}
	return d
}

// describeLostAgents returns a clause that names the agents whose loss has halted an upgrade.
func (s *situation) describeLostAgents() string {
	var hosts []string
	for _, i := range s.next.Lost {
		hosts = append(hosts, i.Agent.Host)
	}
	slices.Sort(hosts)
	return fmt.Sprintf("the upgrade has halted because it lost the new version on %s (%s)", format.Count(len(hosts), "agent"),
		format.List(hosts, maxNamedAgents))
}

// upgradeLostAgents reports an upgrade whose allowance is used up by lost instances.
func (s *situation) upgradeLostAgents() string {
	if len(s.next.Lost) == 0 {
		return ""
	}
	return fmt.Sprintf("%s; deploy a fix, or roll back with DELETE /v2/deployments/%s; if the new version is not the cause, "+
		"continue without the agent using %s", s.describeLostAgents(), s.deployment.ID, state.WipeRequest(s.next.Lost[0]))
}

// diagnoseLostAgents returns the diagnosis for an upgrade whose allowance is used up by lost instances.
func (s *situation) diagnoseLostAgents() core.Diagnosis {
	i := s.next.Lost[0]
	return core.Diagnosis{
		Sentence: format.Sentence(s.describeLostAgents()),
		Outlook:  "The other agents keep the old version until the lost instances are available again or are wiped.",
		Advice: append(s.rollbackAdvice(),
			core.Advice{Label: "Show " + i.Agent.Host, Verb: core.AdviceShowAgent, Target: i.Agent.Host},
			core.Advice{Label: "Continue without " + i.Agent.Host, Verb: core.AdviceWipe, Target: string(i.ID)}),
	}
}

// hasFullAgent reports whether an instance belongs to a daemon and does not fit on its agent.
func hasFullAgent(v *state.View, i *core.Instance) bool {
	_, isFull := v.DaemonMisfit(i.ID)
	return isFull
}
