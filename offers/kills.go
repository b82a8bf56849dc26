package offers

import (
	"cmp"
	"slices"

	"stadion/core"
)

// distribution records how the live instances are spread over the values of one GROUP_BY field.
type distribution struct {
	groupOf     []int // group of each live instance
	sizes       []int // instances left in each group
	initialSkew int   // result of skew before any instance was chosen
}

func newDistribution(field string, live []*core.Instance) *distribution {
	s := &distribution{groupOf: make([]int, len(live))}
	groupByValue := map[string]int{}
	for n, i := range live {
		v, ok := FieldValue(i.Agent, field)
		if ok {
			v = "=" + v // distinguishes an empty value from a missing field
		}

		g, known := groupByValue[v]
		if !known {
			g = len(s.sizes)
			groupByValue[v] = g
			s.sizes = append(s.sizes, 0)
		}
		s.groupOf[n] = g
		s.sizes[g]++
	}

	s.initialSkew = s.skew()
	return s
}

// skew returns the size of the largest group minus that of the smallest.
func (s *distribution) skew() int {
	if len(s.sizes) == 0 {
		return 0
	}
	return slices.Max(s.sizes) - slices.Min(s.sizes)
}

// isMoreEvenWithout reports whether removing instance i leaves the distribution even, or more even than it was
// originally. The result is always true for a member of a largest group. If two groups tie for largest, removing an
// instance from one group does not reduce the skew yet, but the next removal can then reduce it.
func (s *distribution) isMoreEvenWithout(i int) bool {
	g := s.groupOf[i]
	if s.sizes[g] == slices.Max(s.sizes) {
		return true
	}

	s.sizes[g]--
	after := s.skew()
	s.sizes[g]++
	return after <= 1 || after < s.initialSkew
}

// SelectInstancesToKill chooses up to n of the live instances to kill, so that the groups of GROUP_BY constraints stay
// as even as possible. In a tie, it chooses the instance that comes first in the slice, so the caller should sort the
// slice by its own preference. If fewer than n instances are returned, the constraints have no preference among the
// remaining instances. The result is nil for a spec without GROUP_BY.
func SelectInstancesToKill(spec core.RunSpec, live []*core.Instance, n int) []core.InstanceID {
	var dists []*distribution
	for _, c := range spec.PlacementConstraints() {
		if operatorNamed(c.Operator).keepsEven {
			dists = append(dists, newDistribution(c.Field, live))
		}
	}
	if len(dists) == 0 || n <= 0 {
		return nil
	}

	var out []core.InstanceID
	if n >= len(live) {
		for _, i := range live {
			out = append(out, i.ID)
		}
		return out
	}

	remaining := make([]int, len(live))
	for i := range remaining {
		remaining[i] = i
	}

	for len(out) < n {
		next := nextKill(dists, remaining)
		if next < 0 {
			break
		}

		for _, s := range dists {
			s.sizes[s.groupOf[remaining[next]]]--
		}
		out = append(out, live[remaining[next]].ID)
		remaining = slices.Delete(remaining, next, next+1)
	}
	return out
}

// nextKill returns the next instance to kill, as an index into the remaining slice. It returns -1 if every removal
// would make a distribution less even. It tries the largest groups of the most uneven distribution first, and then all
// other instances.
func nextKill(dists []*distribution, remaining []int) int {
	removable := func(i int) bool {
		return !slices.ContainsFunc(dists, func(s *distribution) bool { return !s.isMoreEvenWithout(i) })
	}

	order := slices.Clone(dists)
	slices.SortStableFunc(order, func(a, b *distribution) int { return cmp.Compare(b.skew(), a.skew()) })
	for _, s := range order {
		if s.skew() == 0 {
			continue
		}
		largest := slices.Max(s.sizes)
		at := slices.IndexFunc(remaining, func(i int) bool { return s.sizes[s.groupOf[i]] == largest && removable(i) })
		if at >= 0 {
			return at
		}
	}

	return slices.IndexFunc(remaining, removable)
}
