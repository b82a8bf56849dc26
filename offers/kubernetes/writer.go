package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
)

const (
	// createWorkers and deleteWorkers are the numbers of concurrent create and delete requests. The two kinds have
	// separate workers, so that kills never wait for launches.
	createWorkers, deleteWorkers = 64, 16
	// requestTimeout is the timeout of one write. It is also passed to the API server, which enforces it.
	requestTimeout  = 5 * time.Second
	minGraceSeconds = 1 // minimum grace period; with 0, a pod would be removed before its processes exit
)

// writer creates and deletes pods. It retries each write until the write succeeds, is rejected or is no longer needed.
type writer struct {
	d            *Driver
	createQueue  workqueue.TypedRateLimitingInterface[string]
	deleteQueue  workqueue.TypedRateLimitingInterface[string]
	requestQueue workqueue.TypedRateLimitingInterface[string]

	leaseMu    sync.Mutex
	leaseUntil time.Time // no other server can become the leader before this time

	mu       sync.Mutex
	toCreate map[string]*packedPod  // pods to create, by name
	toDelete map[string]deletion    // pods to delete, by name
	requests map[string]requestFunc // other writes, by description
	done     sync.Cond              // signaled when a write finishes or is abandoned
}

// requestFunc is a write that can be retried.
type requestFunc func(context.Context) error

// deletion is a pending deletion of a pod.
type deletion struct {
	uid   types.UID
	grace *int64 // seconds
}

func newWriter(d *Driver) *writer {
	limit := func() workqueue.TypedRateLimiter[string] {
		return workqueue.NewTypedItemExponentialFailureRateLimiter[string](100*time.Millisecond, 10*time.Second)
	}
	w := &writer{d: d, createQueue: workqueue.NewTypedRateLimitingQueue(limit()),
		deleteQueue: workqueue.NewTypedRateLimitingQueue(limit()), requestQueue: workqueue.NewTypedRateLimitingQueue(limit()),
		toCreate: make(map[string]*packedPod), toDelete: make(map[string]deletion), requests: make(map[string]requestFunc)}
	w.done.L = &w.mu
	return w
}

// run processes the queues until the driver stops.
func (w *writer) run() {
	var running sync.WaitGroup
	for range createWorkers {
		running.Go(func() { runWorker(w.createQueue, w.createOne) })
	}
	for range deleteWorkers {
		running.Go(func() { runWorker(w.deleteQueue, w.deleteOne) })
		running.Go(func() { runWorker(w.requestQueue, w.runRequest) })
	}
	<-w.d.ctx.Done()
	w.createQueue.ShutDown()
	w.deleteQueue.ShutDown()
	w.requestQueue.ShutDown()
	running.Wait()
}

// runWorker processes the items of a queue. A failed item is retried after the delay that the API server suggests, or else
// with exponential backoff.
func runWorker(q workqueue.TypedRateLimitingInterface[string], process func(string) (retry error)) {
	for {
		name, stop := q.Get()
		if stop {
			return
		}
		err := process(name)
		if err == nil {
			q.Forget(name)
		} else if seconds, given := apierrors.SuggestsClientDelay(err); given && seconds > 0 {
			q.AddAfter(name, time.Duration(seconds)*time.Second)
		} else {
			q.AddRateLimited(name)
		}
		q.Done(name)
	}
}

// flush waits until all pending writes have finished or ctx is done.
func (w *writer) flush(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { w.mu.Lock(); defer w.mu.Unlock(); w.done.Broadcast() })
	defer stop()
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.toCreate)+len(w.toDelete)+len(w.requests) > 0 && ctx.Err() == nil {
		w.done.Wait()
	}
	return ctx.Err()
}

// create queues the creation of a pod.
func (w *writer) create(p *corev1.Pod) {
	compact := packPod(p) // packed, because tens of thousands may be queued
	w.mu.Lock()
	w.toCreate[p.Name] = compact
	w.mu.Unlock()
	w.createQueue.Add(p.Name)
}

// delete queues the deletion of a pod, or cancels its pending creation. uid is empty if the pod has not been seen yet.
func (w *writer) delete(name string, uid types.UID, grace *int64) {
	w.mu.Lock()
	w.toDelete[name] = deletion{uid: uid, grace: grace}
	w.mu.Unlock()
	w.deleteQueue.Add(name)
}

// fetchPod queues a read of a pod and passes the result to the driver.
func (w *writer) fetchPod(name string) {
	w.enqueue("get pod "+name, func(ctx context.Context) error {
		found, err := w.d.api.CoreV1().Pods(w.d.cfg.Namespace).Get(ctx, name, metav1.GetOptions{})
		switch {
		case err == nil:
			w.d.enqueue(func() { w.d.onPodFetched(found, time.Now()) })
		case apierrors.IsNotFound(err):
			w.d.enqueue(func() { w.d.onPodNotFound(name) })
			return nil
		}
		return err
	})
}

// enqueue queues a write, replacing any pending write with the same description. Failures are logged.
func (w *writer) enqueue(desc string, request requestFunc) {
	w.mu.Lock()
	w.requests[desc] = request
	w.mu.Unlock()
	w.requestQueue.Add(desc)
}

func (w *writer) runRequest(desc string) error {
	w.mu.Lock()
	request := w.requests[desc]
	w.mu.Unlock()
	if request == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(w.d.ctx, requestTimeout)
	defer cancel()
	err := request(ctx)
	if err != nil {
		w.d.cfg.Log.Warn("Kubernetes request failed", zap.String("request", desc), zap.Error(err))
		if isRetryable(err) {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.requests, desc)
	w.done.Broadcast()
	return nil
}

func (w *writer) createOne(name string) error {
	w.mu.Lock()
	p := w.toCreate[name]
	_, killed := w.toDelete[name]
	if killed {
		delete(w.toCreate, name)
		w.done.Broadcast()
	}
	w.mu.Unlock()
	if p == nil || killed {
		return nil
	}
	ctx, cancel := context.WithTimeout(w.d.ctx, requestTimeout)
	defer cancel()
	if err := w.checkLeadership(ctx); err != nil {
		return err
	}
	created, err := w.postPod(ctx, p.unpack())
	if err != nil && isRetryable(err) {
		w.d.cfg.Log.Warn("failed to create a pod; retrying", zap.String("pod", name), zap.Error(err))
		return err
	}
	w.mu.Lock()
	delete(w.toCreate, name)
	w.done.Broadcast()
	w.mu.Unlock()
	w.d.enqueue(func() { w.d.onCreateResult(name, created, err) })
	return nil
}

// postPod creates a pod, its owner and its Secret. If this installation already has a pod of that name, postPod returns
// the existing pod. Pod names are derived from task IDs, so that pod must come from an earlier attempt at the same
// launch.
func (w *writer) postPod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	err := w.d.checkNotHandedOver(p)
	if err != nil {
		return nil, err
	}
	owner, err := w.d.objects.ownerReference(ctx, p)
	if err != nil {
		return nil, err
	}
	if err := w.d.objects.writeSecret(ctx, p, *owner); err != nil {
		return nil, err
	}
	p.OwnerReferences = []metav1.OwnerReference{*owner}
	created, api := &corev1.Pod{}, w.d.api.CoreV1()
	err = api.RESTClient().Post().Namespace(p.Namespace).Resource("pods").Timeout(requestTimeout).Body(p).Do(ctx).
		Into(created)
	if apierrors.IsAlreadyExists(err) {
		created, err = api.Pods(p.Namespace).Get(ctx, p.Name, metav1.GetOptions{})
		if err == nil && !w.d.owns(created) {
			return nil, errNameTaken("pod", p.Name)
		}
	}
	return created, err
}

// deletePod deletes a pod of this installation. If the UID is not known yet, it reads the pod first, and returns
// NotFound if the pod does not belong to this installation.
func (w *writer) deletePod(ctx context.Context, name string, del deletion) error {
	err := w.d.lease.verify(ctx)
	if err != nil {
		return err
	}
	pods := w.d.api.CoreV1().Pods(w.d.cfg.Namespace)
	if del.uid == "" {
		found, err := pods.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if !w.d.owns(found) {
			return apierrors.NewNotFound(corev1.Resource("pods"), name)
		}
		del.uid = found.UID
	}
	return pods.Delete(ctx, name, metav1.DeleteOptions{GracePeriodSeconds: del.grace,
		Preconditions: &metav1.Preconditions{UID: &del.uid}})
}

func (w *writer) deleteOne(name string) error {
	w.mu.Lock()
	del, pending := w.toDelete[name]
	creating := w.toCreate[name] != nil
	w.mu.Unlock()
	if !pending { // already deleted before this retry
		return nil
	}
	if creating {
		return errCreatePending // createOne will see the deletion and cancel the creation
	}
	ctx, cancel := context.WithTimeout(w.d.ctx, requestTimeout)
	defer cancel()
	err := w.deletePod(ctx, name, del)
	if err != nil && isRetryable(err) {
		w.d.cfg.Log.Warn("failed to delete a pod; retrying", zap.String("pod", name), zap.Error(err))
		return err
	}
	w.mu.Lock()
	if w.toDelete[name] == del { // otherwise, a different deletion was requested in the meantime
		delete(w.toDelete, name)
	}
	w.done.Broadcast()
	w.mu.Unlock()
	if apierrors.IsNotFound(err) {
		w.d.enqueue(func() { w.d.onPodNotFound(name) })
	}
	return nil
}

// checkLeadership returns an error unless this server is certain to remain the leader for the duration of a request.
// Without this check, a pod could be created after the next leader has already listed the pods.
func (w *writer) checkLeadership(ctx context.Context) error {
	err := w.d.lease.verify(ctx)
	if err != nil || w.d.cfg.Extend == nil {
		return err
	}
	w.leaseMu.Lock()
	defer w.leaseMu.Unlock()
	if time.Until(w.leaseUntil) >= requestTimeout {
		return nil
	}
	until, err := w.d.cfg.Extend(ctx)
	if err != nil {
		return err
	}
	if w.leaseUntil = until; time.Until(until) < requestTimeout {
		return errShortLease
	}
	return nil
}

var errShortLease = fmt.Errorf("the etcd lease must last longer than %s; increase --etcd_lease_ttl", requestTimeout)

var errCreatePending = errors.New("the pod is still being created")

// isRetryable reports whether a request should be retried after err. The outcome of a request that timed out is unknown,
// but retrying is safe because object names are deterministic.
func isRetryable(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return true // the API server did not respond
	}
	code := status.Status().Code
	return code == 429 || code >= 500
}
