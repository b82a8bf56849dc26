package kubernetes

import (
	"cmp"
	"context"
	"maps"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// This file compares the scheduler's volumes with the claims in the namespace. Administrators delete and replace claims without
// Stadion, for example to restore a snapshot.

// publishClaims sends the states of the claims to the scheduler if they have changed.
func (c *cluster) publishClaims() {
	// Most clusters have no claims, and need not pay for a scan of all instances.
	if !c.connected || len(c.namespaceClaims)+len(c.claimReport) == 0 {
		return
	}

	if report := c.reviewClaims(); !maps.Equal(report, c.claimReport) {
		c.claimReport = report
		c.emit(report)
	}
}

// reviewClaims returns the claims of the scheduler's volumes, and those that record their own destruction. It also adopts replaced
// claims, and withdraws discarded volumes from the offers.
func (c *cluster) reviewClaims() offers.Claims {
	report := make(offers.Claims)
	for _, r := range c.reservations {
		for name, claim := range r.claims {
			if claim.Annotations[annotationDestroyed] == "" {
				continue
			}
			if record, err := claimRecordOf(claim); err == nil {
				report[record.Volume.Disk.PersistenceID] = core.Claim{Name: name, State: c.stateOf(claim), WasDestroyed: true}
			}
		}
	}
	if c.cfg.Residents == nil {
		return report
	}

	for i, spec := range c.cfg.Residents() {
		if r := c.reservations[i.Reservation.ID]; r != nil {
			c.followInstance(r, i)
			c.nameClaims(r, i.Spec)
		}

		for n, v := range i.Reservation.Volumes {
			name := translate.ClaimName(v.ID)
			claim := c.namespaceClaims[name]
			if claim == nil && i.Reservation.IsUnused { // Its creation is still pending.
				continue
			}

			// The instance now records what happens to the volume, and an earlier release must not act on an outdated mark.
			if report[v.ID].WasDestroyed && i.Goal != core.GoalDecommissioned {
				c.writer.unmarkClaim(name)
			}
			if spec != nil && i.IsScheduled() && c.canAdopt(claim) {
				c.adoptClaim(claim, spec, i, n)
			}
			report[v.ID] = core.Claim{Name: name, State: c.stateOf(claim)}
		}
	}
	return report
}

// stateOf returns the state of a claim, which is nil if it does not exist.
func (c *cluster) stateOf(claim *corev1.PersistentVolumeClaim) core.ClaimState {
	switch {
	case claim == nil:
		return core.ClaimMissing
	case claim.DeletionTimestamp != nil:
		return core.ClaimTerminating
	case !c.isOwnClaim(claim):
		return core.ClaimForeign
	case claim.Spec.VolumeName == "":
		return core.ClaimPending
	}
	return core.ClaimBound
}

// followInstance adjusts the offers of a reservation to what its instance still needs.
func (c *cluster) followInstance(r *reservation, i *core.Instance) {
	// The volumes must be offered for their destruction even if other pods have taken the room of the instance.
	if i.IsDestructionDue() {
		r.Beside, r.spare = nil, nil
	}
	if r.isDiscarded == i.IsDiscarded() {
		return
	}

	// The node's offer either withholds the room of the reservation, or lacks its volumes.
	r.isDiscarded = i.IsDiscarded()
	if n := c.nodeFor(r); n != nil {
		c.rescind(n)
	}
	c.reofferReservation(r)
}

// nameClaims gives the claims of a reservation the recommended labels and the annotation of their app, so that a backup by label
// includes them. A claim may be older than the labels, or come from the copy of a move. Labels that an administrator has set stay.
func (c *cluster) nameClaims(r *reservation, app core.PathID) {
	if r.namedAfter == app {
		return
	}
	r.namedAfter = app

	for name, claim := range r.claims {
		formerApp := core.PathID(claim.Annotations[translate.AnnotationApp])
		former, labels := translate.RecommendedLabels(formerApp), translate.RecommendedLabels(app)
		maps.DeleteFunc(labels, func(key, value string) bool {
			current, exists := claim.Labels[key]
			return current == value || (exists && current != former[key])
		})
		if len(labels) > 0 || formerApp != app {
			c.writer.nameClaim(name, app, labels)
		}
	}
}

// nameClaim queues a write that adds labels to a claim and annotates it with its app.
func (w *writer) nameClaim(name string, app core.PathID, labels map[string]string) {
	w.changeClaim("name claim ", name, func(ctx context.Context, uid types.UID) error {
		annotations := map[string]core.PathID{translate.AnnotationApp: app}
		return w.patchClaim(ctx, name, map[string]any{"uid": uid, "labels": labels, "annotations": annotations})
	})
}

// canAdopt reports whether a claim lacks Stadion's records and belongs to no other installation.
func (c *cluster) canAdopt(claim *corev1.PersistentVolumeClaim) bool {
	return c.stateOf(claim) == core.ClaimForeign && cmp.Or(claim.Labels[translate.LabelFramework], c.framework) == c.framework
}

// adoptClaim makes a claim hold the nth volume of an instance. The claim's name contains a hash of the volume's ID, so an
// administrator must have created it for that volume.
func (c *cluster) adoptClaim(claim *corev1.PersistentVolumeClaim, spec core.RunSpec, i *core.Instance, n int) {
	others, volumes := offers.ReservedResources(spec, i, c.cfg.HostPorts.Begin)
	record := claimRecord{Reservation: i.Reservation.ID, Role: i.Role, Node: i.Agent.ID, Beside: others, Volume: volumes[n]}

	adopted := c.newClaim(&volumes[n], record.encode())
	adopted.ResourceVersion = claim.ResourceVersion
	c.writer.labelClaim(adopted)
}

// labelClaim queues a write that adds labels and annotations to an existing claim, unless its resource version has changed.
func (w *writer) labelClaim(claim *corev1.PersistentVolumeClaim) {
	metadata := map[string]any{"resourceVersion": claim.ResourceVersion, "labels": claim.Labels, "annotations": claim.Annotations}

	w.enqueue("adopt claim "+claim.Name, func(ctx context.Context) error {
		err := w.d.writeAsLeader(ctx, func(ctx context.Context) error { return w.patchClaim(ctx, claim.Name, metadata) })
		if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
			return nil // The next review decides again.
		}

		w.d.recordWrite(core.PathID(claim.Annotations[translate.AnnotationApp]), writeClaim, err)
		if isRejection(err) {
			return nil
		}
		if err == nil {
			w.d.cfg.Log.Info("adopted a replaced PersistentVolumeClaim", zap.String("claim", claim.Name))
		}
		return err
	})
}

// unmarkClaim queues the removal of annotationDestroyed.
func (w *writer) unmarkClaim(name string) {
	w.changeClaim("unmark claim ", name, func(ctx context.Context, uid types.UID) error {
		return w.annotateClaim(ctx, name, uid, annotationDestroyed, nil)
	})
}
