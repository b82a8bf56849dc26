package offers

import (
	"math/rand/v2"
	"slices"

	"stadion/core"
)

// portPool holds the offered ports that a spec may use.
type portPool struct {
	ranges   []poolRange // available to any request
	total    uint64      // number of ports in ranges
	byNumber []poolRange // available only to requests for a specific port
}

// poolRange is one offered range and the index of its resource.
type poolRange struct {
	begin, end uint64
	resource   int
}

// pickedPort is a port and the index of the resource it came from.
type pickedPort struct {
	port     uint64
	resource int
}

func newPortPool(offered []Resource, usable *resourceFilter) portPool {
	var p portPool
	for i := range offered {
		r := &offered[i]
		if !r.isPorts() || !usable.accepts(r) {
			continue
		}

		for _, g := range r.Ranges {
			if g.End < g.Begin {
				continue
			}

			if r.ByNumber {
				p.byNumber = append(p.byNumber, poolRange{g.Begin, g.End, i})
			} else {
				p.ranges = append(p.ranges, poolRange{g.Begin, g.End, i})
				p.total += g.End - g.Begin + 1
			}
		}
	}
	return p
}

// find returns the index of the resource that offers port.
func (p *portPool) find(port uint64) (int, bool) {
	for _, list := range [][]poolRange{p.ranges, p.byNumber} {
		for _, r := range list {
			if port >= r.begin && port <= r.end {
				return r.resource, true
			}
		}
	}
	return 0, false
}

// pickPorts chooses a host port for every request, and returns false if that is impossible. The result has one entry
// per request, with port 0 for a request that needs no host port.
//
// For dynamic ports, pickPorts shuffles the offered ranges, chooses a random starting point and takes consecutive ports
// from there. This keeps the ports of one task together and makes it unlikely that a freed port is reused immediately.
func pickPorts(offered []Resource, usable *resourceFilter, requested []int32, rnd *rand.Rand) ([]pickedPort, bool) {
	pool := newPortPool(offered, usable)
	out := make([]pickedPort, len(requested))

	random := 0
	var fixed []uint64
	for i, w := range requested {
		switch {
		case w == core.AnyHostPort:
			random++
		case w > 0:
			res, ok := pool.find(uint64(w))
			if !ok {
				return nil, false
			}
			out[i] = pickedPort{uint64(w), res}
			fixed = append(fixed, uint64(w))
		}
	}

	if random == 0 {
		return out, true
	}
	if uint64(random) > pool.total {
		return nil, false
	}
	return out, pool.fillRandom(out, requested, fixed, rnd)
}

// fillRandom fills the entries of out that request any port, avoiding the fixed ports. It returns false if the pool runs out.
func (p *portPool) fillRandom(out []pickedPort, want []int32, fixed []uint64, rnd *rand.Rand) bool {
	// The next port is at the given offset in the range with the given index.
	index, offset := 0, uint64(0)
	if rnd != nil {
		rnd.Shuffle(len(p.ranges), func(i, j int) { p.ranges[i], p.ranges[j] = p.ranges[j], p.ranges[i] })
		offset = rnd.Uint64N(p.total)
	}
	for offset > p.ranges[index].end-p.ranges[index].begin {
		offset -= p.ranges[index].end - p.ranges[index].begin + 1
		index++
	}

	visited := uint64(0)
	for i, w := range want {
		if w != core.AnyHostPort {
			continue
		}
		for {
			if visited == p.total {
				return false
			}
			visited++
			r := p.ranges[index]
			port := r.begin + offset
			offset++
			if port == r.end {
				index = (index + 1) % len(p.ranges)
				offset = 0
			}

			if !slices.Contains(fixed, port) {
				out[i] = pickedPort{port, r.resource}
				break
			}
		}
	}
	return true
}

// portResources converts the chosen ports to RANGES resources, in order. Consecutive entries with the same role and
// reservation share a resource, and adjacent ascending ports share a range.
func portResources(offered []Resource, ports []pickedPort) []Resource {
	var out []Resource
	last := -1
	for i, p := range ports {
		if p.port == 0 || slices.ContainsFunc(ports[:i], func(q pickedPort) bool { return q.port == p.port }) {
			continue
		}

		if last < 0 || !sameKind(&offered[last], &offered[p.resource]) {
			r := offered[p.resource]
			r.Ranges = nil
			out = append(out, r)
			last = p.resource
		}

		r := &out[len(out)-1]
		if n := len(r.Ranges); n > 0 && r.Ranges[n-1].End+1 == p.port {
			r.Ranges[n-1].End = p.port
		} else {
			r.Ranges = append(r.Ranges, Range{p.port, p.port})
		}
	}
	return out
}

// hostPorts returns the chosen port numbers, with 0 for a request that has no host port.
func hostPorts(ports []pickedPort) []int {
	out := make([]int, len(ports))
	for i, p := range ports {
		out[i] = int(p.port)
	}
	return out
}
