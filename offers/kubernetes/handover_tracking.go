package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
)

// This file is the server's side of a handover. The command line (package export) creates the exported objects with the
// operator's permissions, but the leader decides the outcome, so that it does not depend on the command surviving.
//
// A handover uses two Services, because the server already watches and may delete all Services of its namespace:
//
//   - The guard exists while the handover is in progress. It owns every object that the command creates, and the
//     command renews it. The leader commits the handover by deleting only the guard, and undoes it by deleting the
//     guard together with everything that it owns.
//   - The forwarder outlives a committed handover. It keeps the record and exposes the app to the gateways.
//
// The command changes Stadion's state only once, when it deletes the definition. That deletion is the commit point.
const (
	LabelHandover      = "stadion.io/handover" // roleGuard or roleForwarder
	annotationHandover = "stadion.io/handover" // the inspect.HandoverRecord, as JSON
	// AnnotationPhase is set on the guard. While it is empty, the gateways send the traffic to Stadion's pods.
	AnnotationPhase   = "stadion.io/handover-phase"
	AnnotationRenewed = "stadion.io/handover-renewed" // changes with each renewal of the guard
	// annotationHandedOver marks a claim of an exported workload. Stadion never deletes such a claim.
	annotationHandedOver = "stadion.io/handed-over"

	RoleGuard     = "guard"
	RoleForwarder = "forwarder"

	PhaseForwarding = "forwarding" // the nodes have had time to set up the forwarder, so the gateways may use it
	PhaseCommitting = "committing" // the command is about to delete the definition
	PhaseCanceled   = "canceled"

	// GuardTimeout is the time without a renewal after which the leader undoes a handover.
	GuardTimeout = 30 * time.Second
	// TrafficDelay is the time that clients need to follow a change of the forwarder. The gateways poll every 5 seconds,
	// and their DNS records are cached for another 5 seconds.
	TrafficDelay = 15 * time.Second
)

var _ inspect.HandoverLister = (*Driver)(nil)

// HandoverState is one handover as the cluster shows it. At least one of guard and forwarder is set.
type HandoverState struct {
	record           inspect.HandoverRecord
	guard, forwarder *corev1.Service
	idle             time.Duration // time for which this leader has seen no change of the guard
	hasDefinition    bool          // Stadion has the app, pod or job; set only if there is a guard
}

// guardSighting records when this leader first saw a version of a guard. No clock of another machine is involved.
type guardSighting struct {
	version string
	since   time.Time
}

// handoverIndex is an immutable view of all handovers.
type handoverIndex struct {
	list   []inspect.Handover
	byKey  map[string]*inspect.Handover
	claims map[string]core.PathID // the app of each claim that a handover keeps
}

// handoverKey identifies the handover of an app or pod, or of the job with a path.
func handoverKey(id core.PathID, isJob bool) string {
	if isJob {
		return "job " + string(id)
	}
	return string(id)
}

// HandoverServiceName returns the name of a guard or a forwarder.
func HandoverServiceName(role string, r *inspect.HandoverRecord) string {
	return translate.ObjectName(r.ID+"/"+core.PathID(role), role+" "+handoverKey(r.ID, r.Job != ""))
}

// IsCommitted reports whether the app belongs to Kubernetes for good.
func (h *HandoverState) IsCommitted() bool {
	if h.guard == nil {
		return len(h.forwarder.OwnerReferences) == 0
	}
	return h.guard.Annotations[AnnotationPhase] == PhaseCommitting && !h.hasDefinition
}

// abandonedFor returns how long ago a handover that is not committed was canceled or timed out. The result is negative
// while the handover is in progress.
func (h *HandoverState) abandonedFor() time.Duration {
	if h.guard == nil || h.guard.DeletionTimestamp != nil || h.guard.Annotations[AnnotationPhase] == PhaseCanceled {
		return h.idle
	}
	return h.idle - GuardTimeout
}

// isUndoDue reports whether the exported objects must be deleted now. If they may have received traffic beside
// Stadion's pods, they stay until the clients have returned to those pods.
func (h *HandoverState) isUndoDue() bool {
	if h.forwarder != nil && !h.record.StopsFirst {
		return h.abandonedFor() >= TrafficDelay
	}
	return h.abandonedFor() >= 0
}

// Describe returns the state that the API reports. The existing argument holds all Services by name.
func (h *HandoverState) Describe(existing map[string]*corev1.Service) inspect.Handover {
	out := inspect.Handover{
		HandoverRecord: h.record,
		IsComplete:     h.IsCommitted(),
		Forwarder:      HandoverServiceName(RoleForwarder, &h.record),
	}
	if h.forwarder == nil || len(h.forwarder.Spec.Ports) == 0 {
		return out
	}
	if !out.IsComplete {
		isForwarding := h.abandonedFor() < 0 && h.guard.Annotations[AnnotationPhase] != ""
		if !isForwarding {
			return out
		}
	}

	// Prefer the app's own Service, because clients may cache its address for longer than the forwarder exists.
	out.ClusterIPs = h.forwarder.Spec.ClusterIPs
	if own := existing[h.record.Service]; own != nil && len(own.Spec.ClusterIPs) > 0 && own.Spec.ClusterIP != corev1.ClusterIPNone {
		out.ClusterIPs = own.Spec.ClusterIPs
	}

	for _, p := range h.forwarder.Spec.Ports {
		index, isValid := PortIndex(p.Name)
		if !isValid {
			continue
		}
		for len(out.Ports) <= index {
			out.Ports = append(out.Ports, 0)
			out.NodePorts = append(out.NodePorts, 0)
		}
		out.Ports[index] = int(p.Port)
		out.NodePorts[index] = int(p.NodePort)
	}
	return out
}

// PortIndex returns the index in a name from translate.PortName. It reports false if the name does not have that form.
func PortIndex(name string) (int, bool) {
	var index uint16
	_, err := fmt.Sscanf(name, "port%d", &index)
	return int(index), err == nil
}

// FindHandovers returns the handovers that the Services describe, by handoverKey. A Service with an invalid record or
// another name, such as an administrator's copy, is ignored.
func FindHandovers(existing map[string]*corev1.Service) map[string]*HandoverState {
	found := make(map[string]*HandoverState)
	for name, s := range existing {
		role := s.Labels[LabelHandover]
		if role != RoleGuard && role != RoleForwarder {
			continue
		}

		var record inspect.HandoverRecord
		err := json.Unmarshal([]byte(s.Annotations[annotationHandover]), &record)
		if err != nil || name != HandoverServiceName(role, &record) {
			continue
		}

		key := handoverKey(record.ID, record.Job != "")
		if found[key] == nil {
			found[key] = &HandoverState{record: record}
		}
		if role == RoleGuard {
			found[key].guard = s
		} else {
			found[key].forwarder = s
		}
	}
	return found
}

// publishHandovers updates the driver's view of the handovers, and returns their states.
func (c *serviceController) publishHandovers(existing map[string]*corev1.Service, now time.Time) map[string]*HandoverState {
	states := FindHandovers(existing)
	sightings := make(map[types.UID]guardSighting)
	index := &handoverIndex{byKey: make(map[string]*inspect.Handover), claims: make(map[string]core.PathID)}
	for key, h := range states {
		if h.guard != nil {
			seen := c.guards[h.guard.UID]
			if seen.version != h.guard.ResourceVersion {
				seen = guardSighting{h.guard.ResourceVersion, now}
			}
			sightings[h.guard.UID] = seen
			h.idle = now.Sub(seen.since)
			h.hasDefinition = c.d.cfg.HasDefinition(h.record.ID, h.record.Job)
		}

		described := h.Describe(existing)
		index.list = append(index.list, described)
		index.byKey[key] = &described
		for _, claim := range h.record.Claims {
			index.claims[claim] = h.record.ID
		}
	}

	slices.SortFunc(index.list, func(a, b inspect.Handover) int { return cmp.Compare(a.ID, b.ID) })
	c.guards = sightings
	c.d.handovers.Store(index)
	return states
}

// listHandoverWrites returns the requests that commit or undo handovers.
func (c *serviceController) listHandoverWrites(states map[string]*HandoverState, existing map[string]*corev1.Service) (
	writes []serviceWrite) {
	for _, h := range states {
		if h.guard == nil || h.guard.DeletionTimestamp != nil {
			continue
		}

		switch {
		case h.IsCommitted():
			writes = append(writes, serviceWrite{h.guard.Name, func(ctx context.Context) error {
				return c.commitHandover(ctx, h, existing)
			}})
		case h.isUndoDue():
			// In the foreground, the guard outlives the exported pods. Stadion's pods therefore never share a claim
			// with them.
			writes = append(writes, serviceWrite{h.guard.Name, func(ctx context.Context) error {
				return c.deleteGuard(ctx, h.guard, metav1.DeletePropagationForeground)
			}})
		}
	}
	return writes
}

// commitHandover marks the claims of an app, releases its Services, and then detaches the exported objects from the guard.
// The claims are released when the scheduler destroys their volumes. That waits for an offer, which a full node may not
// make until after the forwarder has been deleted.
func (c *serviceController) commitHandover(ctx context.Context, h *HandoverState, existing map[string]*corev1.Service) error {
	mark := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: "true"}}}`, annotationHandedOver)
	for _, name := range h.record.Claims {
		cached, exists, _ := c.d.objects.claims.GetByKey(c.d.cfg.Namespace + "/" + name)
		if exists && cached.(metav1.Object).GetAnnotations()[annotationHandedOver] != "" {
			continue // An earlier attempt has run out of time after this claim.
		}
		_, err := c.d.writer.claims().Patch(ctx, name, types.MergePatchType, mark, metav1.PatchOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}

	for name, s := range existing {
		if h.record.Job != "" || !c.d.ownsForApp(s, h.record.ID) {
			continue
		}
		_, err := c.d.api.core.Services(c.d.cfg.Namespace).Patch(ctx, name, types.MergePatchType, releasePatch(s.UID),
			metav1.PatchOptions{})
		if err != nil {
			return err
		}
	}

	return c.deleteGuard(ctx, h.guard, metav1.DeletePropagationOrphan)
}

// deleteGuard deletes a guard unless the command has renewed it in the meantime.
func (c *serviceController) deleteGuard(ctx context.Context, guard *corev1.Service, policy metav1.DeletionPropagation) error {
	err := c.d.api.core.Services(c.d.cfg.Namespace).Delete(ctx, guard.Name, metav1.DeleteOptions{PropagationPolicy: &policy,
		Preconditions: &metav1.Preconditions{UID: &guard.UID, ResourceVersion: &guard.ResourceVersion}})
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}

// releasePatch returns the merge patch after which an object no longer belongs to Stadion.
func releasePatch(uid types.UID) []byte {
	return fmt.Appendf(nil, `{"metadata": {"uid": %q, "labels": {%q: null}, "annotations": {%q: null}}}`, uid, translate.LabelFramework,
		annotationVersion)
}

// Handovers implements inspect.HandoverLister.
func (d *Driver) Handovers() ([]inspect.Handover, error) {
	index := d.handovers.Load()
	if index == nil {
		return nil, errors.New("the Services have not been listed yet")
	}
	return index.list, nil
}

// handoverOf returns the handover of an app, a pod or the job of a run, or nil if there is none.
func (d *Driver) handoverOf(spec core.PathID) *inspect.Handover {
	index := d.handovers.Load()
	switch {
	case index == nil:
		return nil
	case spec.IsRun():
		return index.byKey[handoverKey(core.JobsRoot+spec.Parent(), true)]
	}
	return index.byKey[handoverKey(spec, false)]
}

// handedOverOwner returns the app whose handover keeps a claim, or "" if there is none.
func (d *Driver) handedOverOwner(claim string) core.PathID {
	if index := d.handovers.Load(); index != nil {
		return index.claims[claim]
	}
	return ""
}

// checkNotHandedOver returns an error that is not retried if a new pod would run beside the exported workload of its app.
// This also stops a definition that a restored backup has brought back.
func (d *Driver) checkNotHandedOver(p *corev1.Pod) error {
	h := d.handoverOf(core.PathID(p.Annotations[translate.AnnotationApp]))
	if h == nil {
		return nil
	}
	mayRunTwice := !h.IsComplete && !h.StopsFirst
	if mayRunTwice {
		return nil
	}

	message := fmt.Sprintf("%s is being handed over to plain Kubernetes and must not run twice", h.ID)
	if h.IsComplete {
		message = fmt.Sprintf("%s was handed over to plain Kubernetes and runs there; delete it from Stadion, "+
			"which keeps its workload, Service and claims", h.ID)
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: http.StatusConflict, Message: message}}
}

// NewHandoverService returns a guard or a forwarder without ports.
func NewHandoverService(role string, record *inspect.HandoverRecord) (*corev1.Service, error) {
	data, err := json.Marshal(record)
	return &corev1.Service{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: metav1.ObjectMeta{
			Name:        HandoverServiceName(role, record),
			Labels:      map[string]string{LabelHandover: role},
			Annotations: map[string]string{annotationHandover: string(data)},
		},
		Spec: corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone},
	}, err
}
