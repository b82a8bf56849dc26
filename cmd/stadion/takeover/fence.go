package takeover

import (
	"context"
	"time"

	"go.uber.org/zap"

	"stadion/core/ctxtime"
)

const maxFenceRetryInterval = 30 * time.Second

// MaintainFence keeps the server's address in the fence node in ZooKeeper until ctx is canceled, so that Marathon's
// standbys forward requests to the server. It returns immediately if the state does not come from a takeover. The
// confirmLeadership function must return an error if the server is no longer the leader.
//
// The server does not depend on ZooKeeper, so a ZooKeeper outage is logged once and otherwise ignored.
func MaintainFence(ctx context.Context, server Server, o Options, confirmLeadership func(context.Context) error) {
	if o.SkipFenceUpdates {
		return
	}

	interval := retryInterval
	isFailing := false
	onUpdate := func(node string) {
		server.Log.Info("Marathon's standbys forward requests to this server", zap.String("node", node))
		interval = retryInterval
		isFailing = false
	}

	for {
		err := updateFence(ctx, server, o.Source, confirmLeadership, onUpdate)
		if err == nil || ctx.Err() != nil {
			return
		}

		if !isFailing {
			isFailing = true
			server.Log.Warn("cannot update the fence in ZooKeeper, so Marathon's standbys may forward requests to "+
				"another server; if Marathon has been retired, set --disable_takeover_fence_updates", zap.Error(err))
		}
		if !ctxtime.Sleep(ctx, interval) {
			return
		}
		interval = min(2*interval, maxFenceRetryInterval)
	}
}

// updateFence maintains the fence until its ZooKeeper session fails. It returns nil if there is no fence to maintain.
func updateFence(ctx context.Context, server Server, source Source, confirmLeadership func(context.Context) error,
	onUpdate func(node string)) error {
	r, err := readRecord(ctx, server.Store)
	if err != nil || r == nil || r.Fence == nil {
		return err
	}

	l, _, err := source.dialLatch(ctx, r.Fence.ZooKeeper)
	if err != nil {
		return err
	}
	defer l.Close()

	for {
		changed, err := l.UpdateFence(server.Address, func() error { return confirmLeadership(ctx) })
		if err != nil {
			return err
		}
		onUpdate(l.FencePath())
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
