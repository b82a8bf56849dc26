package offers

import (
	"cmp"
	"slices"

	"stadion/core"
)

// spread is the distribution of live instances over the values of one GROUP_BY field.
type spread struct {
	of       []int // group of each live instance
	sizes    []int // instances left in each group
	original int   // result of difference before any instance was chosen
}

func newSpread(field string, live []*core.Instance) *spread {
	s := &spread{of: make([]int, len(live))}
	at := map[string]int{}
	for n, i := range live {
		v, ok := fieldValue(i.Agent, field)
		if ok {
			v = "=" + v // distinguishes an empty value from a missing field
		}
		g, known := at[v]
		if !known {
			g = len(s.sizes)
			at[v] = g
			s.sizes = append(s.sizes, 0)
		}
		s.of[n] = g
		s.sizes[g]++
	}
	s.original = s.difference()
	return s
}

// difference returns the size of the largest group minus that of the smallest.
func (s *spread) difference() int {
	if len(s.sizes) == 0 {
		return 0
	}
	return slices.Max(s.sizes) - slices.Min(s.sizes)
}

// moreEvenWithout reports whether removing instance i leaves the distribution even, or more even than it was
// originally. A member of a largest group can always be removed: if two groups share that size, the first removal does
// not reduce the difference, but the next one does.
func (s *spread) moreEvenWithout(i int) bool {
	g := s.of[i]
	if s.sizes[g] == slices.Max(s.sizes) {
		return true
	}
	s.sizes[g]--
	after := s.difference()
	s.sizes[g]++
	return after <= 1 || after < s.original
}

// ConstraintKills chooses up to n of the live instances to kill, so that GROUP_BY constraints stay as even as possible.
// Ties go to the earliest instance in live, so the caller should sort live by its own preference. If it returns fewer
// than n instances, the constraints have no preference among the rest. It returns nil for a spec without GROUP_BY.
func ConstraintKills(spec core.RunSpec, live []*core.Instance, n int) []core.InstanceID {
	var spreads []*spread
	for _, c := range spec.PlacementConstraints() {
		if operatorNamed(c.Operator).even {
			spreads = append(spreads, newSpread(c.Field, live))
		}
	}
	if len(spreads) == 0 || n <= 0 {
		return nil
	}
	var out []core.InstanceID
	if n >= len(live) {
		for _, i := range live {
			out = append(out, i.ID)
		}
		return out
	}
	rest := make([]int, len(live))
	for i := range rest {
		rest[i] = i
	}
	for len(out) < n {
		at := nextKill(spreads, rest)
		if at < 0 {
			break
		}
		for _, s := range spreads {
			s.sizes[s.of[rest[at]]]--
		}
		out = append(out, live[rest[at]].ID)
		rest = slices.Delete(rest, at, at+1)
	}
	return out
}

// nextKill returns the index in rest of the next instance to kill, or -1 if every removal would make a distribution
// less even. It tries the largest groups of the most uneven distribution first, and then all other instances.
func nextKill(spreads []*spread, rest []int) int {
	fits := func(i int) bool {
		return !slices.ContainsFunc(spreads, func(s *spread) bool { return !s.moreEvenWithout(i) })
	}
	order := slices.Clone(spreads)
	slices.SortStableFunc(order, func(a, b *spread) int { return cmp.Compare(b.difference(), a.difference()) })
	for _, s := range order {
		if s.difference() == 0 {
			continue
		}
		most := slices.Max(s.sizes)
		at := slices.IndexFunc(rest, func(i int) bool { return s.sizes[s.of[i]] == most && fits(i) })
		if at >= 0 {
			return at
		}
	}
	return slices.IndexFunc(rest, fits)
}
