package server

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/takeover"
	"stadion/core"
	"stadion/core/state"
	"stadion/leader/store"
	"stadion/offers"
)

// TakeoverError adds an exit code to an error from package takeover. It returns nil if err is nil. Errors that only the
// operator can resolve get the code ExitFlag, so that a supervisor does not restart the process.
func TakeoverError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, takeover.ErrStopping):
		return &Error{ExitReverted, err}
	case errors.Is(err, takeover.ErrNeedsAttention):
		return &Error{ExitNeedsAttention, err}
	case takeover.IsRejected(err):
		return &Error{ExitFlag, err}
	case errors.Is(err, store.ErrFenced):
		return &Error{ExitLeadershipLost, err}
	case errors.Is(err, store.ErrUnavailable):
		return &Error{ExitStoreLost, err}
	}
	return &Error{ExitPrepareFailed, err}
}

// checkTakeoverRecord returns an error if the stored takeover record would prevent this server from leading. It ignores
// an etcd outage, because the check is repeated after the election.
func checkTakeoverRecord(ctx context.Context, s *store.Store, o takeover.Options) error {
	if err := takeover.CheckRecord(ctx, s, o); !errors.Is(err, store.ErrUnavailable) {
		return TakeoverError(err)
	}
	return nil
}

func (t *term) takeoverServer() takeover.Server {
	access := t.opts.Access
	return takeover.Server{
		Store:            t.store,
		Scheme:           t.listeners.scheme,
		Address:          t.address,
		Log:              t.log,
		RequiresPassword: access.Credentials != "" || access.CredentialsFile != "",
		AfterStep:        t.failpoint.hit,
	}
}

// startTakeoverMaintenance keeps the fence in ZooKeeper pointing at this server during the term, so that Marathon's
// standbys forward requests here. It also ends the term when an operator starts one.
func (t *term) startTakeoverMaintenance() {
	t.scope.start(func(ctx context.Context) {
		takeover.MaintainFence(ctx, t.takeoverServer(), t.opts.Takeover, t.lease.Confirm, func(m takeover.Members) {
			t.front.marathon.setMembers(ctx, m)
		})
	})
	t.scope.start(func(ctx context.Context) {
		t.reclaimGateways(ctx)
		err := takeover.WatchRecord(ctx, t.store)
		if err == nil {
			t.wayBack.Store(nil) // No revert can follow in this term, so changes need no warning.
			return
		}

		select {
		case t.fatal <- TakeoverError(err):
		default: // The term is already ending.
		}
	})
}

// loadWayBack reads what Marathon knew at the takeover. It returns an error only if etcd does not respond, because a damaged record
// must not keep the server from scheduling.
func (t *term) loadWayBack(ctx context.Context) error {
	wayBack, err := takeover.ReadWayBack(ctx, t.store, t.opts.Takeover)
	t.wayBack.Store(wayBack)
	if errors.Is(err, store.ErrUnavailable) || ctx.Err() != nil {
		return err
	}

	if err != nil {
		t.log.Warn("cannot check whether changes block a revert of the takeover", zap.Error(err))
	}
	return nil
}

// revertObstacles implements overview.RevertObstacles.
func (f *frontend) revertObstacles(v *state.View, cfg *offers.Config, spec core.RunSpec) []string {
	leading := f.current.term.Load()
	if leading == nil {
		return nil
	}
	return leading.wayBack.Load().Obstacles(v, cfg, spec)
}

// revertLeftovers implements overview.RevertLeftovers.
func (f *frontend) revertLeftovers(v *state.View) map[core.PathID]string {
	leading := f.current.term.Load()
	if leading == nil {
		return nil
	}
	return leading.wayBack.Load().Leftovers(v)
}

// reclaimGateways makes the gateways follow the servers again after a second takeover. If that fails, Marathon's standbys
// forward the gateways' requests until the next term.
func (t *term) reclaimGateways(ctx context.Context) {
	if t.opts.Takeover.URL == "" {
		return
	}
	cluster := &installation.Cluster{Etcd: t.client}
	if err := cluster.ReclaimGateways(ctx); err != nil {
		t.log.Warn("the gateways may still follow Marathon's address", zap.Error(err))
	}
}
