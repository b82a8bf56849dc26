package server

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"stadion/core"
	"stadion/leader/election"
)

// A leader that cannot work makes way for a standby that can. Every candidate probes the engines and the other candidates, and
// publishes the results in its report. A leader resigns only for a standby that has all of its abilities and one more. All
// servers are measured in the same way, whether they lead or not, so leadership cannot circle while the network stays the same.
//
// Among servers that are equal in these abilities, the same rule applies to their keys for secrets (secret_keys.go), and then to
// the agents whose tasks they reach (second_opinion.go).

const (
	reachInterval = 5 * time.Second // between two rounds of probes, and the timeout of a probe of an engine
	// reachPatience is how long a standby must be better. It exceeds the time in which all servers notice an engine's return.
	reachPatience = 3 * reachInterval
)

// reachability holds the results of one server's probes. A missing entry means that the result is unknown.
type reachability struct {
	Engines map[string]bool `json:"engines,omitempty"` // by name
	Servers map[string]bool `json:"servers,omitempty"` // by address
	Agents  map[string]bool `json:"-"`                 // by ID; known only to the leader
	Keys    map[string]bool `json:"-"`                 // whether the server has each needed key; known only to the leader
}

// handicap is the finding that another candidate has been the better leader for reachPatience.
type handicap struct {
	reason    string
	checkedAt time.Time // start of the latest round that has confirmed the finding
}

// watchReachability keeps h.reach and h.handicap current until ctx is canceled. It also runs on a standby, so that a server that
// cannot work resigns within a round of its election.
func (h *healthCheck) watchReachability(ctx context.Context) {
	tick := time.NewTicker(reachInterval)
	defer tick.Stop()
	lastFit := time.Now()
	for {
		start := time.Now()
		reason := h.compareCandidates(ctx)
		if reason == "" {
			lastFit = time.Now()
			h.handicap.Store(nil)
		} else if time.Since(lastFit) > reachPatience {
			h.handicap.Store(&handicap{reason: reason, checkedAt: start})
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// compareCandidates runs one round of probes. It returns why another candidate would be a better leader, or "".
func (h *healthCheck) compareCandidates(ctx context.Context) string {
	candidates, err := h.election.Candidacies(ctx)
	if err != nil || len(candidates) < 2 {
		h.reach.Store(nil)
		return ""
	}

	h.recordRedundancy(ctx)
	own := h.measureReachability(ctx, candidates)
	h.reach.Store(&own)

	all := map[string]reachability{}
	reports, _, _ := h.readReports(ctx)
	for address, report := range reports {
		if report != nil && report.Reach != nil && candidates[address] != "" {
			all[address] = *report.Reach
		}
	}
	all[h.identity] = own

	if used := h.usedKeys.Load(); used != nil {
		ids, _ := h.opts.Secrets.KeyIDs() // Without its file, the server has no key.
		keys := h.keysOf(ids, reports)
		for address, reach := range all {
			reach.Keys = keys.holdings(address, *used)
			all[address] = reach
		}
	}

	if opinion := h.opinion.Load(); opinion != nil {
		for address, agents := range opinion.agentReach() {
			if reach, isKnown := all[address]; isKnown {
				reach.Agents = agents
				all[address] = reach
			}
		}
	}
	return findHandicap(all, h.identity)
}

// recordRedundancy notes in etcd that the cluster has had several servers. After a failure, the next round tries again.
func (h *healthCheck) recordRedundancy(ctx context.Context) {
	if h.hasRecordedRedundancy {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	_, err := h.client.Put(ctx, h.redundancyKey(), "")
	h.hasRecordedRedundancy = err == nil
}

// redundancyKey returns the key that exists once the cluster has had several servers at the same time.
func (h *healthCheck) redundancyKey() string {
	return election.ReportsDir(h.opts.Store.Prefix) + "several"
}

func (h *healthCheck) measureReachability(ctx context.Context, candidates map[string]string) reachability {
	ctx, cancel := context.WithTimeout(ctx, reachInterval)
	defer cancel()

	result := reachability{Engines: map[string]bool{}, Servers: map[string]bool{}}
	var mu sync.Mutex
	record := func(results map[string]bool, name string, err error) {
		mu.Lock()
		defer mu.Unlock()
		results[name] = err == nil
	}

	var probes sync.WaitGroup
	h.hasMesosUpdate.Store(false)
	for _, engine := range h.opts.Engines {
		probes.Go(func() {
			err := engine.Probe(ctx)
			// A timeout while updates arrive indicates overload. That load would follow the leadership.
			isOverloaded := ctx.Err() != nil && engine.Name == core.Mesos && h.hasMesosUpdate.Load()
			if !isOverloaded {
				record(result.Engines, engine.Name.String(), err)
			}
		})
	}

	for address, candidacy := range candidates {
		if address == h.identity {
			continue
		}
		probes.Go(func() {
			s := observedServer{address: address}
			h.probe(ctx, &s)
			if s.err == nil {
				// The address of a clone leads to the original machine.
				s.err = h.listeners.peerCheck().Probe(ctx, address, candidacy)
			}
			// A server that accepts the connection and responds late may be overloaded. That load would follow the leadership.
			if !s.isHostUp || !errors.Is(s.err, context.DeadlineExceeded) {
				record(result.Servers, address, s.err)
			}
		})
	}

	probes.Wait()
	return result
}

// abilitiesOf returns the known abilities of a candidate. Each key completes the sentence "The server can".
func abilitiesOf(all map[string]reachability, address string) map[string]bool {
	const beReached = "be reached by other servers"
	abilities := map[string]bool{}
	for engine, isReached := range all[address].Engines {
		abilities["reach "+engine] = isReached
	}

	for _, other := range all {
		isReached, isKnown := other.Servers[address]
		if isKnown {
			abilities[beReached] = abilities[beReached] || isReached
		}
	}
	return abilities
}

// findHandicap returns why another candidate would be a better leader than self, or "" if none is known to be better. Keys and
// agents only break a tie, because a leader without its engine can do nothing for any task.
func findHandicap(all map[string]reachability, self string) string {
	own := abilitiesOf(all, self)
	for _, address := range slices.Sorted(maps.Keys(all)) {
		gain, hasLoss := compareAbilities(own, abilitiesOf(all, address))
		if hasLoss {
			continue
		}
		if gain != "" {
			return "this server cannot " + gain + ", but " + address + " can"
		}

		key, losesKey := compareAbilities(all[self].Keys, all[address].Keys)
		if losesKey {
			continue
		}
		if key != "" {
			return "this server lacks the cluster's key for secrets, but " + address + " has it"
		}

		agent, losesAgent := compareAbilities(all[self].Agents, all[address].Agents)
		if agent != "" && !losesAgent {
			return "this server cannot reach the tasks on the agent " + agent + ", but " + address + " can"
		}
	}
	return ""
}

// compareAbilities returns an ability that only other has, or "", and reports whether there is one that only own has.
func compareAbilities(own, other map[string]bool) (gain string, hasLoss bool) {
	for _, ability := range slices.Sorted(maps.Keys(own)) {
		if own[ability] && !other[ability] {
			hasLoss = true
		}
		if !own[ability] && other[ability] {
			gain = ability
		}
	}
	return gain, hasLoss
}
