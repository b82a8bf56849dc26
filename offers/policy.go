package offers

import (
	"slices"

	"stadion/core"
)

// Taint restricts an agent to the specs that tolerate it.
type Taint struct{ Key, Value, Effect string }

// String formats the taint as kubectl does, such as "gpu=true:NoSchedule".
func (t Taint) String() string {
	if t.Value == "" {
		return t.Key + ":" + t.Effect
	}
	return t.Key + "=" + t.Value + ":" + t.Effect
}

// Toleration allows a spec to run on agents with matching taints.
type Toleration struct {
	Key, Value string
	Effect     string // empty matches every effect
	IsWildcard bool   // matches every value
}

// Tolerates reports whether the toleration matches a taint.
func (t Toleration) Tolerates(taint Taint) bool {
	if t.Key != taint.Key {
		return false
	}

	matchesValue := t.IsWildcard || t.Value == taint.Value
	matchesEffect := t.Effect == "" || t.Effect == taint.Effect
	return matchesValue && matchesEffect
}

// Policy holds the settings that an operator or an engine adds to a spec on that engine. These settings affect the agents
// on which the spec fits. A Policy is immutable.
type Policy struct {
	Engine      core.Engine
	Tolerations []Toleration
	Overhead    core.Resources // resources that the engine adds to each instance, such as those of sidecars
	Minimum     core.Resources // minimum resources that an instance occupies, such as those of init containers

	CanPreempt bool // the spec may use the resources of workloads whose priority is below Priority
	Priority   int32
	Excluded   map[string]bool // IDs of the agents on which the engine would not place the spec
	Exclusion  string          // the engine's reason for the latest exclusion
}

// Preemptible holds the resources of a workload that the engine evicts in favor of a higher priority.
type Preemptible struct {
	Priority  int32
	Resources core.Resources
}

// Excludes reports whether the engine would not place the spec on an agent. A nil policy excludes no agent.
func (p *Policy) Excludes(agent *core.AgentInfo) bool {
	return p != nil && p.Engine == agent.Engine && p.Excluded[agent.ID]
}

// Untolerated returns the taints that the policy does not tolerate. A nil policy tolerates no taints.
func (p *Policy) Untolerated(taints []Taint) []Taint {
	if p == nil {
		return taints
	}

	var out []Taint
	for _, taint := range taints {
		if !slices.ContainsFunc(p.Tolerations, func(t Toleration) bool { return t.Tolerates(taint) }) {
			out = append(out, taint)
		}
	}
	return out
}

// UntoleratedTaints returns the taints of an offer that the spec with the given ID does not tolerate.
func (c *Config) UntoleratedTaints(id core.PathID, o *Offer) []Taint {
	if c.PolicyOf == nil {
		return o.Taints
	}
	return c.PolicyOf(id).Untolerated(o.Taints)
}

// overhead returns the resources that the spec's policy requires in addition to those of the tasks. It returns zero for
// an instance with a reservation. The overhead is not part of the reservation, and the engine has already left room for
// the overhead when it offered the reservation.
func (t *attempt) overhead() scalars {
	p := t.c.policy
	if p == nil || p.Engine != t.offer.Agent.Engine || t.inst.Reservation != nil {
		return scalars{}
	}

	added, least, own := scalarsOf(p.Overhead), scalarsOf(p.Minimum), t.required
	return scalars{
		cpus: max(added.cpus, least.cpus-own.cpus),
		mem:  max(added.mem, least.mem-own.mem),
		disk: max(added.disk, least.disk-own.disk),
		gpus: max(added.gpus, least.gpus-own.gpus),
	}
}

// requiredWithOverhead returns the resources that the offer must contain. These are the resources that the instance will
// occupy, and those of the workloads that it may not preempt.
func (t *attempt) requiredWithOverhead() scalars {
	required := t.required
	p := t.c.policy
	for _, other := range t.offer.Preemptible {
		mayPreempt := p != nil && p.CanPreempt && p.Priority > other.Priority
		if t.inst.Reservation == nil && !mayPreempt {
			required = required.plus(scalarsOf(other.Resources))
		}
	}

	if p == nil {
		return required
	}
	return required.plus(t.overhead())
}

// consumeOverhead adds the overhead to m.Consumed. The resources of the tasks do not include the overhead.
func (t *attempt) consumeOverhead(m *Match, f *resourceFilter) {
	overhead := t.overhead()
	if overhead == (scalars{}) {
		return
	}

	rest := attempt{remaining: Subtract(t.remaining, m.Consumed), required: overhead}
	taken := rest.takeScalars(f)
	m.Consumed = slices.Concat(m.Consumed, taken.concat(nil, nil))
}
