package offers

import (
	"stadion/core"
)

// Scope describes the agents on which the scheduler would place an instance, regardless of free resources. An engine that
// may move a launch to another agent uses it to keep the scheduler's rules. A Scope is not safe for concurrent use.
type Scope struct {
	// Peers holds the other instances that count toward the constraints. Add them with AddPeer.
	Peers []Peer
	// TargetInstances is the instance count on which the quotas of GROUP_BY are based.
	TargetInstances int
	// IsDrained reports whether an operator has drained the agent with the given ID.
	IsDrained func(agentID string) bool

	cfg      *Config
	compiled *Compiled
	counts   *Counts // of Peers; nil until it is needed
}

// Peer is a placed instance together with the time of its configuration (VersionInfo.LastConfigChangeAt).
type Peer struct {
	Placed
	Config core.Timestamp
}

// NewScope returns the scope of an instance without peers.
func NewScope(cfg *Config, spec core.RunSpec) *Scope {
	return &Scope{
		TargetInstances: spec.InstanceCount(),
		IsDrained:       func(string) bool { return false },
		cfg:             cfg,
		compiled:        Compile(cfg, spec),
	}
}

// Spec returns the definition of the instance.
func (s *Scope) Spec() core.RunSpec { return s.compiled.spec }

// NeedsPeers reports whether a constraint depends on where the other instances run.
func (s *Scope) NeedsPeers() bool { return s.compiled.dependsOnPlacement }

// AddPeer adds another instance of the spec, unless an upgrade will remove it.
func (s *Scope) AddPeer(p Peer) {
	if s.compiled.countsVersion(p.Version) {
		s.Peers = append(s.Peers, p)
		s.counts = nil
	}
}

func (s *Scope) countPeers() *Counts {
	if s.counts == nil {
		s.counts = emptyCounts(s.compiled, len(s.Peers))
		for _, p := range s.Peers {
			s.counts.Add(p.Placed)
		}
	}
	return s.counts
}

// AcceptsAgent reports whether an agent satisfies all constraints.
func (s *Scope) AcceptsAgent(agent *core.AgentInfo) bool {
	return !s.compiled.violatesConstraints(agent, s.countPeers(), s.TargetInstances)
}

// AcceptsValue reports whether a value of its field satisfies the constraint with index n.
func (s *Scope) AcceptsValue(n int, value string) bool {
	c := &s.compiled.constraints[n]
	if !c.op.needsTally {
		return c.op.match(c, value, nil, instanceCounts{})
	}

	counts := s.countPeers()
	return c.op.match(c, value, &counts.tallies[n], instanceCounts{counts.total, s.TargetInstances})
}

// Number returns the number in the GROUP_BY or MAX_PER constraint with index n, or 0 if it has none.
func (s *Scope) Number(n int) int { return s.compiled.constraints[n].number }

// AcceptsRole reports whether an instance with the given role may use resources that are reserved for another role. The
// role of unreserved resources is "*".
func (s *Scope) AcceptsRole(instanceRole, resourceRole string) bool {
	f := acceptedRolesFilter(s.cfg, s.compiled, instanceRole)
	return f.acceptsRole(resourceRole)
}

// AvoidsGPUs reports whether the instance must leave the agents with GPUs to the specs that need them.
func (s *Scope) AvoidsGPUs() bool {
	t := attempt{cfg: s.cfg, c: s.compiled}
	return s.compiled.total.gpus == 0 && t.restrictsGPUs()
}

// StaysInHomeRegion reports whether the instance must avoid the agents of other regions.
func (s *Scope) StaysInHomeRegion() bool { return !s.compiled.hasDomainConstraint }
