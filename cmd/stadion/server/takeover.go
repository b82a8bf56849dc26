package server

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"stadion/cmd/stadion/installation"
	"stadion/cmd/stadion/takeover"
	"stadion/leader/store"
)

// TakeoverError adds an exit code to an error from package takeover. It returns nil if err is nil. Errors that only the
// operator can resolve get the code ExitFlag, so that a supervisor does not restart the process.
func TakeoverError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, takeover.ErrStopping):
		return &Error{ExitReverted, err}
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

// startTakeoverMaintenance starts two goroutines that run until ctx is canceled. The first keeps the fence in ZooKeeper pointing
// at this server, so that Marathon's standbys forward requests here. The second ends the term when an operator starts
// to revert the takeover.
func (t *term) startTakeoverMaintenance(ctx context.Context) {
	go takeover.MaintainFence(ctx, t.takeoverServer(), t.opts.Takeover, t.lease.Confirm)
	go func() {
		t.reclaimGateways(ctx)
		if err := takeover.WatchRecord(ctx, t.store); err != nil {
			select {
			case t.fatal <- TakeoverError(err):
			default: // The term is already ending.
			}
		}
	}()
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
