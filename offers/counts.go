package offers

import (
	"stadion/core"
)

// Counts records where the placed instances of a spec run, for each constraint. If the caller keeps it current with Add
// and Remove, TryMatch does not have to recount for every offer. Create a new Counts when the configuration of the spec
// changes. If only the instance count changes, the existing Counts stays valid.
type Counts struct {
	compiled *Compiled
	tallies  []tally
	members  map[core.InstanceID]*core.AgentInfo
	agents   map[string]int // instances per agent ID
	total    int
}

// tally groups the placed instances by the value of one constraint field.
//
// Instances whose agent lacks the field form one extra group. This group counts toward the number of groups and toward
// the GROUP_BY quotas, but it is never treated as the smallest group. The constraint rejects agents that lack the
// field, so the extra group can never grow. A spec that had to add to this group first would wait forever.
type tally struct {
	groups  map[string]int
	missing int
	sizes   []int // sizes[n] is the number of groups with n members, for n ≥ 1
	min     int   // size of the smallest group, or 0 if there are no groups
}

// NewCounts counts the placed instances for the constraints of c. See countsVersion for the instances that it ignores.
func NewCounts(c *Compiled, placed []Placed) *Counts {
	k := emptyCounts(c, len(placed))
	for i := range placed {
		k.Add(placed[i])
	}
	return k
}

func emptyCounts(c *Compiled, size int) *Counts {
	return &Counts{
		compiled: c,
		tallies:  make([]tally, len(c.constraints)),
		members:  make(map[core.InstanceID]*core.AgentInfo, size),
		agents:   make(map[string]int),
	}
}

// countsVersion reports whether the instances of a version count toward the constraints of c. As in Marathon, those of an earlier
// configuration do not, because an upgrade will remove them. A resident instance stays on its agent, so it always counts.
func (c *Compiled) countsVersion(version core.Timestamp) bool {
	return len(c.volumes) > 0 || c.versionInfo.IsUpToDate(version)
}

// Add counts a placed instance. It ignores an instance that is already counted, has no agent, or whose version does not count.
func (k *Counts) Add(p Placed) {
	if _, known := k.members[p.Instance]; known || p.Agent == nil || !k.compiled.countsVersion(p.Version) {
		return
	}

	k.members[p.Instance] = p.Agent
	k.agents[p.Agent.ID]++
	k.total++
	k.updateTallies(p.Agent, (*tally).increment)
}

// Remove stops counting an instance. It ignores an unknown instance.
func (k *Counts) Remove(id core.InstanceID) {
	agent, known := k.members[id]
	if !known {
		return
	}

	delete(k.members, id)
	k.agents[agent.ID]--
	if k.agents[agent.ID] == 0 {
		delete(k.agents, agent.ID)
	}
	k.total--
	k.updateTallies(agent, (*tally).decrement)
}

// isValidFor reports whether k is valid for the constraints and the configuration of c.
func (k *Counts) isValidFor(c *Compiled) bool {
	if k.compiled == c {
		return true
	}
	if k.compiled.versionInfo.LastConfigChangeAt != c.versionInfo.LastConfigChangeAt || len(k.tallies) != len(c.constraints) {
		return false
	}

	for i := range c.constraints {
		if a, b := &k.compiled.constraints[i], &c.constraints[i]; a.field != b.field || a.op != b.op {
			return false
		}
	}
	return true
}

// Len returns the number of counted instances.
func (k *Counts) Len() int { return k.total }

// without returns a copy of k that does not count the given instance, or k itself if the instance is not counted.
func (k *Counts) without(id core.InstanceID) *Counts {
	if _, known := k.members[id]; !known {
		return k
	}

	c := emptyCounts(k.compiled, len(k.members))
	for m, agent := range k.members {
		if m != id {
			c.Add(Placed{Instance: m, Version: k.compiled.versionInfo.LastConfigChangeAt, Agent: agent})
		}
	}
	return c
}

func (k *Counts) updateTallies(agent *core.AgentInfo, change func(*tally, string, bool)) {
	for i := range k.compiled.constraints {
		if c := &k.compiled.constraints[i]; c.op.needsTally {
			v, ok := FieldValue(agent, c.field)
			change(&k.tallies[i], v, ok)
		}
	}
}

func (t *tally) increment(v string, hasField bool) {
	if !hasField {
		t.missing++
		return
	}

	if t.groups == nil {
		t.groups = make(map[string]int)
	}
	n := t.groups[v]
	t.groups[v] = n + 1

	for len(t.sizes) <= n+1 {
		t.sizes = append(t.sizes, 0)
	}
	t.sizes[n+1]++
	if n == 0 {
		t.min = 1
		return
	}
	t.sizes[n]--
	if n == t.min && t.sizes[n] == 0 {
		t.min++
	}
}

func (t *tally) decrement(v string, hasField bool) {
	if !hasField {
		t.missing--
		return
	}

	n := t.groups[v]
	t.sizes[n]--
	if n > 1 {
		t.groups[v] = n - 1
		t.sizes[n-1]++
		t.min = min(t.min, n-1)
		return
	}

	delete(t.groups, v)
	for t.min < len(t.sizes) && t.sizes[t.min] == 0 {
		t.min++
	}
	if t.min >= len(t.sizes) {
		t.min = 0
	}
}

// groupCount returns the number of groups.
func (t *tally) groupCount() int {
	n := len(t.groups)
	if t.missing > 0 {
		n++
	}
	return n
}

// excessOver returns the number of instances above the quota, summed over all groups.
func (t *tally) excessOver(quota int) int {
	excess := max(0, t.missing-quota)
	for n := quota + 1; n < len(t.sizes); n++ {
		excess += t.sizes[n] * (n - quota)
	}
	return excess
}

// mostFrequent returns the field value that most instances have. A CLUSTER constraint without a value places new
// instances on agents with that value. Normally all instances share one value. In a tie, the lexically smallest value
// wins, so that the result is deterministic.
func (t *tally) mostFrequent() string {
	best, most := "", 0
	for v, n := range t.groups {
		winsTie := n == most && v < best
		if n > most || winsTie {
			best, most = v, n
		}
	}
	return best
}
