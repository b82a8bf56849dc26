package offers

import (
	"math/rand/v2"
	"slices"

	"stadion/core"
)

// These are the placement strategies, which are an extension to Marathon. A strategy chooses among the offers that
// satisfy all constraints.
const (
	PlaceDefault = ""        // an agent below its share of the spec, and among those the one with the fewest instances
	PlaceFirst   = "first"   // the first offer that is examined, as Marathon does
	PlaceSpread  = "spread"  // the agent with the fewest instances of the spec; in a tie, the emptiest agent
	PlaceBinpack = "binpack" // the fullest agent
	PlaceRandom  = "random"  // a random agent
)

// LabelPlacement is the label that selects a spec's placement strategy. An unknown value selects the server's default.
const LabelPlacement = "STADION_PLACEMENT"

// Strategies lists the valid values of LabelPlacement and of --placement_strategy.
var Strategies = []string{PlaceFirst, PlaceSpread, PlaceBinpack, PlaceRandom}

// scoreFuncs maps each strategy to its scoring function. Higher scores are better. The strategies for which IsScored
// is false have no entry.
var scoreFuncs = map[string]func(rnd *rand.Rand, offer *Offer, left []Resource, need *Need) float64{
	PlaceSpread: func(_ *rand.Rand, o *Offer, left []Resource, need *Need) float64 {
		return instancesThatFit(left, need) - colocationPenalty*float64(instancesOnAgent(o.Agent, need))
	},
	PlaceBinpack: func(_ *rand.Rand, _ *Offer, left []Resource, need *Need) float64 {
		return -instancesThatFit(left, need)
	},
	PlaceRandom: func(rnd *rand.Rand, _ *Offer, _ []Resource, _ *Need) float64 { return -rnd.ExpFloat64() },
}

// These internal strategies replace PlaceFirst and PlaceDefault if a spec has a GROUP_BY constraint without a number.
// They make the queue compare all held offers, so that it can prefer an agent whose GROUP_BY value no instance uses yet.
const (
	placeFirstUnused   = "first-unused"   // all offers have the same score
	PlaceDefaultUnused = "default-unused" // the launch queue computes the scores
)

// IsScored reports whether a strategy needs a score for every held offer. The other strategies use the offers in their
// order of arrival, which is much cheaper.
func IsScored(strategy string) bool { return strategy != PlaceDefault && strategy != PlaceFirst }

// Strategy returns the placement strategy of a spec. It is always a scored strategy for a spec that has a GROUP_BY
// constraint without a number, and never PlaceDefault for a job run.
func Strategy(cfg *Config, spec core.RunSpec) string {
	if prefersAgentsWithRuns(cfg, spec) {
		return PlaceWithRuns
	}

	s := configuredStrategy(cfg, spec)
	if s == PlaceDefault && spec.SpecID().IsRun() {
		s = PlaceFirst
	}

	prefersUnused := func(l core.Constraint) bool {
		c := constraint{value: l.Value, op: operatorNamed(l.Operator)}
		prepareNumber(&c, nil)
		return c.prefersUnused()
	}
	hasPreference := core.HasMembers(spec) || slices.ContainsFunc(spec.PlacementConstraints(), prefersUnused)
	switch {
	case IsScored(s) || !hasPreference:
		return s
	case s == PlaceFirst:
		return placeFirstUnused
	}
	return PlaceDefaultUnused
}

// configuredStrategy returns the strategy that the spec's label names, or else the server's default.
func configuredStrategy(cfg *Config, spec core.RunSpec) string {
	if s := spec.SpecLabels()[LabelPlacement]; slices.Contains(Strategies, s) {
		return s
	}
	if slices.Contains(Strategies, cfg.Placement) {
		return cfg.Placement
	}
	return PlaceDefault
}

// AccumulatesScores reports whether a strategy's new score for an offer must be added to the previous score.
func AccumulatesScores(strategy string) bool { return strategy == PlaceRandom }

// colocationPenalty is subtracted from a score for each instance that the spec already has on the agent. The penalty
// outweighs any free capacity, so an agent with an instance of the spec ranks below all agents without one.
const colocationPenalty = 1e9

// maxCapacityScore limits the capacity part of a score, to keep it below colocationPenalty.
const maxCapacityScore = 1e6

// Score rates an offer for a Need under a placement strategy. Among the offers that fit, the caller should use the one
// with the highest score.
//
// PlaceSpread and PlaceBinpack measure an agent's capacity as the number of instances that would fit into its remaining
// resources. PlaceSpread also counts the agent's instances, using need.Counts if it is set and need.Placed otherwise.
//
// PlaceRandom draws a random waiting time for the offer and negates it, so the offer with the shortest wait has the
// highest score. After each launch, the caller must add a new score to the offer's previous score (see
// AccumulatesScores). All offers are then used equally often on average.
func Score(strategy string, rnd *rand.Rand, offer *Offer, remaining []Resource, need *Need) float64 {
	if score := scoreFuncs[strategy]; score != nil {
		return score(rnd, offer, remaining, need)
	}
	return 0
}

// instancesThatFit returns how many instances would fit into the remaining resources. The scarcest scalar resource
// determines the result.
func instancesThatFit(remaining []Resource, need *Need) float64 {
	c := need.Compiled
	if c == nil || c.spec != need.Spec {
		c = Compile(&Config{}, need.Spec)
	}

	var free scalars
	for i := range remaining {
		free.add(&remaining[i])
	}

	n := float64(maxCapacityScore)
	freeAndWanted := [...][2]int64{
		{free.cpus, c.total.cpus},
		{free.mem, c.total.mem},
		{free.disk, c.total.disk},
		{free.gpus, c.total.gpus},
	}
	for _, pair := range freeAndWanted {
		if pair[1] > 0 {
			n = min(n, float64(pair[0])/float64(pair[1]))
		}
	}
	return n
}

func instancesOnAgent(agent *core.AgentInfo, need *Need) int {
	if need.Counts != nil {
		return need.Counts.agents[agent.ID]
	}

	n := 0
	for i := range need.Placed {
		if a := need.Placed[i].Agent; a != nil && a.ID == agent.ID {
			n++
		}
	}
	return n
}
