package core

// Canary is the part of a Release that makes its candidate wait for a promotion. Until then, the spec has two desired
// versions. The candidate runs on the canaries, and the release's fallback runs on all other instances. A Canary is
// immutable once shared.
type Canary struct {
	Count int `json:"count"` // requested number of canaries; at least 1

	// Weight is the percentage of the traffic that the canaries receive. If it is nil, a canary receives as much as any
	// other instance. LabelCanaryWeight sets it only when the candidate or the label changes.
	Weight      *int      `json:"weight,omitempty"`
	WeightSetBy Author    `json:"weightSetBy,omitzero"`
	WeightSetAt Timestamp `json:"weightSetAt,omitzero"` // 0 unless a request has set the weight directly
}

// EndedCanary is the history record of a candidate that no longer waits for a promotion, because it was promoted, replaced or
// withdrawn. It is kept for as long as a version of that candidate is stored.
type EndedCanary struct {
	Canary
	Spec          PathID    `json:"spec"`
	ConfigVersion Timestamp `json:"configuration"` // LastConfigChangeAt of the candidate
	Fallback      Timestamp `json:"fallback"`      // the version that ran beside the canaries
	PromotedBy    Author    `json:"promotedBy,omitzero"`
	PromotedAt    Timestamp `json:"promotedAt,omitzero"` // 0 if the candidate was never promoted
}

// PromotedVersion returns the definition that governs a spec until its canaries are promoted, given its current definition.
// That is the fallback of its release. If no canaries are waiting, the result is the current definition.
func PromotedVersion(tree Tree, current RunSpec) RunSpec {
	if r := tree.Release(current.SpecID()); r.NeedsPromotion() {
		if stable, isStored := tree.SpecAt(current.SpecID(), r.Fallback); isStored {
			return stable
		}
	}
	return current
}
