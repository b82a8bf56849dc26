package state

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
)

// TableEndedCanary holds the candidates that no longer wait for a promotion, by "<safe path>@<configuration>".
var TableEndedCanary = declareTable("ended-canaries", schema[*core.EndedCanary]{
	key:  endedCanaryKey,
	load: func(s *State, _ string, c *core.EndedCanary) { s.setEndedCanary(c) },
	rows: func(v *View, add func(string, *core.EndedCanary)) {
		for all := range valuesWithPrefix(&v.releases.endedCanaries, "") {
			for _, c := range all {
				add(endedCanaryKey(c), c)
			}
		}
	},
})

func endedCanaryKey(c *core.EndedCanary) string {
	return c.Spec.SafePath() + "@" + c.ConfigVersion.String()
}

// EndedCanaries returns the ended canaries of a spec, oldest first. The result must not be modified.
func (v *View) EndedCanaries(id core.PathID) []*core.EndedCanary {
	all, _ := ordered.Get(&v.releases.endedCanaries, id)
	return all
}

// AbandonedCanary returns the record of a version that was replaced or withdrawn without its promotion, or else nil.
func (v *View) AbandonedCanary(version core.RunSpec) *core.EndedCanary {
	all := v.EndedCanaries(version.SpecID())
	n, isFound := searchCanary(all, version.SpecVersionInfo().LastConfigChangeAt)
	if !isFound || all[n].PromotedAt != 0 {
		return nil
	}
	return all[n]
}

// IsUnpromoted reports whether a version waits for its promotion or was abandoned without it. The version may be nil.
func (v *View) IsUnpromoted(version core.RunSpec) bool {
	if version == nil {
		return false
	}

	if v.Release(version.SpecID()).NeedsPromotion() {
		current, exists := v.Spec(version.SpecID())
		if exists && core.ConfigRefOf(current) == core.ConfigRefOf(version) {
			return true
		}
	}
	return v.AbandonedCanary(version) != nil
}

// PutEndedCanary stores the record of a candidate. It replaces an earlier record of the same configuration.
func (s *State) PutEndedCanary(c *core.EndedCanary) {
	s.setEndedCanary(c)
	s.record(TableEndedCanary, endedCanaryKey(c), c)
	s.markChanged(c.Spec)
}

func (s *State) setEndedCanary(c *core.EndedCanary) {
	all := slices.Clone(s.EndedCanaries(c.Spec))
	if n, isFound := searchCanary(all, c.ConfigVersion); isFound {
		all[n] = c
	} else {
		all = slices.Insert(all, n, c)
	}
	ordered.Put(&s.releases.endedCanaries, c.Spec, all)
}

// dropEndedCanaryOf deletes the record of a dropped version, unless another version of that configuration is stored.
func (s *State) dropEndedCanaryOf(dropped core.RunSpec) {
	config := core.ConfigRefOf(dropped)
	all := s.EndedCanaries(config.Spec)
	n, isFound := searchCanary(all, config.ConfigChange)

	hasConfig := func(version core.RunSpec) bool { return core.ConfigRefOf(version) == config }
	if !isFound || slices.ContainsFunc(s.SpecVersions(config.Spec), hasConfig) {
		return
	}

	s.record(TableEndedCanary, endedCanaryKey(all[n]), nil)
	if len(all) == 1 {
		ordered.Delete(&s.releases.endedCanaries, config.Spec)
	} else {
		ordered.Put(&s.releases.endedCanaries, config.Spec, slices.Concat(all[:n], all[n+1:]))
	}
}

func searchCanary(sorted []*core.EndedCanary, config core.Timestamp) (position int, isFound bool) {
	return slices.BinarySearchFunc(sorted, config, func(c *core.EndedCanary, config core.Timestamp) int {
		return cmp.Compare(c.ConfigVersion, config)
	})
}
