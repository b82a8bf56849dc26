package server

import (
	"errors"

	"go.uber.org/zap"

	"stadion/leader/loop"
)

var errEtcdUnresponsive = errors.New("etcd is not responding")

// enterReadOnly switches to read-only mode after the lease has expired while etcd is unreachable. In this mode, reads
// are served and marked as stale, writes fail with 503, and the scheduler makes no decisions.
//
// The mode ends when etcd responds again, or when Mesos reports that another server has taken over the framework. Mesos
// reports this if the servers on the other side of a network partition elect a new leader.
//
// While etcd is unreachable, Mesos is this server's only way to learn of a new leader. enterReadOnly therefore returns
// false if the server is not connected to Mesos, or if the loop's inbox is too full to receive events. The caller must
// then end the term immediately.
func (t *term) enterReadOnly() bool {
	if _, events := t.loop.QueueDepths(); events >= loop.MaxEvents || !t.drivers.stopReconnecting() {
		return false
	}

	t.fresh.expired.Store(true)
	cause := t.loop.StoreError()
	t.log.Warn("the lease expired while etcd was unreachable; serving stale reads until etcd recovers or "+
		"another server becomes the leader", zap.Error(cause))
	if cause == nil {
		cause = errEtcdUnresponsive
	}
	t.front.current.failWaitingCommands(cause)
	return true
}
