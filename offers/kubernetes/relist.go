package kubernetes

import (
	"context"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// relister is an informer source that can be forced to start again with a full list. This is needed after the cluster
// has been restored from a backup. The informer's last resource version is then in the future. The API server silently
// accepts a watch from that version, but sends no events.
//
// A relister's lists always read the latest state. By default, client-go accepts a list from an API server's cache,
// which may be stale. The driver would then report a pod that is missing from that cache as killed.
type relister struct {
	upstream *cache.ListWatch

	mu      sync.Mutex
	expired bool // no list has started since expire was called
	stop    context.CancelFunc
}

func (r *relister) listWatch() *cache.ListWatch {
	return &cache.ListWatch{ListWithContextFunc: r.list, WatchFuncWithContext: r.watch}
}

// expire cancels the current request and makes attempts to resume the watch fail, which forces the informer to relist.
func (r *relister) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expired = true
	if r.stop != nil {
		r.stop()
	}
}

// startRequest returns the context for the next request. fullList is true if the request lists everything instead of resuming.
func (r *relister) startRequest(ctx context.Context, fullList bool, o *metav1.ListOptions) (context.Context, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if fullList {
		r.expired = false
		o.ResourceVersion = ""
	} else if r.expired {
		return nil, apierrors.NewResourceExpired("the API server was down and may have been restored from a backup")
	}

	if r.stop != nil {
		r.stop()
	}
	ctx, r.stop = context.WithCancel(ctx)
	return ctx, nil
}

func (r *relister) list(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	ctx, err := r.startRequest(ctx, o.Continue == "", &o)
	if err != nil {
		return nil, err
	}
	return r.upstream.ListWithContext(ctx, o)
}

func (r *relister) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	ctx, err := r.startRequest(ctx, o.SendInitialEvents != nil && *o.SendInitialEvents, &o)
	if err != nil {
		return nil, err
	}
	return r.upstream.WatchWithContext(ctx, o)
}
