package takeover

import (
	"context"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/takeover/latch"
	"stadion/core/ctxtime"
)

const maxFenceRetryInterval = 30 * time.Second

// MaintainFence keeps the server's address in the fence node in ZooKeeper until ctx is canceled, so that Marathon's
// standbys forward requests to the server. It returns immediately if the state does not come from a takeover. The
// confirmLeadership function must return an error if the server is no longer the leader. onMembers receives the Marathons of the
// takeover at first, and again whenever another Marathon may have joined.
//
// The server does not depend on ZooKeeper, so a ZooKeeper outage is logged once and otherwise ignored.
func MaintainFence(ctx context.Context, server Server, o Options, confirmLeadership func(context.Context) error, onMembers func(Members)) {
	k := &fenceKeeper{server: server, options: o, confirmLeadership: confirmLeadership, onMembers: onMembers, interval: retryInterval}
	for {
		err := k.maintain(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}

		if !k.isFailing {
			k.isFailing = true
			server.Log.Warn("cannot update the fence in ZooKeeper, so Marathon's standbys may forward requests to "+
				"another server; if Marathon has been retired, set --disable_takeover_fence_updates", zap.Error(err))
		}
		if !ctxtime.Sleep(ctx, k.interval) {
			return
		}
		k.interval = min(2*k.interval, maxFenceRetryInterval)
	}
}

// fenceKeeper holds the state of MaintainFence.
type fenceKeeper struct {
	server            Server
	options           Options
	confirmLeadership func(context.Context) error
	onMembers         func(Members)

	hasReportedMembers bool
	isFailing          bool
	interval           time.Duration // until the next attempt after a failure
}

// maintain maintains the fence until its ZooKeeper session fails. It returns nil if there is no fence to maintain.
func (k *fenceKeeper) maintain(ctx context.Context) error {
	r, err := readRecord(ctx, k.server.Store)
	if err != nil || r == nil || r.Fence == nil {
		return err
	}

	// The stored members outlive Marathon's ZooKeeper.
	if !k.hasReportedMembers {
		k.hasReportedMembers = true
		k.onMembers(r.Fence.members())
	}
	if k.options.SkipFenceUpdates {
		return nil
	}

	l, _, err := k.options.dialLatch(ctx, r.Fence.ZooKeeper)
	if err != nil {
		return err
	}
	defer l.Close()

	// A watch fires once. Each channel is nil while its watch has to be renewed.
	var fenceChanged, membersChanged latch.Watch
	for {
		if fenceChanged == nil {
			fenceChanged, err = l.UpdateFence(k.server.Address, func() error { return k.confirmLeadership(ctx) })
			if err != nil {
				return err
			}
			k.server.Log.Info("the fence in Marathon's election names this server", zap.String("node", l.FencePath()))
			k.interval, k.isFailing = retryInterval, false
		}

		if membersChanged == nil {
			if membersChanged, err = l.WatchParticipants(); err != nil {
				return err
			}
			participants, err := l.Participants()
			if err != nil {
				return err
			}
			k.onMembers(r.Fence.members(participants...))
		}

		select {
		case <-fenceChanged:
			fenceChanged = nil
		case <-membersChanged:
			membersChanged = nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
