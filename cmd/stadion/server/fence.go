package server

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/election"
	"stadion/marathonapi/controllers/alerts"
	"stadion/marathonapi/types"
	"stadion/offers/fence"
)

const (
	// holderReadTimeout limits how long an unreachable engine delays the API of a server that has just started.
	holderReadTimeout = 3 * time.Second
	winnerLogInterval = time.Minute
	// recoveryCheckTimeout limits how long an unreachable etcd delays the exit of a former leader.
	recoveryCheckTimeout = time.Second
)

// beginFence reads the installation's generation and creates the gates of the engines.
func (t *term) beginFence(ctx context.Context, loaded *state.State) error {
	record, err := t.store.Generation(ctx)
	if err != nil {
		return err
	}

	cfg := fence.Config{Address: t.address, Save: t.store.PutGeneration, HasQuorum: func() bool { return t.fresh.age() == 0 }}
	t.fence, err = fence.Begin(ctx, cfg, record)
	t.gates = make(map[core.Engine]*fence.Gate)
	for _, e := range t.opts.Engines {
		t.gates[e.Name] = t.fence.NewGate(loaded.Connection(e.Name).FrameworkID)
	}
	return err
}

// checkClaims keeps an installation that returns after a recovery from serving its outdated tasks. A standby that succeeds a
// serving leader skips the check. An unreachable engine is checked later, by its driver.
func (t *term) checkClaims(ctx context.Context, loaded *state.State) error {
	isRecovering := t.fence.Record().IsRecovering
	if t.isFailover && !isRecovering {
		return nil
	}

	for _, e := range t.opts.Engines {
		read := e.HolderReader(loaded.Connection(e.Name).FrameworkID)
		err := t.gates[e.Name].Admit(ctx, func(ctx context.Context) (fence.Holder, error) {
			ctx, cancel := context.WithTimeout(ctx, holderReadTimeout)
			defer cancel()
			h, err := read(ctx)

			// The tasks in an import from Marathon are current.
			isMarathon := err == nil && h.Presence == fence.Disconnected && h.Generation == 0
			if isRecovering && !isMarathon && loaded.Connection(e.Name).FrameworkID != "" {
				t.hasOutdatedTasks = true
			}
			return h, err
		})
		if fence.IsFinal(err) {
			return &Error{ExitFlag, err}
		}
	}
	return nil
}

// followRecovery returns the result of Run for a term that has ended with termErr. If the installation needs a recovery, it first
// waits for that. The result wraps ErrRestart after a recovery.
func (t *term) followRecovery(ctx context.Context, e *election.Election, termErr error) error {
	isWaiting := t.fence != nil && t.fence.Record().Winner != nil
	if isWaiting {
		t.awaitRecovery(ctx)
	} else if !t.isDeposedByRecovery(ctx, e) {
		return termErr
	}

	if ctx.Err() != nil {
		return nil
	}
	return Errorf(ExitLeadershipLost, "%w, because a recovery has replaced the state", ErrRestart)
}

// isDeposedByRecovery reports whether "stadion recover" has ended the term, which it does only to a state without definitions.
func (t *term) isDeposedByRecovery(ctx context.Context, e *election.Election) bool {
	if t.loop == nil {
		return false
	}
	if last := t.loop.Snapshot(); last.SpecCount()+last.JobTotals().Jobs > 0 {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, recoveryCheckTimeout)
	defer cancel()

	// The command raises the generation before it leaves the election, so this order cannot miss it.
	candidates, err := e.Candidates(ctx)
	if err != nil {
		return false
	}
	if slices.Contains(candidates, election.RecoveryIdentity) {
		return true
	}
	record, err := t.store.Generation(ctx)
	return err == nil && record.Generation != t.fence.Record().Generation
}

// awaitRecovery blocks while the stored record makes the installation wait, or until ctx is canceled. The server stays out
// of the election during that time, so that "stadion recover" can write to the store.
func (t *term) awaitRecovery(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	reason := format.Sentence(t.fence.Record().WaitError().Error())
	t.front.waitReason.Store(&reason)
	defer t.front.waitReason.Store(nil)
	if t.opts.Alerts.config.reloadable != nil {
		go alerts.RunWithoutState(ctx, t.alertOptions(), reason)
	}

	var loggedAt time.Time
	for {
		if time.Since(loggedAt) > winnerLogInterval {
			t.log.Error("waiting, because another installation controls the tasks", zap.String("reason", reason))
			loggedAt = time.Now()
		}
		if !ctxtime.Sleep(ctx, confirmInterval) {
			return
		}
		record, err := t.store.Generation(ctx)
		if err == nil && record.Winner == nil {
			return
		}
	}
}

// rejectWhileWaiting responds with 503 while the installation waits, so that load balancers ignore it. Only the server's own
// metrics and the health check of the installation remain available.
func (f *frontend) rejectWhileWaiting(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		reason := f.waitReason.Load()
		isLocalMetrics := strings.HasPrefix(r.URL.Path, "/metrics") && r.URL.Query().Has("local")
		if reason == nil || isLocalMetrics || r.URL.Path == types.InstallationPath {
			next.ServeHTTP(w, r)
			return
		}

		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(map[string]string{"message": *reason}) // An error means that the client has disconnected.
	})
}
