package election

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"stadion/core/ctxtime"
)

// These constants control how a candidate probes its predecessor, which is the candidate directly ahead of it in the
// election.
const (
	probeInterval   = 125 * time.Millisecond // while the predecessor may be alive
	reprobeInterval = 30 * time.Millisecond  // after a probe has indicated that the predecessor is gone
	maxFailedProbes = 3                      // consecutive failed probes after which its key is deleted
)

// removePredecessorWhenDead probes the preceding candidate and deletes its key once its process is gone. The next candidate then
// does not have to wait for the lease to expire.
//
// A process counts as gone if an earlier probe reached it and maxFailedProbes consecutive probes then find a closed
// port or a restarted server. An unresponsive host or a suspended process does not count as gone. Neither does an
// address that this server has never been able to reach.
//
// Deleting the key of a live process by mistake would cause only an unnecessary failover, because a leader cannot write
// without its key. The key is deleted only if it has not been recreated.
func (e *Election) removePredecessorWhenDead(ctx context.Context, predecessor *mvccpb.KeyValue) {
	candidacy := strings.TrimPrefix(string(predecessor.Key), e.dir)
	wasReached := false
	failures := 0
	for {
		err := e.probe(ctx, string(predecessor.Value), candidacy)
		isGone := errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, ErrDifferentProcess)
		switch {
		case err == nil:
			wasReached = true
			failures = 0
		case wasReached && isGone:
			failures++
		default:
			failures = 0
		}

		if failures >= maxFailedProbes {
			if err := e.removeCandidate(ctx, predecessor); err == nil {
				return
			}
		}

		interval := probeInterval
		if failures > 0 {
			interval = reprobeInterval
		}
		if !ctxtime.Sleep(ctx, interval) {
			return
		}
	}
}
