package takeover

import (
	"context"
	"errors"
	"fmt"

	"stadion/leader/store"
)

// checkConfirmed returns an error if the takeover needs a confirmation and "stadion takeover start" is not running. On a
// server that was set up manually, --takeover_from confirms the first takeover. The record is nil if none is stored.
func checkConfirmed(ctx context.Context, s *store.Store, o Options, r *record) error {
	isNeeded := r.isRepeated()
	if !isNeeded && o.IsManaged != nil {
		isManaged, err := o.IsManaged(ctx)
		if err != nil {
			return err
		}
		isNeeded = isManaged
	}
	if !isNeeded {
		return nil
	}

	isConfirmed, err := s.IsTakeoverConfirmed(ctx)
	if err != nil || isConfirmed {
		return err
	}
	return rejectf(`Marathon is in charge, and no takeover is confirmed; to take over, run "stadion takeover start"`)
}

// cancelTakeover calls off a takeover in which Stadion has not scheduled, so that Marathon has nothing to catch up on.
func (rv *reverter) cancelTakeover(ctx context.Context) error {
	r := rv.record
	r.IsCanceled = true
	err := r.setPhase(ctx, rv.Store, phaseReverting)
	if err != nil {
		return err
	}

	resign, err := rv.stopServers(ctx)
	if err != nil {
		return err
	}
	defer resign()

	// A server that was storing Marathon's state has replaced the record, and this write then fails.
	err = r.setPhase(ctx, rv.Store, phaseReverting)
	if err != nil {
		return err
	}

	l, _, err := rv.dialLatch(ctx, r.Fence.ZooKeeper)
	if err != nil {
		return err
	}
	defer l.Close()

	address, err := l.Fence()
	if address == r.Fence.PlacedBy { // Any other fence belongs to another Stadion cluster.
		err = errors.Join(err, l.RemoveFence())
	}
	if err != nil {
		return err
	}

	r.Fence = nil
	if err := r.setPhase(ctx, rv.Store, phaseReverted); err != nil {
		return err
	}
	fmt.Fprintln(rv.Out, "The takeover has been canceled, and Stadion has changed no task. Start Marathon if it is not running.")
	return nil
}
