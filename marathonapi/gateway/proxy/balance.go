package proxy

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
)

// group is a set of members across which traffic is balanced.
type group struct {
	members    []*member
	cumulative []uint64 // the sum of the weights up to and including each member
	stride     uint64   // how far round robin advances per request, in units of weight
}

func (m *member) weight() uint64 { return uint64(min(max(m.spec.Weight, 1), 1<<20)) }

func (g *group) totalWeight() uint64 {
	if len(g.cumulative) == 0 {
		return 0
	}
	return g.cumulative[len(g.cumulative)-1]
}

func (g *group) add(m *member) {
	g.cumulative = append(g.cumulative, g.totalWeight()+m.weight())
	g.members = append(g.members, m)
}

// computeStride computes the stride after all members have been added. The stride is coprime to the total weight, so each
// member is picked exactly in proportion to its weight. It is also close to the total divided by the golden ratio, so a
// member with a high weight is not picked many times in a row.
func (g *group) computeStride() {
	total := g.totalWeight()
	g.stride = 1
	if total > uint64(len(g.members)) {
		for g.stride = uint64(float64(total) / math.Phi); gcd(g.stride, total) != 1; {
			g.stride++
		}
	}
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// pick returns a usable member according to the algorithm, or nil if there is none. The group must not be empty.
func (g *group) pick(algorithm, hashKey string, turn *atomic.Uint64, isUsable func(*member) bool) *member {
	switch {
	case hashKey != "":
		return g.pickByHash(hashKey, isUsable)
	case algorithm == "first":
		return g.pickLowest(0, isUsable, func(*member) float64 { return 0 })
	case algorithm == "leastconn":
		return g.pickLowest(turn.Add(1), isUsable, func(m *member) float64 {
			return float64(m.active.Load()) / float64(m.weight())
		})
	case algorithm != "random":
		total := g.totalWeight()
		i, _ := slices.BinarySearch(g.cumulative, turn.Add(1)%total*g.stride%total+1)
		if isUsable(g.members[i]) {
			return g.members[i]
		}
		// The member is unusable, so pick a random one. Always picking its successor would double the successor's load.
	}
	return g.pickLowest(0, isUsable, func(m *member) float64 { return rand.ExpFloat64() / float64(m.weight()) })
}

// pickRandomVersion is like pick, but chooses the version at random, in proportion to the weights of its members.
func (g *group) pickRandomVersion(algorithm string, turn *atomic.Uint64, isUsable func(*member) bool) *member {
	i, _ := slices.BinarySearch(g.cumulative, rand.Uint64N(g.totalWeight())+1)
	drawn := g.members[i]
	if !isUsable(drawn) {
		drawn = g.pick("random", "", turn, isUsable)
	}

	// The draw already spreads the load as round robin would.
	if drawn == nil || (algorithm != "first" && algorithm != "leastconn") {
		return drawn
	}
	return g.pick(algorithm, "", turn, func(m *member) bool { return m.version == drawn.version && isUsable(m) })
}

// pickByHash implements rendezvous hashing. All gateways pick the same member for a key. When a member is added or
// removed, only the keys that map to that member move.
func (g *group) pickByHash(key string, isUsable func(*member) bool) *member {
	keyHash := hashString(key)
	return g.pickLowest(0, isUsable, func(m *member) float64 {
		var source rand.PCG
		source.Seed(keyHash, m.nameHash)
		uniform := float64(source.Uint64()>>11+1) / (1 << 53)
		return -math.Log(uniform) / float64(m.weight())
	})
}

// pickLowest returns the usable member with the lowest score. The search begins at the index given by start and wraps
// around. In a tie, the member found first wins.
func (g *group) pickLowest(start uint64, isUsable func(*member) bool, score func(*member) float64) *member {
	var best *member
	var bestScore float64
	count := uint64(len(g.members))
	for i := range count {
		if m := g.members[(start+i)%count]; isUsable(m) {
			if s := score(m); best == nil || s < bestScore {
				best = m
				bestScore = s
			}
		}
	}
	return best
}

func hashString(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s))
	return h.Sum64()
}
