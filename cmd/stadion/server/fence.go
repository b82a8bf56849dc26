package server

import (
	"context"
	"errors"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store"
	"stadion/offers/fence"
)

const (
	// maxQuorumGap is the longest outage of etcd that does not count as an interruption. It covers an election.
	maxQuorumGap = 15 * time.Second
	// holderReadTimeout limits how long an unreachable engine delays the API of a new installation.
	holderReadTimeout = 3 * time.Second
)

// quorumWatch measures how long etcd has had a quorum. Standbys run it too, so the result survives a failover.
type quorumWatch struct {
	mu     sync.Mutex
	since  time.Time // end of the last interruption, or start of the process
	seenAt time.Time // time of the last successful read
}

// run reads a key from etcd at every confirmInterval until ctx is canceled.
func (q *quorumWatch) run(ctx context.Context, client *clientv3.Client, prefix string) {
	for ctx.Err() == nil {
		request, cancel := context.WithTimeout(ctx, staleAfter)
		_, err := client.Get(request, prefix+"/v1/", clientv3.WithCountOnly())
		cancel()
		if err == nil {
			q.recordQuorum()
		}
		select {
		case <-time.After(confirmInterval):
		case <-ctx.Done():
		}
	}
}

func (q *quorumWatch) recordQuorum() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.seenAt) > maxQuorumGap {
		q.since = time.Now()
	}
	q.seenAt = time.Now()
}

// age implements fence.Config.Quorum.
func (q *quorumWatch) age() (age time.Duration, isCurrent bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.seenAt) > maxQuorumGap {
		return 0, false
	}
	return time.Since(q.since), time.Since(q.seenAt) < staleAfter
}

// beginFence adds this term to the installation's record and creates the gates of the engines. The state must have been loaded.
func (t *term) beginFence(ctx context.Context) error {
	data, isRestored, err := t.store.Installation(ctx)
	if err != nil {
		return err
	}
	record := fence.ParseRecord(data, store.Name(t.lease.Cluster, t.opts.Store.Prefix))
	if isRestored || record.Yielded != "" && t.opts.RecoversFramework {
		record.Reset()
	}
	cfg := fence.Config{Address: t.address, Save: t.store.PutInstallation, Confirm: t.lease.Confirm, Quorum: t.front.quorum.age,
		Seq: t.store.Seq, IsEmpty: t.isStateEmpty, Log: t.log}
	t.fence, err = fence.Begin(ctx, cfg, record)
	if err != nil {
		return err
	}
	age, _ := t.front.quorum.age()
	t.isColdStart = age < coldStartPeriod+t.opts.Store.LeaseTTL
	t.gates = make(map[core.Engine]*fence.Gate)
	for _, e := range t.opts.Engines {
		t.gates[e.Name] = t.fence.NewGate(e.Name.String())
	}
	return nil
}

// isStateEmpty implements fence.Config.IsEmpty. The loop must be running.
func (t *term) isStateEmpty() bool {
	snap := t.loop.Snapshot()
	for range snap.Jobs("") {
		return false
	}
	return snap.SpecCount() == 0
}

// checkEnginesVacant returns an error if the state is new to an engine that another installation controls. It keeps a
// copy from serving outdated tasks and sending alerts. An unreachable engine is checked later, by its driver.
func (t *term) checkEnginesVacant(ctx context.Context, st *state.State) error {
	for _, e := range t.opts.Engines {
		if t.gates[e.Name].IsReviewed() {
			continue
		}
		read := e.HolderReader(st.Connection(e.Name).FrameworkID)
		err := t.gates[e.Name].Admit(ctx, func(ctx context.Context) (fence.Holder, error) {
			ctx, cancel := context.WithTimeout(ctx, holderReadTimeout)
			defer cancel()
			return read(ctx)
		})
		if errors.Is(err, fence.ErrOccupied) {
			return &Error{ExitFlag, err}
		}
	}
	return nil
}
