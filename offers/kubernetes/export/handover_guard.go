package export

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"stadion/offers/inspect"
	"stadion/offers/kubernetes"
)

// guardRenewalInterval is the time between two renewals of a guard.
const guardRenewalInterval = 5 * time.Second

var errGuardExpired = errors.New("the command could not reach Kubernetes in time, so the server is undoing the handover")

// guard is the command's hold on a running handover. See handover_tracking.go.
type guard struct {
	api     typedcorev1.ServiceInterface
	service *corev1.Service

	mu        sync.Mutex
	renewedAt time.Time // has no monotonic reading, because that clock stops while a laptop sleeps
}

// createGuard starts a handover. It fails if the member already has a guard.
func createGuard(ctx context.Context, api typedcorev1.ServiceInterface, record *inspect.HandoverRecord) (*guard, error) {
	service, err := kubernetes.NewHandoverService(kubernetes.RoleGuard, record)
	if err != nil {
		return nil, err
	}

	g := &guard{api: api, renewedAt: time.Now().Round(0)}
	g.service, err = api.Create(ctx, service, metav1.CreateOptions{})
	if err != nil {
		return nil, fmt.Errorf("create the Service %s: %w", service.Name, err)
	}
	return g, nil
}

// ownerReferences returns the owner of the objects that are deleted if the handover is undone.
func (g *guard) ownerReferences() []metav1.OwnerReference {
	return []metav1.OwnerReference{{
		APIVersion:         "v1",
		Kind:               "Service",
		Name:               g.service.Name,
		UID:                g.service.UID,
		BlockOwnerDeletion: new(true),
	}}
}

// lastRenewal returns the time at which the last successful renewal began.
func (g *guard) lastRenewal() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.renewedAt
}

// hasExpired reports whether the server may soon undo a handover whose guard was last renewed at the given time.
func hasExpired(renewedAt time.Time) bool {
	return time.Since(renewedAt) > kubernetes.GuardTimeout-guardRenewalInterval
}

// keepRenewing renews the guard until ctx is done or the guard has expired. It returns the reason.
func (g *guard) keepRenewing(ctx context.Context) error {
	for {
		err := sleep(ctx, guardRenewalInterval)
		if err != nil {
			return err
		}
		err = g.renew(ctx, "")
		if errors.Is(err, errGuardExpired) {
			return err
		}
	}
}

// renew renews the guard, and sets its phase unless that is empty. If it succeeds, the server does not undo the handover
// within guardTimeout. It returns errGuardExpired if the server may have started to undo it.
func (g *guard) renew(ctx context.Context, phase string) error {
	g.mu.Lock()
	defer g.mu.Unlock()

	now := time.Now().Round(0)
	if hasExpired(g.renewedAt) {
		return errGuardExpired
	}

	annotations := map[string]string{kubernetes.AnnotationRenewed: now.UTC().Format(time.RFC3339Nano)}
	if phase != "" {
		annotations[kubernetes.AnnotationPhase] = phase
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": g.service.UID, "annotations": annotations}})
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, guardRenewalInterval)
	defer cancel()
	patched, err := g.api.Patch(ctx, g.service.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	switch {
	case apierrors.IsNotFound(err), err == nil && patched.DeletionTimestamp != nil:
		return errGuardExpired
	case err != nil:
		return fmt.Errorf("renew the Service %s: %w", g.service.Name, err)
	}

	g.renewedAt = now
	return nil
}

// sleep waits for a duration. It returns the cause if ctx is done first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
