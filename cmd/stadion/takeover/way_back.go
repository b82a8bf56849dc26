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

const unmanagedClause = "Marathon could neither see nor kill some of its tasks"

// WayBack applies the rules of a revert to single definitions, so that a team learns of an obstacle before it needs the revert.
// It is immutable.
type WayBack struct {
	record  *record
	known   baseline
	before  map[item]core.RunSpec
	volumes map[core.PathID][]string // see baseline.volumesByOwner
	secrets map[string]bool
}

// ReadWayBack reads what Marathon knew at the takeover. It returns nil if no Marathon stands by, because there was no takeover or
// because Marathon has been retired.
func ReadWayBack(ctx context.Context, s *store.Store, o Options) (*WayBack, error) {
	if o.SkipFenceUpdates {
		return nil, nil
	}

	r, err := readRecord(ctx, s)
	if err != nil || r == nil || r.Fence == nil || r.isRetired() {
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
	before := known.specs()
	return &WayBack{record: r, known: known, before: before, volumes: known.volumesByOwner(), secrets: secretSources(before)}
}

// KeptSizes returns the CPUs and memory that Marathon needs beside each of its volumes, by persistence ID. The receiver may be nil.
func (w *WayBack) KeptSizes(cfg *offers.Config) map[string]core.Size {
	if w == nil {
		return nil
	}

	sizes := map[string]core.Size{}
	for it, spec := range w.before {
		for _, id := range w.volumes[it.id] {
			sizes[id] = cfg.SizeOf(spec)
		}
	}
	return sizes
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

	if isUpgradedOnVolumes(before, spec) {
		clauses = append(clauses, "Marathon could start the old version on newer data")
	}

	missing, _ := classifySecrets(v, spec, w.secrets)
	for _, source := range missing {
		clauses = append(clauses, "Marathon cannot read the secret "+source)
	}

	if cfg.EngineOf(spec) != core.Mesos {
		return append(clauses, "Marathon cannot manage its tasks on Kubernetes")
	}

	// The plan sees only existing volumes, and a change that has not been applied has created none yet.
	p := w.planInstances(v, spec)
	needsNewVolumes := spec.InstanceCount()*len(core.PersistentVolumes(spec)) > len(w.volumes[spec.SpecID()])

	// A release replaces the instances, and thereby removes the obstacles that they cause.
	stored, exists := v.Spec(spec.SpecID())
	keepsInstances := exists && spec.SameConfig(stored)

	switch {
	case len(p.destroyedVolumes) > 0 || needsNewVolumes:
		clauses = append(clauses, "Marathon would destroy the persistent volumes that it does not know")
	case len(p.outdatedVolumes) > 0:
		clauses = append(clauses, "Marathon would use the outdated data of a retained volume")
	case len(p.unmanagedTasks) > 0 && keepsInstances:
		clauses = append(clauses, unmanagedClause)
	case len(p.shrunk) > 0:
		clauses = append(clauses, "Marathon cannot launch it on a smaller reservation than at the takeover")
	case len(p.spareVolumes) > 0:
		clauses = append(clauses, "Marathon may start it on the outdated volume of a stopped instance "+
			`(if nobody needs that data, "stadion task kill TASK --wipe" removes the instance)`)
	case len(p.resumed) > 0 && (keepsInstances || mustRunOnce(before)):
		clauses = append(clauses, "Marathon would resume its unfinished deployment or launch with an old version")
	}
	return clauses
}

// Leftovers returns the obstacles that no app or pod accounts for: the volumes of deleted apps, job runs and unknown tasks.
// It maps the ID of each owner to a clause. The receiver may be nil.
func (w *WayBack) Leftovers(v *state.View) map[core.PathID]string {
	if w == nil {
		return nil
	}

	clauses := map[core.PathID]string{}
	for i := range v.Instances() {
		if _, isDefined := v.Spec(i.Spec); isDefined && !i.Spec.IsRun() {
			continue
		}

		p := newRevertPlan(w.known, w.before, nil)
		p.addTasks(i, w.record.Version)
		p.addDestroyedVolumes(i)
		switch {
		case len(p.destroyedVolumes) > 0:
			clauses[i.Spec] = "Marathon would destroy its orphaned volumes"
		case len(p.unmanagedTasks) > 0:
			clauses[i.Spec] = unmanagedClause
		}
	}

	p := newRevertPlan(w.known, w.before, nil)
	p.addUnknownTasks(v, w.record.Version)
	if len(p.unmanagedTasks) > 0 {
		clauses[core.Root] = "Marathon could neither see nor kill some of the unknown tasks"
	}
	return clauses
}

// planInstances returns the part of a revert's plan that depends on the volumes and instances of one app or pod.
func (w *WayBack) planInstances(v *state.View, spec core.RunSpec) *revertPlan {
	it := itemOf(spec)
	p := newRevertPlan(w.known, w.before, map[item]core.RunSpec{it: withSizeOf(w.before[it], spec)})

	for i := range v.InstancesOf(it.id) {
		p.addTasks(i, w.record.Version)
		p.addDestroyedVolumes(i)
		p.addOutdatedVolumes(i)
	}
	p.addShrunkReservations(v, it)
	p.addStaleState(v, it, w.volumes[it.id])
	return p
}
