package capacity

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"stadion/core"
	"stadion/offers"
)

const (
	// minAgentsForUniqueAttributes is the minimum pool size at which an attribute is treated as a machine ID if every agent
	// has a different value. In a smaller pool, the values may differ only because the agents are in different racks,
	// for example.
	minAgentsForUniqueAttributes = 5
	maxShapesPerPool             = 32
	unlimitedAmount              = 1e12 // an amount of a resource that no agent exceeds
)

// shape describes an empty agent that may join a pool.
type shape struct {
	region, zone     string
	attributes       []core.Attribute
	uniqueAttributes []string // names of the attributes for which each agent has its own value, such as a machine ID
	resources        []offers.Resource
	isGuess          bool // nothing is known about the pool's agents, so the resources are unlimited
}

// newAgentInfo returns a simulated agent of this shape. The agent's ID, its host name and the values of the attributes
// in uniqueAttributes are derived from the number.
func (s *shape) newAgentInfo(number int) *core.AgentInfo {
	name := fmt.Sprintf("new agent %d", number)
	info := &core.AgentInfo{
		Engine:     core.Mesos,
		ID:         name,
		Host:       name,
		Region:     s.region,
		Zone:       s.zone,
		Attributes: slices.Clone(s.attributes),
	}
	for _, attribute := range s.uniqueAttributes {
		info.Attributes = append(info.Attributes, core.Attribute{Name: attribute, Value: name})
	}
	return info
}

// shapesOfPools returns the shapes of the new agents of each pool. The shapes are copied from the pool's agents. If a
// pool has no agents, the rule's template is used, or else the shapes of the agents that the pool had last. If neither
// exists, the shape is a guess with unlimited resources.
func (c *Controller) shapesOfPools(cluster *cluster) map[*pool][]*shape {
	shapes := make(map[*pool][]*shape)
	remembered := make(map[core.Attribute][]*shape)
	for _, p := range cluster.pools {
		attribute := core.Attribute{Name: cluster.attribute, Value: p.Value}
		copied := copyShapes(p.agents)
		remembered[attribute] = copied
		if len(copied) == 0 {
			remembered[attribute] = c.lastShapes[attribute]
		}

		switch {
		case len(copied) == 0 && p.Agent != nil:
			shapes[p] = []*shape{p.Agent.toShape(attribute)}
		case len(remembered[attribute]) > 0:
			shapes[p] = remembered[attribute]
		default:
			unlimited := AgentTemplate{
				CPUs:      unlimitedAmount,
				Mem:       unlimitedAmount,
				Disk:      unlimitedAmount,
				GPUs:      unlimitedAmount,
				portRange: offers.Range{Begin: 1, End: math.MaxUint16},
			}
			shapes[p] = []*shape{unlimited.toShape(attribute)}
			shapes[p][0].isGuess = true
		}
	}
	c.lastShapes = remembered
	return shapes
}

func (a *AgentTemplate) toShape(attribute core.Attribute) *shape {
	s := &shape{
		region:     a.Region,
		zone:       a.Zone,
		attributes: []core.Attribute{attribute},
		resources: []offers.Resource{
			{Name: "cpus", Value: a.CPUs},
			{Name: "mem", Value: a.Mem},
			{Name: "disk", Value: a.Disk},
			{Name: "gpus", Value: a.GPUs},
			{Name: "ports", Type: offers.Ranges, Ranges: []offers.Range{a.portRange}},
		},
	}
	for _, name := range slices.Sorted(maps.Keys(a.Attributes)) {
		s.attributes = append(s.attributes, core.Attribute{Name: name, Value: a.Attributes[name]})
	}
	return s
}

// copyShapes returns the distinct shapes of the agents, starting with the most common.
func copyShapes(agents []*agent) []*shape {
	agents = slices.DeleteFunc(slices.Clone(agents), func(a *agent) bool { return len(a.Resources) == 0 })
	isShared := findSharedAttributes(agents)

	var shapes []*shape
	byKey := make(map[string]*shape)
	agentCount := make(map[*shape]int)
	for _, a := range agents {
		s := &shape{region: a.Region, zone: a.Zone}
		for _, attribute := range a.Attributes {
			if isShared[attribute.Name] {
				s.attributes = append(s.attributes, attribute)
			} else {
				s.uniqueAttributes = append(s.uniqueAttributes, attribute.Name)
			}
		}

		key := fmt.Sprintf("%q %q %q %q %v", s.region, s.zone, s.attributes, s.uniqueAttributes, a.Total)
		if byKey[key] == nil {
			s.resources = withoutReservations(a.Resources)
			byKey[key] = s
			shapes = append(shapes, s)
		}
		agentCount[byKey[key]]++
	}

	slices.SortStableFunc(shapes, func(a, b *shape) int { return cmp.Compare(agentCount[b], agentCount[a]) })
	return shapes[:min(len(shapes), maxShapesPerPool)]
}

// findSharedAttributes returns the names of the attributes whose value a new agent is expected to share with an
// existing agent. An attribute is shared if two agents have the same value. In a pool with fewer than
// minAgentsForUniqueAttributes agents, all attributes count as shared.
func findSharedAttributes(agents []*agent) map[string]bool {
	isShared := make(map[string]bool)
	seen := make(map[core.Attribute]bool)
	for _, a := range agents {
		for _, attribute := range a.Attributes {
			isShared[attribute.Name] = isShared[attribute.Name] || seen[attribute] || len(agents) < minAgentsForUniqueAttributes
			seen[attribute] = true
		}
	}
	return isShared
}

// withoutReservations returns an agent's resources as they were before any dynamic reservation or volume was created.
func withoutReservations(total []offers.Resource) (out []offers.Resource) {
	for _, r := range total {
		r.Reservations = slices.DeleteFunc(slices.Clone(r.Reservations),
			func(x offers.ReservationInfo) bool { return x.Dynamic })
		r.Shared = false
		if r.Disk != nil && r.Disk.Source != nil {
			r.Disk = &offers.DiskInfo{Source: r.Disk.Source}
		} else {
			r.Disk = nil
		}
		out = offers.AddResource(out, r)
	}
	return out
}
