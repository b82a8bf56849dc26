package assess

import (
	"cmp"
	"slices"

	"stadion/marathonapi/types"
)

// waveSize is the number of definitions that an operator can watch at once. Only a cycle of calls exceeds it.
const waveSize = 10

// component is a set of entries that call each other, or a single entry.
type component struct {
	ids       []string
	step      int // greater than the steps of all callees
	delay     int // 1 if a member or one of its direct or indirect callees needs attention, otherwise 0
	attention int // 1 if a member needs attention, otherwise 0
}

func compareComponents(a, b *component) int {
	return cmp.Or(a.delay-b.delay, a.step-b.step, a.attention-b.attention)
}

// proposeOrder returns the IDs of the assessed entries in waves. The entries that can move without any work come first.
// An entry comes in a later wave than the entries that it calls, and entries that call each other share a wave. Entries
// whose only blocker is a persistent volume come last, and other entries that cannot move are omitted.
func (g *graph) proposeOrder() [][]string {
	o := &ordering{visitedAt: make(map[*entry]int), components: make(map[*entry]*component)}
	var all []*component
	var stateful []string
	for _, e := range g.entries {
		if e.needsVolumeMove {
			stateful = append(stateful, e.name)
		}
		if !e.isMovable() {
			continue
		}

		if o.visitedAt[e] == 0 {
			o.visit(e)
		}
		c := o.components[e]
		if len(c.ids) == 0 {
			all = append(all, c)
		}
		c.ids = append(c.ids, e.name)
	}
	slices.SortStableFunc(all, compareComponents)

	order := [][]string{}
	for n, c := range all {
		if n == 0 || compareComponents(all[n-1], c) != 0 || len(order[len(order)-1])+len(c.ids) > waveSize {
			order = append(order, nil)
		}
		last := len(order) - 1
		order[last] = sortedSet(append(order[last], c.ids...))
	}
	return slices.AppendSeq(order, slices.Chunk(sortedSet(stateful), waveSize))
}

func (e *entry) isMovable() bool {
	return !e.IsContext && e.verdict != types.CannotMove && !e.needsVolumeMove
}

// ordering holds the state of Tarjan's algorithm. The algorithm finds the strongly connected components of the call
// graph, and completes callees before their callers.
type ordering struct {
	visitedAt  map[*entry]int        // position in the visiting order, starting at 1
	components map[*entry]*component // absent while the entry is on the stack
	stack      []*entry
}

// visit assigns components to the entries that e calls. It also assigns one to e, unless e is in a cycle with an entry
// that was visited earlier. It returns the lowest visitedAt value among the entries on the stack that e can reach.
func (o *ordering) visit(e *entry) (earliest int) {
	o.visitedAt[e] = len(o.visitedAt) + 1
	earliest = o.visitedAt[e]
	start := len(o.stack)
	o.stack = append(o.stack, e)

	for _, callee := range e.calls {
		if !callee.isMovable() {
			continue
		}
		switch {
		case o.visitedAt[callee] == 0:
			earliest = min(earliest, o.visit(callee))
		case o.components[callee] == nil:
			earliest = min(earliest, o.visitedAt[callee])
		}
	}
	if earliest < o.visitedAt[e] {
		return earliest
	}

	c := &component{}
	for _, member := range o.stack[start:] {
		if member.verdict == types.NeedsAttention {
			c.attention = 1
			c.delay = 1
		}
		for _, callee := range member.calls {
			earlier := o.components[callee]
			if earlier != nil {
				c.step = max(c.step, earlier.step+1)
				c.delay = max(c.delay, earlier.delay)
			}
		}
	}

	for _, member := range o.stack[start:] {
		o.components[member] = c
	}
	o.stack = o.stack[:start]
	return earliest
}
