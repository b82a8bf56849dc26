package takeover

import (
	"context"
	"encoding/json"
	"fmt"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store"
	"stadion/offers"
)

// WayBack applies the rules of a revert to single definitions, so that a team learns of an obstacle before it needs the revert.
// It is immutable.
type WayBack struct {
	record  *record
	before  map[item]core.RunSpec
	volumes map[string]core.PathID
	// volumeCounts holds the number of volumes that each app or pod had at the takeover.
	volumeCounts map[core.PathID]int
	secrets      map[string]bool
}

// ReadWayBack reads what Marathon knew at the takeover. It returns nil if no Marathon stands by, because there was no takeover or
// because Marathon has been retired.
func ReadWayBack(ctx context.Context, s *store.Store, o Options) (*WayBack, error) {
	if o.SkipFenceUpdates {
		return nil, nil
	}

	r, err := readRecord(ctx, s)
	if err != nil || r == nil || r.Fence == nil {
		return nil, err
	}

	known, err := readBaseline(ctx, s)
	if err != nil {
		return nil, err
	}
	return newWayBack(known, r), nil
}

func readBaseline(ctx context.Context, s *store.Store) (known baseline, err error) {
	encoded, err := s.TakeoverBaseline(ctx)
	if err != nil {
		return known, err
	}
	if err := json.Unmarshal(encoded, &known); err != nil {
		return known, fmt.Errorf("decode the takeover baseline: %w", err)
	}
	return known, nil
}

func newWayBack(known baseline, r *record) *WayBack {
	w := &WayBack{record: r, before: known.specs(), volumes: known.Volumes, volumeCounts: map[core.PathID]int{}}
	w.secrets = secretSources(w.before)
	for _, owner := range known.Volumes {
		w.volumeCounts[owner]++
	}
	return w
}

// Obstacles returns a clause for each reason why a revert would need --force because of an app or pod. The receiver may be nil.
func (w *WayBack) Obstacles(v *state.View, cfg *offers.Config, spec core.RunSpec) (clauses []string) {
	if w == nil {
		return nil
	}

	// Marathon already has an unchanged definition, even if it would not accept it again.
	before := w.before[itemOf(spec)]
	if before == nil || !spec.SameConfig(before) {
		rejections, _ := listRejections(before, withSizeOf(before, spec), w.record)
		clauses = append(clauses, rejections...)
	}

	missing, _ := classifySecrets(v, spec, w.secrets)
	for _, source := range missing {
		clauses = append(clauses, "Marathon cannot read the secret "+source)
	}

	switch {
	case cfg.EngineOf(spec) != core.Mesos:
		clauses = append(clauses, "Marathon cannot manage its tasks on Kubernetes")
	case w.hasNewVolumes(v, spec):
		clauses = append(clauses, "Marathon would destroy the persistent volumes that it does not know")
	case before != nil && before.IsResident() && !cfg.SizeOf(spec).Covers(cfg.SizeOf(before)):
		clauses = append(clauses, "Marathon cannot launch it on a smaller reservation than at the takeover")
	}
	return clauses
}

// hasNewVolumes reports whether an app or pod has, or will get, a persistent volume that did not exist at the takeover.
func (w *WayBack) hasNewVolumes(v *state.View, spec core.RunSpec) bool {
	if !spec.IsResident() {
		return false
	}

	for i := range v.InstancesOf(spec.SpecID()) {
		if !i.HoldsData() {
			continue
		}
		for _, volume := range i.Reservation.Volumes {
			if _, isKnown := w.volumes[volume.ID]; !isKnown && !volume.DeleteRequested {
				return true
			}
		}
	}
	return spec.InstanceCount()*len(core.PersistentVolumes(spec)) > w.volumeCounts[spec.SpecID()]
}
