package takeover

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"stadion/cmd/stadion/polling"
	"stadion/cmd/stadion/takeover/latch"
	"stadion/core/ctxtime"
)

// awaitExit waits for Marathon's leader to leave the election. It returns errChanged if Marathon has stored a change
// since it was read.
func (t *takeover) awaitExit(ctx context.Context, l *latch.Latch, r *record) error {
	deadline := time.Now().Add(exitTimeout)
	mustRequestExit := !exitsWhenFenced(r.Version)
	var requestErr error
	for {
		participants, err := l.Participants()
		if err != nil {
			return err
		}

		// Read the revision after the participants. If the leader has already left the election, it cannot store any
		// more changes, so this revision is final.
		root, err := l.RootGroup()
		if err != nil {
			return err
		}

		switch {
		case root.Revision != r.Fence.Revision:
			return errChanged
		case !slices.Contains(participants, r.Fence.Leader):
			return nil
		case time.Now().After(deadline):
			return RejectedError{errors.Join(fmt.Errorf("the Marathon at %s did not exit within %s",
				r.Fence.Leader.Address, exitTimeout), requestErr)}
		case mustRequestExit:
			requestErr = t.requestLeaderExit(ctx, r.Fence)
			mustRequestExit = requestErr != nil
			if isDenied(requestErr) {
				return rejectf("%w; put the user and password of an administrator into --takeover_from", requestErr)
			}
		}

		// The API is unavailable during this wait, so the pause does not grow.
		if !ctxtime.Sleep(ctx, polling.Interval) {
			return ctx.Err()
		}
	}
}

func (t *takeover) requestLeaderExit(ctx context.Context, f *fenceRecord) error {
	if err := f.sendToLeader(ctx, t.options.Source, http.MethodDelete); err != nil {
		return fmt.Errorf("DELETE /v2/leader at %s: %w", f.Leader.Address, err)
	}
	return nil
}
