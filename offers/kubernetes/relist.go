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

// relister is the source of an informer that can be made to begin again with a list (K-06). An API server that was
// restored from a backup takes a watch from a version of its future without a word, and shows nothing on it.
//
// Lists are of the present: by default a reflector takes what any API server has in its cache, and a pod that is
// missing there would be told as killed.
type relister struct {
	from *cache.ListWatch

	mu      sync.Mutex
	expired bool // nothing was listed since expire
	stop    context.CancelFunc
}

func (r *relister) source() *cache.ListWatch {
	return &cache.ListWatch{ListWithContextFunc: r.list, WatchFuncWithContext: r.watch}
}

// expire ends the request that is under way, and refuses to go on where it ended.
func (r *relister) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.expired = true; r.stop != nil {
		r.stop()
	}
}

// begin is the context of the next request; anew tells that it asks for all there is.
func (r *relister) begin(ctx context.Context, anew bool, o *metav1.ListOptions) (context.Context, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if anew {
		r.expired, o.ResourceVersion = false, ""
	} else if r.expired {
		return nil, apierrors.NewResourceExpired("the API server was away, and may have been restored")
	}
	if r.stop != nil {
		r.stop()
	}
	ctx, r.stop = context.WithCancel(ctx)
	return ctx, nil
}

func (r *relister) list(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
	ctx, err := r.begin(ctx, o.Continue == "", &o)
	if err != nil {
		return nil, err
	}
	return r.from.ListWithContext(ctx, o)
}

func (r *relister) watch(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	ctx, err := r.begin(ctx, o.SendInitialEvents != nil && *o.SendInitialEvents, &o)
	if err != nil {
		return nil, err
	}
	return r.from.WatchWithContext(ctx, o)
}
