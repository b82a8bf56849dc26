package capacity

import (
	"math/rand/v2"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// maxEffort limits the CPU time of one estimate. The unit is microseconds on a slow machine, as estimated by the offer
// matcher. The limit suffices for tens of thousands of instances.
const maxEffort = 2_000_000

// estimate holds the agents that a backlog needs.
type estimate struct {
	missing       map[*pool]int   // number of new agents, regardless of maxSize
	isSizeUnknown map[*pool]bool  // whether the pool's agent size is unknown; missing is then 1
	claimed       map[string]bool // IDs of the unused agents that have room for the backlog
	unplaceable   int             // number of instances that fit on no new agent
	isPartial     bool            // the estimate stopped at its effort limit, so it may be too low
	// agentsNeeded holds the number of new agents that each waiting app, pod and job run needs in each pool. The key of
	// the inner map is "attribute:value".
	agentsNeeded map[core.PathID]map[string]int
}

// estimator places a backlog on simulated agents, using the scheduler's offer matcher.
type estimator struct {
	estimate
	cluster *cluster
	cfg     *offers.Config
	shapes  map[*pool][]*shape
	backlog []*demand // the demands that have instances left to place
	rnd     *rand.Rand

	effortLeft int
	turn       int           // index in backlog of the demand that is served next
	nextShape  map[*pool]int // index of the shape that is tried next
	newAgents  int           // number of simulated agents so far, used to give each a unique name
}

// estimateAgents computes the agents that the backlog needs. It fills the unused agents before it adds new agents. Each
// instance is placed only once, so an instance that fits in several pools counts toward only one pool.
func estimateAgents(cluster *cluster, cfg *offers.Config, shapes map[*pool][]*shape, backlog []*demand, effort int) estimate {
	e := &estimator{
		cluster:    cluster,
		cfg:        cfg,
		shapes:     shapes,
		backlog:    slices.Clone(backlog),
		rnd:        rand.New(rand.NewPCG(1, 1)),
		effortLeft: effort,
		nextShape:  map[*pool]int{},
		estimate: estimate{
			missing:       map[*pool]int{},
			isSizeUnknown: map[*pool]bool{},
			claimed:       map[string]bool{},
			agentsNeeded:  map[core.PathID]map[string]int{},
		},
	}
	if len(backlog) == 0 {
		return e.estimate
	}

	e.findSuitablePools()
	e.fillUnusedAgents()
	e.fillNewAgents()

	e.isPartial = e.effortLeft <= 0
	for _, d := range backlog {
		if !e.isPartial && !e.fitsOnlyGuesses(d) {
			e.unplaceable += len(d.instances) - d.placed
		}
		for _, i := range d.instances {
			e.agentsNeeded[i.Spec] = d.newAgents
		}
	}
	return e.estimate
}

// findSuitablePools finds, for each demand, the pools in which an instance fits on an empty agent. It removes the
// demands that fit in no pool. A pool whose agent size is unknown is suitable only if no other pool is suitable.
func (e *estimator) findSuitablePools() {
	for _, isGuess := range []bool{false, true} {
		for _, d := range e.backlog {
			if len(d.pools) > 0 {
				continue
			}
			d.need.Instance = d.instances[0]
			for _, p := range e.cluster.pools {
				hasRoom := func(s *shape) bool {
					return s.isGuess == isGuess && e.tryPlace(e.newOffer(s), &d.need, s.isGuess)
				}
				if slices.ContainsFunc(e.shapes[p], hasRoom) {
					d.pools = append(d.pools, p)
				}
			}
		}
	}
	e.backlog = slices.DeleteFunc(e.backlog, func(d *demand) bool { return len(d.pools) == 0 })
}

// fitsOnlyGuesses reports whether the size of the agents is unknown in all pools that suit a demand.
func (e *estimator) fitsOnlyGuesses(d *demand) bool {
	return len(d.pools) > 0 && e.shapes[d.pools[0]][0].isGuess
}

// fillUnusedAgents places the backlog on the existing unused agents. If such an agent has room for waiting instances,
// it has either just joined, or the instances are blocked by something other than capacity, such as a quota. In both
// cases, adding an agent would not help.
func (e *estimator) fillUnusedAgents() {
	windows := maintenanceWindows(e.cluster.view, e.backlog)
	for _, p := range e.cluster.pools {
		for _, a := range p.agents {
			if !a.isAvailable() || !a.isUnused() {
				continue
			}
			if !slices.ContainsFunc(e.backlog, func(d *demand) bool { return slices.Contains(d.pools, p) }) {
				break
			}

			offer := &offers.Offer{Agent: a.AgentInfo, Resources: a.Resources, Unavailability: windows[a.ID]}
			e.claimed[a.ID] = len(e.fill(offer, false)) > 0
		}
	}
}

// fillNewAgents places the rest of the backlog on new agents, in three passes. The first pass adds agents for the
// instances that fit in only one pool, because other instances can use the remaining room on those agents. The second
// pass fills the pools in the order of the rules, up to their maxSize. The third pass ignores maxSize and adds agents
// for the remaining instances.
func (e *estimator) fillNewAgents() {
	for _, pass := range []struct{ onlyWithoutChoice, ignoresMaxSize bool }{{true, false}, {false, false}, {false, true}} {
		for _, p := range e.cluster.pools {
			isWanted := func(d *demand) bool {
				return slices.Contains(d.pools, p) && (!pass.onlyWithoutChoice || len(d.pools) == 1)
			}
			for room := p.MaxSize - p.size(); pass.ignoresMaxSize || e.missing[p] < room; {
				if !e.addAgent(p, isWanted) {
					break
				}
			}
		}
	}
}

// addAgent adds a simulated agent to a pool and fills it. It returns false if none of the demands that isWanted selects
// fits on a new agent. It cycles through the pool's shapes, as an autoscaling group cycles through its zones.
func (e *estimator) addAgent(p *pool, isWanted func(*demand) bool) bool {
	shapes := e.shapes[p]
	for range shapes {
		s := shapes[e.nextShape[p]%len(shapes)]
		e.nextShape[p]++
		offer := e.newOffer(s)

		fits := func(d *demand) bool {
			trial := *offer
			d.need.Instance = d.instances[d.placed]
			return isWanted(d) && e.tryPlace(&trial, &d.need, s.isGuess)
		}
		if e.isSizeUnknown[p] || !slices.ContainsFunc(e.backlog, fits) {
			continue
		}

		e.missing[p]++
		e.isSizeUnknown[p] = s.isGuess
		served := e.fill(offer, s.isGuess)
		for d := range served {
			if d.newAgents == nil {
				d.newAgents = make(map[string]int)
			}
			d.newAgents[e.cluster.attribute+":"+p.Value]++
		}
		return len(served) > 0
	}
	return false
}

// newOffer returns the offer of a new agent.
func (e *estimator) newOffer(s *shape) *offers.Offer {
	e.newAgents++
	return &offers.Offer{Agent: s.newAgentInfo(e.newAgents), Resources: s.resources}
}

// fill places instances on an offer until nothing more fits. It serves the demands round-robin, as the launch queue
// does, and returns the demands that had at least one instance placed. If the agent's size is a guess, fill considers
// only the demands that fit in no pool with a known agent size.
func (e *estimator) fill(offer *offers.Offer, isGuess bool) map[*demand]bool {
	served := make(map[*demand]bool)
	candidates := slices.Concat(e.backlog[e.turn:], e.backlog[:e.turn])
	if isGuess {
		candidates = slices.DeleteFunc(candidates, func(d *demand) bool { return !e.fitsOnlyGuesses(d) })
	}

	var last *demand
	for len(candidates) > 0 {
		remaining := candidates[:0]
		for _, d := range candidates {
			inst := d.instances[d.placed]
			d.need.Instance = inst
			if !e.tryPlace(offer, &d.need, isGuess) {
				continue
			}

			d.placed++
			served[d] = true
			last = d
			if !inst.Spec.IsRun() { // The constraints of a job run do not count the instances of other runs.
				d.need.Counts.Add(offers.Placed{Instance: inst.ID, Version: inst.Version, Agent: offer.Agent})
			}
			if !d.isSatisfied() {
				remaining = append(remaining, d)
			}
		}
		candidates = remaining
	}

	if last != nil {
		e.passTurn(last)
	}
	return served
}

// passTurn removes the satisfied demands from the backlog and sets e.turn to the demand that follows last.
func (e *estimator) passTurn(last *demand) {
	e.turn = 0
	for _, d := range e.backlog[:slices.Index(e.backlog, last)+1] {
		if !d.isSatisfied() {
			e.turn++
		}
	}
	e.backlog = slices.DeleteFunc(e.backlog, (*demand).isSatisfied)
}

// tryPlace matches an instance against an offer. If the instance fits, tryPlace removes the instance's resources from
// the offer and returns true. If the agent's size is a guess, its GPUs are hidden from instances that request no GPUs.
func (e *estimator) tryPlace(offer *offers.Offer, need *offers.Need, isGuess bool) bool {
	if e.effortLeft <= 0 {
		return false
	}

	resources := offer.Resources
	if isGuess && core.RequestedResources(need.Spec).GPUs == 0 {
		resources = slices.DeleteFunc(slices.Clone(resources), func(r offers.Resource) bool { return r.Name == "gpus" })
	}

	match := offers.TryMatch(e.cfg, core.NewTimestamp(e.cluster.now), e.rnd, offer, resources, need)
	e.effortLeft -= 1 + need.Compiled.TakeCost()
	if len(match.Operations) == 0 {
		return false
	}
	offer.Resources = offers.Subtract(offer.Resources, match.Consumed)
	return true
}
