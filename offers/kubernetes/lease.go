package kubernetes

import (
	"context"
	"fmt"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	leaseName = "stadion"
	// annotationStore says on the Lease which state its holder leads with: a copy of it must not lead, too.
	annotationStore = "stadion.io/store"
	renewInterval   = 10 * time.Second
	// silence is how long the API server may be silent until the connection counts as lost, as for a Mesos master.
	silence = 75 * time.Second
)

// registration is the Lease by which servers of one framework know of each other (K-25): taking it is what SUBSCRIBE
// is at a Mesos master, renewing it the heartbeat.
type registration struct {
	d    *Driver
	last *coordinationv1.Lease
	// interrupted: a renewal has failed, or has found another Lease than the one before. Either may be a restore.
	interrupted bool
}

// replacedError: another server has registered this framework.
type replacedError struct{ holder string }

func (e *replacedError) Error() string {
	return "the framework failed over: " + e.holder + " has taken it"
}

// take makes this server the holder. It fails while a server that keeps its state in another etcd renews the Lease.
func (r *registration) take(ctx context.Context) error {
	api, cfg := r.d.api.CoordinationV1().Leases(r.d.cfg.Namespace), &r.d.cfg
	for {
		old, err := api.Get(ctx, leaseName, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return r.make(ctx)
		}
		if err != nil {
			return fmt.Errorf("read the Lease %s: %w", leaseName, err)
		}
		if _, ours := old.Annotations[annotationStore]; !ours && holder(old) != "" {
			return fmt.Errorf("the Lease %s in the namespace %s was not created by Stadion and is held by %s; "+
				"delete it or use another --kubernetes_namespace", leaseName, cfg.Namespace, holder(old))
		}
		if other := old.Annotations[annotationStore]; other != cfg.Store && r.renewed(ctx, old) {
			return fmt.Errorf("the server %s runs apps in the namespace %s with the state in another etcd (%s; here: %s). "+
				"Stop it first, if this one is to go on, or give this one another --kubernetes_namespace", holder(old), cfg.Namespace, other, cfg.Store)
		}
		r.sign(old)
		if r.last, err = api.Update(ctx, old, metav1.UpdateOptions{}); !apierrors.IsConflict(err) {
			return err
		}
	}
}

// renewed tells whether the holder of a Lease lives: whether it changes within the time for two renewals.
func (r *registration) renewed(ctx context.Context, old *coordinationv1.Lease) bool {
	watch, err := r.d.api.CoordinationV1().Leases(r.d.cfg.Namespace).Watch(ctx, metav1.ListOptions{
		FieldSelector: "metadata.name=" + leaseName, ResourceVersion: old.ResourceVersion})
	if err != nil {
		return true // try again rather than lead twice
	}
	defer watch.Stop()
	select {
	case _, changed := <-watch.ResultChan():
		return changed
	case <-time.After(2*renewInterval + renewInterval/2):
		return false
	case <-ctx.Done():
		return true
	}
}

func (r *registration) make(ctx context.Context) error {
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: leaseName}}
	r.sign(l)
	made, err := r.d.api.CoordinationV1().Leases(r.d.cfg.Namespace).Create(ctx, l, metav1.CreateOptions{})
	if err == nil {
		r.last = made
	}
	return err
}

func (r *registration) sign(l *coordinationv1.Lease) {
	l.Annotations = map[string]string{annotationStore: r.d.cfg.Store}
	l.Spec = coordinationv1.LeaseSpec{HolderIdentity: &r.d.cfg.Address, RenewTime: new(metav1.NowMicro()),
		LeaseDurationSeconds: new(int32(silence.Seconds()))}
}

// holder is who signed a Lease, empty if somebody took the name out.
func holder(l *coordinationv1.Lease) string {
	if l.Spec.HolderIdentity == nil {
		return ""
	}
	return *l.Spec.HolderIdentity
}

// renew keeps the Lease. One that is missing, as after the deletion of its namespace, is made again (K-28).
func (r *registration) renew(ctx context.Context) error {
	api := r.d.api.CoordinationV1().Leases(r.d.cfg.Namespace)
	next := r.last.DeepCopy()
	r.sign(next)
	now, err := api.Update(ctx, next, metav1.UpdateOptions{})
	r.interrupted = r.interrupted || err != nil && !apierrors.IsNotFound(err)
	if apierrors.IsConflict(err) { // somebody changed or deleted it, or the answer to an earlier renewal was lost
		now, err = api.Get(ctx, leaseName, metav1.GetOptions{})
		if other := holder(now); err == nil && other != "" &&
			(other != r.d.cfg.Address || now.Annotations[annotationStore] != r.d.cfg.Store) {
			return &replacedError{other}
		}
	}
	switch {
	case err == nil:
		r.last = now
	case apierrors.IsNotFound(err):
		if err := r.make(ctx); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
			return fmt.Errorf("make the Lease %s anew: %w", leaseName, err)
		}
		// without its namespace there is no Lease, and nobody else can take it
	default:
		return fmt.Errorf("renew the Lease %s: %w", leaseName, err)
	}
	return nil
}

// keep renews the Lease until the driver ends, and tells it what came of that.
func (r *registration) keep(ctx context.Context) {
	tick := time.NewTicker(renewInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		request, cancel := context.WithTimeout(ctx, renewInterval)
		err := r.renew(request)
		cancel()
		if err == nil && r.interrupted {
			r.interrupted = false
			r.d.do(r.d.listAgain)
		}
		r.d.do(func() { r.d.renewed(err) })
	}
}
