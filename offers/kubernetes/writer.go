package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/flowcontrol"
	"k8s.io/client-go/util/workqueue"

	"stadion/core"
	"stadion/core/ctxtime"
)

const (
	// createWorkers and deleteWorkers are the numbers of concurrent create and delete requests. The two kinds have
	// separate workers, so that kills never wait for launches.
	createWorkers, deleteWorkers = 64, 16
	// requestTimeout is the timeout of a read. The etcd lease must also last this long when a write begins.
	requestTimeout = 5 * time.Second
	// writeTimeout is the timeout of one write. The API server allows a write and its admission webhooks 34 s.
	writeTimeout = 35 * time.Second
	// maxPostponement is how long the creation of a pod is retried before the launch returns to the scheduler, which then
	// uses the current nodes, patches and secrets.
	maxPostponement          = time.Minute
	rejectedRetriesPerSecond = 20
	minGraceSeconds          = 1 // minimum grace period; with 0, a pod would be removed before its processes exit
)

// writer creates and deletes pods. It retries a rejected write too, because quotas, policies and credentials change.
type writer struct {
	d            *Driver
	createQueue  workqueue.TypedRateLimitingInterface[string]
	deleteQueue  workqueue.TypedRateLimitingInterface[string]
	requestQueue workqueue.TypedRateLimitingInterface[string]

	rejectedRetries flowcontrol.RateLimiter // limits the load that rejected pods put on the admission webhooks

	leaseMu    sync.Mutex
	leaseUntil time.Time // no other server can become the leader before this time

	mu        sync.Mutex
	toCreate  map[string]*creation    // pods to create, by name
	postponed map[string]time.Time    // time of the first rejection of each pod in toCreate that has had one
	overQuota map[string]*creation    // for each app, the entry of toCreate with the oldest configuration that a quota has rejected
	toDelete  map[string]deletion     // pods to delete, by name
	requests  map[string]*requestFunc // other writes, by description
	done      sync.Cond               // signaled when a write finishes or is abandoned
}

// requestFunc is a write that can be retried.
type requestFunc func(context.Context) error

// creation is a pending creation of a pod.
type creation struct {
	*packedPod                // packed, because tens of thousands may be queued
	config     core.Timestamp // time of the pod's configuration

	// Only createOne uses these fields, and it never runs twice at once for one pod.
	mayHaveFileSecret bool      // a write of the Secret with the configuration files has been attempted
	filesOwner        types.UID // the owner with which that write has succeeded; empty until then
}

// deletion is a pending deletion of a pod.
type deletion struct {
	uid   types.UID
	grace *int64 // seconds
}

func newWriter(d *Driver) *writer {
	limit := func() workqueue.TypedRateLimiter[string] {
		return workqueue.NewTypedItemExponentialFailureRateLimiter[string](100*time.Millisecond, 10*time.Second)
	}

	w := &writer{
		d:               d,
		createQueue:     workqueue.NewTypedRateLimitingQueue(limit()),
		deleteQueue:     workqueue.NewTypedRateLimitingQueue(limit()),
		requestQueue:    workqueue.NewTypedRateLimitingQueue(limit()),
		rejectedRetries: flowcontrol.NewTokenBucketRateLimiter(rejectedRetriesPerSecond, createWorkers),
		toCreate:        make(map[string]*creation),
		postponed:       make(map[string]time.Time),
		overQuota:       make(map[string]*creation),
		toDelete:        make(map[string]deletion),
		requests:        make(map[string]*requestFunc),
	}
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
	stop := context.AfterFunc(ctx, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.done.Broadcast()
	})
	defer stop()

	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.toCreate)+len(w.toDelete)+len(w.requests) > 0 && ctx.Err() == nil {
		w.done.Wait()
	}
	return ctx.Err()
}

// create queues the creation of a pod.
func (w *writer) create(p *corev1.Pod, config core.Timestamp) {
	pending := &creation{packedPod: packPod(p), config: config}
	w.mu.Lock()
	w.toCreate[p.Name] = pending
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
		found, err := w.d.api.core.Pods(w.d.cfg.Namespace).Get(ctx, name, metav1.GetOptions{})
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
	w.requests[desc] = &request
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

	ctx, cancel := context.WithTimeout(w.d.ctx, writeTimeout)
	defer cancel()
	err := (*request)(ctx)
	if err != nil {
		w.d.cfg.Log.Warn("Kubernetes request failed", zap.String("request", desc), zap.Error(err))
		if !isFinal(err) && !apierrors.IsNotFound(err) {
			return err
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.requests[desc] == request { // otherwise, a replacement was queued in the meantime
		delete(w.requests, desc)
	}
	w.done.Broadcast()
	return nil
}

func (w *writer) createOne(name string) error {
	w.mu.Lock()
	p := w.toCreate[name]
	_, killed := w.toDelete[name]
	postponedAt, isPostponed := w.postponed[name]
	w.mu.Unlock()
	if p == nil || killed {
		w.discardConfigFiles(p)
		w.finishCreate(name)
		return nil
	}

	isExpired := isPostponed && time.Since(postponedAt) >= maxPostponement
	if isPostponed && !isExpired && !w.rejectedRetries.TryAccept() {
		return errCreatePending
	}
	if w.yieldToOlderPod(p) {
		return errCreatePending
	}

	created, err := w.postPod(w.d.ctx, p)
	if err == nil || isFinal(err) {
		if err != nil {
			w.discardConfigFiles(p)
		}
		w.finishCreate(name)
		w.d.enqueue(func() { w.d.onCreateResult(name, created, err) })
		return nil
	}

	isRejectedTooLong := isExpired && isRejection(err)
	shouldAbandon := isRejectedTooLong || needsNewLaunch(p.packedPod, err)
	if shouldAbandon && w.isAbsent(name) {
		w.discardConfigFiles(p)
		w.finishCreate(name)
		w.d.enqueue(func() { w.d.onCreateAbandoned(name, err) })
		return nil
	}

	if exceedsQuota(err) {
		w.recordOverQuota(p)
	}
	if !isPostponed {
		w.d.cfg.Log.Warn("failed to create a pod; retrying", zap.String("pod", name), zap.Error(err))
	}
	if !isPostponed && isRejection(err) {
		w.mu.Lock()
		w.postponed[name] = time.Now()
		w.mu.Unlock()
	}
	if !apierrors.IsTooManyRequests(err) {
		w.d.enqueue(func() { w.d.onCreatePostponed(name, err) })
	}
	return err
}

// recordOverQuota records that a quota has rejected a pod.
func (w *writer) recordOverQuota(p *creation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	oldest := w.overQuota[p.app.Value()]
	isOldest := oldest == nil || p.config < oldest.config
	if w.toCreate[p.name] == p && isOldest {
		w.overQuota[p.app.Value()] = p
	}
}

// yieldToOlderPod gives free room in a quota to a waiting pod with an older configuration of the same app, and reports
// whether it has done so. A canary or a bad release would otherwise take the place of an evicted stable pod. An older pod
// that still does not fit holds nothing up, because the release may be the fix for that.
func (w *writer) yieldToOlderPod(p *creation) bool {
	w.mu.Lock()
	older := w.overQuota[p.app.Value()]
	w.mu.Unlock()
	if older == nil || older.config >= p.config {
		return false
	}

	_, err := submitDryRun(w.d.ctx, w.d.api, older.unpack())
	if err != nil {
		return false
	}
	w.createQueue.Add(older.name)
	return true
}

// needsNewLaunch reports whether the Pod Security level has rejected a pod that a new launch would build without the node's
// network.
func needsNewLaunch(p *packedPod, err error) bool {
	return baselineViolation.MatchString(err.Error()) && !launchRecordOf(p.unpack()).HasPrivatePorts
}

// finishCreate stops the attempts to create a pod.
func (w *writer) finishCreate(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.toCreate[name]
	if p != nil && w.overQuota[p.app.Value()] == p {
		delete(w.overQuota, p.app.Value())
	}
	delete(w.toCreate, name)
	delete(w.postponed, name)
	w.done.Broadcast()
}

// isAbsent reports whether a pod is known not to exist. A rejection does not prove that, because the API server runs
// admission control before it notices that an earlier attempt has succeeded.
func (w *writer) isAbsent(name string) bool {
	ctx, cancel := context.WithTimeout(w.d.ctx, requestTimeout)
	defer cancel()
	_, err := w.d.api.core.Pods(w.d.cfg.Namespace).Get(ctx, name, metav1.GetOptions{})
	return apierrors.IsNotFound(err)
}

// postPod creates a pod, its owner and its Secrets. If this installation already has a pod of that name, postPod returns
// the existing pod. Pod names are derived from task IDs, so that pod must come from an earlier attempt at the same
// launch.
func (w *writer) postPod(ctx context.Context, pending *creation) (*corev1.Pod, error) {
	p := pending.unpack()
	err := w.d.writeAsLeader(ctx, func(ctx context.Context) error { return w.d.objects.setOwner(ctx, p) })
	if err != nil {
		return nil, err
	}
	err = w.d.writeAsLeader(ctx, func(ctx context.Context) error { return w.d.objects.writeSecret(ctx, p, p.OwnerReferences[0]) })
	if err != nil {
		return nil, err
	}
	hasFileSecret, err := w.storeConfigFiles(ctx, pending, p)
	if err != nil {
		return nil, err
	}
	w.d.objects.markOwnerUsed(p.OwnerReferences[0].Name) // The previous writes may have been slow.

	pods := w.d.api.core.Pods(p.Namespace)
	var created *corev1.Pod
	err = w.d.writeAsLeader(ctx, func(ctx context.Context) (err error) {
		created, err = pods.Create(ctx, p, metav1.CreateOptions{})
		if !apierrors.IsAlreadyExists(err) {
			return err
		}
		created, err = pods.Get(ctx, p.Name, metav1.GetOptions{})
		if err == nil && !w.d.owns(created) {
			return errNameTaken("pod", p.Name)
		}
		return err
	})
	if err == nil && hasFileSecret {
		w.handOverConfigFiles(created)
	}
	return created, err
}

// deletePod deletes a pod of this installation. If the UID is not known yet, it reads the pod first, and returns
// NotFound if the pod does not belong to this installation.
func (w *writer) deletePod(ctx context.Context, name string, del deletion) error {
	if err := w.d.lease.verify(ctx); err != nil {
		return err
	}

	pods := w.d.api.core.Pods(w.d.cfg.Namespace)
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
		w.createQueue.Add(name)
		return errCreatePending // createOne will see the deletion and cancel the creation
	}
	if err := w.d.objects.checkAdmissions(name); err != nil {
		return err
	}

	app := w.d.objects.appOfPod(name)
	ctx, cancel := context.WithTimeout(w.d.ctx, writeTimeout)
	defer cancel()
	err := w.deletePod(ctx, name, del)
	w.d.recordWrite(app, writeDeletion, err)

	// A conflict means that the name belongs to a pod with another UID, so the pod to delete is gone.
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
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

// writeAsLeader sends a write request, and cancels it before this server can lose the leadership. A former leader must not
// write, because its definitions and instances may be outdated. A slow webhook can outlast the etcd lease, so the lease is
// extended for as long as the request runs.
func (d *Driver) writeAsLeader(ctx context.Context, request requestFunc) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := d.writer.checkLeadership(ctx); err != nil {
		return err
	}

	expiry := time.AfterFunc(requestTimeout, cancel)
	go func() {
		defer expiry.Stop()
		for {
			if !ctxtime.Sleep(ctx, tickInterval) {
				return
			}
			err := d.writer.checkLeadership(ctx)
			if err == nil {
				expiry.Reset(requestTimeout)
			}
		}
	}()

	return request(ctx)
}

// checkLeadership returns an error unless this server is certain to remain the leader for requestTimeout.
// Without this check, a pod could be created after the next leader has already listed the pods.
func (w *writer) checkLeadership(ctx context.Context) error {
	if err := w.d.lease.verify(ctx); err != nil {
		return err
	}
	if w.d.cfg.Extend == nil {
		return nil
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
	w.leaseUntil = until
	if time.Until(until) < requestTimeout {
		return errShortLease
	}
	return nil
}

var errShortLease = fmt.Errorf("the etcd lease must last longer than %s; increase --etcd_lease_ttl", requestTimeout)

var errCreatePending = errors.New("the pod is still being created")

// isFinal reports whether repeating a write cannot help, because the object is malformed or because the driver itself
// forbids the write.
func isFinal(err error) bool {
	status, hasStatus := errors.AsType[*apierrors.StatusError](err)
	if !hasStatus || notNowPattern.MatchString(err.Error()) {
		return false
	}

	isOwnVeto := status.ErrStatus.Code == http.StatusConflict && status.ErrStatus.Reason == ""
	isMalformed := apierrors.IsInvalid(err) && hasInvalidFields(status)
	return isOwnVeto || isMalformed || apierrors.IsRequestEntityTooLargeError(err)
}

// isRejection reports whether the API server has responded that it will not perform a write. It excludes overload and
// races with other writes.
func isRejection(err error) bool {
	if _, hasStatus := errors.AsType[*apierrors.StatusError](err); !hasStatus {
		return false
	}

	isOverload := apierrors.IsTooManyRequests(err) || apierrors.IsTimeout(err) || apierrors.IsServerTimeout(err)
	isRace := isLostRace(err) || apierrors.IsNotFound(err)
	return !isOverload && !isRace
}

// isRetryable reports whether err is an outage of the API server. The outcome of a request that timed out is unknown,
// but retrying is safe because object names are deterministic.
func isRetryable(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return true // the API server did not respond
	}
	code := status.Status().Code
	return code == 429 || code >= 500
}
