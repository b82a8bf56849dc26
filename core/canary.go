package core

// Canary is the state of a release that needs a promotion. It belongs to the versions of the spec and not to a
// deployment, so that no change of the spec and no cancellation of a deployment can lose it.
//
// Until the promotion, the spec has two desired versions. The current version is the candidate, which runs on the
// canaries. The stable version runs on all other instances. A Canary is immutable once shared.
type Canary struct {
	Count  int       `json:"count"`  // requested number of canaries; at least 1
	Stable Timestamp `json:"stable"` // released version that runs beside the canaries

	// Weight is the percentage of the traffic that the canaries receive. If it is nil, a canary receives as much as any
	// other instance. LabelCanaryWeight sets it only when the candidate or the label changes.
	Weight      *int      `json:"weight,omitempty"`
	WeightSetBy Author    `json:"weightSetBy,omitzero"`
	WeightSetAt Timestamp `json:"weightSetAt,omitzero"` // 0 unless a request has set the weight directly

	PromotedBy Author    `json:"promotedBy,omitzero"`
	PromotedAt Timestamp `json:"promotedAt,omitzero"` // 0 until the promotion
}

// UnpromotedCanary returns the canary state of a version that has not been promoted. It returns nil if the version is
// released, which means that it was promoted or needed no promotion, or if spec is nil.
func UnpromotedCanary(spec RunSpec) *Canary {
	if spec == nil {
		return nil
	}
	if c := spec.SpecVersionInfo().Canary; c != nil && c.PromotedAt == 0 {
		return c
	}
	return nil
}

// WithCanary returns a copy of a version that has the given canary state.
func WithCanary(spec RunSpec, c *Canary) RunSpec {
	info := spec.SpecVersionInfo()
	info.Canary = c
	return spec.WithVersion(spec.SpecVersion(), info)
}

// StableOf returns the stable version of an unpromoted spec. It returns spec itself if that is released or nil, or if
// the stable version is not stored.
func StableOf(tree Tree, spec RunSpec) RunSpec {
	if c := UnpromotedCanary(spec); c != nil {
		if stable, isStored := tree.SpecAt(spec.SpecID(), c.Stable); isStored {
			return stable
		}
	}
	return spec
}
