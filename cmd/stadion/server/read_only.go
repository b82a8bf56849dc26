package server

import (
	"errors"

	"go.uber.org/zap"

	"stadion/core/loop"
)

var errSilent = errors.New("etcd does not answer")

// enterReadOnly keeps serving reads after the lease has expired while etcd does not answer (R13, F8): reads go on and
// are marked as old, changes get 503, and nothing is decided. It ends when etcd answers, or when Mesos has given the
// framework to a successor, which etcd's other side may have elected (F5). Only Mesos can tell of that: without a
// stream, or with an inbox so full that the stream is not read, the term ends at once (false).
func (t *term) enterReadOnly() bool {
	if _, events := t.loop.Depth(); events >= loop.MaxEvents || !t.drivers.stopReconnecting() {
		return false
	}
	t.fresh.expired.Store(true)
	why := t.loop.StoreError()
	t.log.Warn("etcd has not answered for as long as a lease lasts: reads go on, marked as old, until it does or "+
		"another server leads", zap.Error(why))
	if why == nil {
		why = errSilent
	}
	t.front.current.releaseWaiting(why)
	return true
}
