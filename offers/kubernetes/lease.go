package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/offers/fence"
)

const (
	leaseName = "stadion"
	// verifyInterval is how long writes may rely on one reading of the Lease.
	verifyInterval = time.Second
	renewInterval  = fence.HeartbeatInterval
	// connectionTimeout is how long the API server may be unresponsive before the connection counts as lost. The same timeout
	// applies to a Mesos master.
	connectionTimeout = 75 * time.Second
)

// leaseKeeper manages the Lease through which the servers of one framework detect each other. Acquiring the Lease
// corresponds to SUBSCRIBE on Mesos, and renewing it corresponds to the heartbeat.
type leaseKeeper struct {
	d    *Driver
	last *coordinationv1.Lease
	// needsRelist is set when a renewal has failed or has found that the Lease was changed. Either event can mean that
	// the cluster was restored from a backup, so the next successful renewal makes all informers list their objects
	// again.
	needsRelist bool

	lost chan struct{} // makes renewLoop settle a loss that verify has found

	verifyMu   sync.Mutex
	verifiedAt time.Time // start of the last request that showed no other holder
}

// replacedError means that another server has registered this framework.
type replacedError struct{ holder string }

func (e *replacedError) Error() string {
	return "the framework failed over: " + e.holder + " has taken over"
}

// HolderReader returns a function that reads the holder of the namespace's Lease without changing anything.
func HolderReader(cfg Config) fence.Reader {
	return func(ctx context.Context) (fence.Holder, error) {
		api, err := cfg.newClient(0)
		if err != nil {
			return fence.Holder{}, err
		}
		lease, err := getLease(ctx, api, cfg.Namespace)
		return holderOf(lease), err
	}
}

// getLease returns the Lease, or nil if there is none. It returns an error if another program holds the Lease.
func getLease(ctx context.Context, api *clientset, namespace string) (*coordinationv1.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()

	l, err := api.coordination.Leases(namespace).Get(ctx, leaseName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("get Lease %s: %w", leaseName, err)
	case l.Annotations[fence.Key] == "" && leaseHolder(l) != "":
		return nil, fmt.Errorf("the Lease %s in the namespace %s was not created by Stadion and is held by %s; "+
			"delete it or use another --kubernetes_namespace", leaseName, namespace, leaseHolder(l))
	}
	return l, nil
}

func holderOf(l *coordinationv1.Lease) fence.Holder {
	if l == nil || leaseHolder(l) == "" {
		return fence.Holder{Presence: fence.Vacant}
	}
	return fence.Holder{Claim: fence.ParseClaim(l.Annotations[fence.Key]), Presence: fence.Connected}
}

// acquire makes this server the holder of the Lease if the fence admits it. It replaces only the version of the Lease
// that the fence has judged.
func (r *leaseKeeper) acquire(ctx context.Context) error {
	cfg := &r.d.cfg
	for {
		var old *coordinationv1.Lease
		err := cfg.Gate.Admit(ctx, func(ctx context.Context) (h fence.Holder, err error) {
			old, err = getLease(ctx, r.d.api, cfg.Namespace)
			return holderOf(old), err
		})
		if isLostRace(err) {
			continue
		}
		if err != nil {
			return err
		}

		err = r.replace(ctx, old)
		if isLostRace(err) {
			continue
		}
		if err != nil {
			return err
		}

		return cfg.Gate.Enter(ctx, nil)
	}
}

// isLostRace reports whether a write failed because another client has changed or created the object first.
func isLostRace(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err)
}

// replace writes this server's claim to a Lease, or creates the Lease if old is nil.
func (r *leaseKeeper) replace(ctx context.Context, old *coordinationv1.Lease) error {
	if old == nil {
		return r.create(ctx)
	}

	r.setHolder(old)
	updated, err := r.d.api.coordination.Leases(r.d.cfg.Namespace).Update(ctx, old, metav1.UpdateOptions{})
	if err != nil {
		return err
	}
	r.last = updated
	return nil
}

// isHeldByOther reports whether another server or another term holds a Lease, which may be nil.
func (r *leaseKeeper) isHeldByOther(l *coordinationv1.Lease) bool {
	h := holderOf(l)
	if h.Presence == fence.Vacant {
		return false
	}
	return leaseHolder(l) != r.d.cfg.Address || h.Term != r.d.cfg.Gate.NextClaim().Term
}

// verify returns an error if another server holds the Lease. Unlike Mesos, Kubernetes accepts the writes of a displaced
// scheduler, so writers must call it first. The error is always retryable. verify is safe for concurrent use.
func (r *leaseKeeper) verify(ctx context.Context) error {
	r.verifyMu.Lock()
	defer r.verifyMu.Unlock()

	start := time.Now()
	if r.d.cfg.Gate == nil || start.Sub(r.verifiedAt) < verifyInterval {
		return nil
	}

	l, err := getLease(ctx, r.d.api, r.d.cfg.Namespace)
	if err != nil {
		return errors.New(err.Error()) // The status code of this request says nothing about the write.
	}
	if r.isHeldByOther(l) {
		select {
		case r.lost <- struct{}{}:
		default:
		}
		return &replacedError{leaseHolder(l)}
	}

	r.verifiedAt = start
	return nil
}

// reacquire lets the fence settle the loss of the Lease. It returns nil if the Lease has been taken back.
func (r *leaseKeeper) reacquire(ctx context.Context, loss error) error {
	r.d.enqueue(func() {
		r.d.online.Store(false)
		r.d.markDisconnected(loss.Error())
	})

	err := r.acquire(ctx)
	if errors.Is(err, fence.ErrSuperseded) {
		return loss
	}
	return err
}

func (r *leaseKeeper) create(ctx context.Context) error {
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Name: leaseName}}
	r.setHolder(l)
	created, err := r.d.api.coordination.Leases(r.d.cfg.Namespace).Create(ctx, l, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	r.last = created
	return nil
}

func (r *leaseKeeper) setHolder(l *coordinationv1.Lease) {
	l.Annotations = map[string]string{fence.Key: r.d.cfg.Gate.NextClaim().String()}
	l.Spec = coordinationv1.LeaseSpec{
		HolderIdentity:       &r.d.cfg.Address,
		RenewTime:            new(metav1.NowMicro()),
		LeaseDurationSeconds: new(int32(connectionTimeout.Seconds())),
	}
}

// leaseHolder returns the holder of a Lease, or "" if it has none.
func leaseHolder(l *coordinationv1.Lease) string {
	if l.Spec.HolderIdentity == nil {
		return ""
	}
	return *l.Spec.HolderIdentity
}

// renew renews the Lease. It recreates a missing Lease, for example after its namespace was deleted.
func (r *leaseKeeper) renew(ctx context.Context) error {
	api := r.d.api.coordination.Leases(r.d.cfg.Namespace)
	next := r.last.DeepCopy()
	r.setHolder(next)

	current, err := api.Update(ctx, next, metav1.UpdateOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		r.needsRelist = true
	}
	if apierrors.IsConflict(err) { // the Lease was changed or deleted, or a renewal's response was lost
		current, err = api.Get(ctx, leaseName, metav1.GetOptions{})
		if err == nil && r.isHeldByOther(current) {
			return &replacedError{leaseHolder(current)}
		}
	}

	switch {
	case err == nil:
		r.last = current
	case apierrors.IsNotFound(err):
		if err := r.create(ctx); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
			return fmt.Errorf("recreate Lease %s: %w", leaseName, err)
		}
		// If the namespace is missing, the Lease cannot be created. That is not an error here, because no other server
		// can acquire the Lease either.
	default:
		return fmt.Errorf("renew Lease %s: %w", leaseName, err)
	}
	return nil
}

// renewLoop renews the Lease until the driver stops, and reports each result to the driver.
func (r *leaseKeeper) renewLoop(ctx context.Context) {
	tick := time.NewTicker(renewInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-r.lost:
		case <-ctx.Done():
			return
		}

		request, cancel := context.WithTimeout(ctx, writeTimeout)
		err := r.renew(request)
		cancel()
		if _, isReplaced := errors.AsType[*replacedError](err); isReplaced && r.d.cfg.Gate != nil {
			err = r.reacquire(ctx, err)
		}

		if err == nil && r.needsRelist {
			r.needsRelist = false
			r.d.enqueue(r.d.relistAll)
		}
		r.d.enqueue(func() { r.d.onLeaseRenewal(err) })
	}
}
