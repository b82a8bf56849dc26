package election

import (
	"errors"
	"fmt"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// ErrRolledBack means that etcd reports an older revision than before, or a different cluster ID. Either etcd was
// restored from a backup, or the endpoints now lead to another cluster.
var ErrRolledBack = errors.New("etcd was rolled back to an older state")

// watermark records the highest etcd revision seen during the lifetime of the process. Linearizable reads never go back
// in time, so a lower revision proves that etcd was restored.
type watermark struct {
	mu         sync.Mutex
	cluster    uint64
	revision   int64
	err        error
	rolledBack chan struct{} // closed when err is set
}

// current returns the minimum revision that the response to any later request must have.
func (w *watermark) current() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.revision
}

// observe checks an etcd response for signs of a rollback. The minRevision argument is the result of calling w.current
// before the request was sent. A lower revision or a different cluster ID causes ErrRolledBack, for this response and
// all later ones.
func (w *watermark) observe(h *pb.ResponseHeader, minRevision int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	switch {
	case w.err != nil:
		return w.err
	case w.cluster != 0 && h.ClusterId != w.cluster:
		w.err = fmt.Errorf("%w: cluster ID is %x instead of %x", ErrRolledBack, h.ClusterId, w.cluster)
	case h.Revision < minRevision:
		w.err = fmt.Errorf("%w: revision decreased from %d to %d", ErrRolledBack, minRevision, h.Revision)
	default:
		w.cluster = h.ClusterId
		w.revision = max(w.revision, h.Revision)
		return nil
	}

	close(w.rolledBack)
	return w.err
}

// RolledBack returns an error that wraps ErrRolledBack if a rollback of etcd has been detected, and nil otherwise.
func (e *Election) RolledBack() error {
	e.watermark.mu.Lock()
	defer e.watermark.mu.Unlock()
	return e.watermark.err
}
