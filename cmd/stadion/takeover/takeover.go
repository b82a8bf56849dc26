package takeover

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/leader/store"
	"stadion/marathonapi/client"
	"stadion/offers/mesos"
)

const (
	retryTimeout     = 5 * time.Minute // time for retries after the first attempt; a running attempt is not interrupted
	retryInterval    = time.Second
	subscribeTimeout = 30 * time.Second // how long to wait for Mesos to confirm the first subscription
	exitTimeout      = 2 * time.Minute  // how long to wait for Marathon's leader to exit
	removeTimeout    = 20 * time.Second // how long to try to remove the fence after a failure
)

// The steps of a takeover, in order. Tests kill the process after each of them.
const (
	stepRead       = "takeover read Marathon"
	stepRecorded   = "takeover stored the record"
	stepStored     = "takeover stored the state"
	stepConfirmed  = "takeover found no changes"
	stepFenced     = "takeover placed the fence"
	stepExited     = "takeover saw Marathon exit"
	stepSubscribed = "takeover subscribed"
	stepActive     = "takeover finished"
)

// Steps lists the values that Server.AfterStep is called with.
var Steps = []string{stepRead, stepRecorded, stepStored, stepConfirmed, stepFenced, stepExited,
	stepSubscribed, stepActive}

// Options holds a server's takeover settings.
type Options struct {
	// Source describes how to reach Marathon. Its URL is empty if the server does not start a takeover.
	Source
	Force             bool     // accept the risks that the checks report
	Accepted          []string // names and kinds of the findings that the operator accepts
	Launch            LaunchSettings
	Identity          Identity // this server's framework name, role and principal
	SkipIdentityCheck bool
	SkipFenceUpdates  bool // do not connect to ZooKeeper after the takeover
	// IsManaged reports whether "stadion setup" has created the cluster, whose takeovers all need a confirmation. It may be nil.
	IsManaged func(context.Context) (bool, error)
	// Mesos is the configuration of this server's Mesos driver. It is needed only if URL is set.
	Mesos mesos.Config
}

// Server describes the elected server.
type Server struct {
	Store            *store.Store // fenced with the leader key of the current term
	Scheme, Address  string       // how Marathon reaches the server; Address is host:port
	RequiresPassword bool
	Log              *zap.Logger
	AfterStep        func(step string)
}

// Run checks the server's options against the stored takeover record. If a takeover is requested and has not finished,
// Run then starts or continues it. When Run returns nil, the server may load the state and start scheduling.
func Run(ctx context.Context, server Server, o Options) error {
	t := &takeover{server: server, options: o, changes: map[core.PathID]int{}, warned: map[string]bool{}}
	var deadline time.Time
	lastLogged := ""
	for {
		r, err := readAndCheckRecord(ctx, server.Store, o)
		if err != nil {
			return err
		}
		isFinished := r != nil && r.Phase == phaseActive
		if o.URL == "" || isFinished {
			return nil
		}

		err = t.attempt(ctx, r)
		if errors.Is(err, errChanged) && len(t.changes) > 0 {
			err = fmt.Errorf("%w; pause the clients that keep changing %s", err, t.changingSpecs())
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(retryTimeout)
		}

		switch {
		case err == nil:
			return nil
		case IsRejected(err), errors.Is(err, store.ErrFenced), ctx.Err() != nil, time.Now().After(deadline):
			return err
		case (r == nil || r.Phase != phasePending) && !t.hasReadMarathon:
			// Marathon has never been read, so the URL may be wrong. Fail instead of retrying.
			return err
		case err.Error() != lastLogged:
			lastLogged = err.Error()
			server.Log.Warn("the takeover did not succeed and will be retried", zap.Error(err))
		}

		// A fixed interval could keep every attempt in step with a periodic client.
		if !ctxtime.Sleep(ctx, retryInterval/2+rand.N(retryInterval)) {
			return ctx.Err()
		}
	}
}

type takeover struct {
	server          Server
	options         Options
	hasReadMarathon bool
	copy            *stateCopy          // nil until an attempt has read the history
	changes         map[core.PathID]int // number of reads that found each app or pod changed
	warned          map[string]bool     // the warnings that have been logged
}

// warnOnce logs a warning with one field, unless an earlier attempt has logged it.
func (t *takeover) warnOnce(message, key, value string) {
	if !t.warned[message+value] {
		t.warned[message+value] = true
		t.server.Log.Warn(message, zap.String(key, value))
	}
}

// attempt makes one attempt at the takeover. If the fence of a pending takeover is in place, it continues that
// takeover. Otherwise, it starts from the beginning. The pending argument is the stored record, or nil.
func (t *takeover) attempt(ctx context.Context, pending *record) error {
	if pending != nil && pending.Phase == phasePending {
		l, _, err := t.options.dialLatch(ctx, pending.Fence.ZooKeeper)
		if err != nil {
			return err
		}
		defer l.Close()
		address, err := l.Fence()
		if err != nil {
			return err
		}
		if address == pending.Fence.PlacedBy {
			t.server.Log.Info("continuing the takeover; Marathon is already fenced off")
			return t.finish(ctx, l, pending)
		}
	}

	err := checkConfirmed(ctx, t.server.Store, t.options, pending)
	if err != nil {
		return err
	}

	marathon, err := t.options.newClient(t.options.URL)
	if err != nil {
		return err
	}
	info, err := getInfo(ctx, marathon)
	if err != nil {
		return err
	}

	l, u, err := t.options.dialLatch(ctx, info.ZooKeeper.URL)
	if err != nil {
		return err
	}
	defer l.Close()
	e, err := inspectElection(l, u, info)
	if err != nil {
		return err
	}

	r, err := t.storeState(ctx, marathon, l, info, e, pending)
	if err != nil {
		return err
	}

	// The record is stored by now, so a command that withdraws the confirmation after this check finds it and removes the fence.
	err = checkConfirmed(ctx, t.server.Store, t.options, r)
	if err != nil {
		return err
	}
	if err := l.PlaceFence(r.Fence.PlacedBy, r.Fence.Leader); err != nil {
		return err
	}
	t.server.Log.Info("fenced Marathon off", zap.String("node", l.FencePath()))
	t.server.AfterStep(stepFenced)
	return t.finish(ctx, l, r)
}

// storeState reads Marathon's state, checks it and stores it. It returns errChanged if Marathon's definitions changed
// in the meantime.
func (t *takeover) storeState(ctx context.Context, marathon *client.Client, l *latch.Latch, info marathonInfo, e *election,
	pending *record) (*record, error) {
	version, _ := core.ParseCompatVersion(info.Version) // checked by inspectElection
	if err := errors.Join(e.checkForwarding(t.server.Scheme, t.server.Address),
		e.checkLeaderReachable(ctx, t.options.Source, version), checkMesos(ctx, t.options.Mesos, info.FrameworkID)); err != nil {
		return nil, err
	}

	if t.copy == nil {
		if err := t.readCopy(ctx, marathon); err != nil {
			return nil, err
		}
		t.hasReadMarathon = true
	}

	e.fence.PlacedBy = t.server.Address
	r := &record{Version: version, URL: WithoutCredentials(t.options.URL), Fence: &e.fence}
	if pending != nil {
		r.stored = pending.stored
		r.IsRepeated = pending.isRepeated()
	}
	if err := t.updateCopy(ctx, marathon, l, info, r); err != nil {
		return nil, err
	}
	t.server.AfterStep(stepConfirmed)
	return r, nil
}

// check returns an error if this server must not take over the Marathon that snapshot describes.
func (t *takeover) check(ctx context.Context, info marathonInfo, snapshot *marathonSnapshot) error {
	if err := snapshot.identity.check(t.options.Identity); err != nil && !t.options.SkipIdentityCheck {
		return err
	}

	for _, warning := range slices.Concat(snapshot.report.Warnings, snapshot.report.Forgotten) {
		t.warnOnce("takeover warning", "warning", warning)
	}

	requiresPassword, err := t.options.requiresPassword(ctx)
	if err != nil {
		return err
	}

	open, _ := snapshot.findings(t.copy.verdict, t.options.Accepted)
	risks := errors.Join(snapshot.risks(info), findingsError(open))
	switch {
	case requiresPassword && !t.server.RequiresPassword:
		risks = errors.Join(risks, errors.New("unlike Marathon, this server would accept requests without a "+
			"password; set --http_credentials_file or --http_credentials"))
	case !requiresPassword && t.server.RequiresPassword:
		t.warnOnce("takeover warning", "warning", "this server requires a password and Marathon does not; clients without one will get 401")
	}

	if risks != nil && !t.options.Force {
		return rejectf("Marathon has not been taken over and keeps running. Resolve these problems, or accept them "+
			"with --takeover_force:\n%w", risks)
	}
	if risks != nil {
		t.warnOnce("continuing because of --takeover_force", "error", risks.Error())
	}
	return nil
}

// finish waits for Marathon's leader to exit, subscribes to Mesos and activates the takeover. If the stored state has
// become out of date, the leader cannot be stopped, the subscription fails or ctx is canceled, finish removes the fence,
// which puts Marathon back in charge. The record then stays pending, so the next attempt of any server reads Marathon
// again.
func (t *takeover) finish(ctx context.Context, l *latch.Latch, r *record) error {
	err := t.awaitExit(ctx, l, r)
	if err == nil {
		t.server.AfterStep(stepExited)
		err = t.subscribe(ctx, r)
	}
	if ctx.Err() != nil {
		err = rejectf("the server was stopped before the takeover had finished")
	}

	if errors.Is(err, errChanged) || IsRejected(err) {
		if removeErr := t.removeFence(ctx, r); removeErr != nil {
			// The first error is only quoted, so that the caller tries again instead of leaving the fence behind.
			return fmt.Errorf("remove the fence after the failure %q: %w", err.Error(), removeErr)
		}
		return fmt.Errorf("%w; the fence has been removed, so start Marathon if it is not running", err)
	}
	if err != nil {
		return err
	}

	t.server.AfterStep(stepSubscribed)
	if err := r.setPhase(ctx, t.server.Store, phaseActive); err != nil {
		return err
	}
	t.server.Log.Info("took over from Marathon", zap.Stringer("version", r.Version))
	t.server.AfterStep(stepActive)
	return nil
}

// removeFence removes the fence of a pending takeover. It also works after ctx has been canceled, and therefore opens
// its own ZooKeeper session.
func (t *takeover) removeFence(ctx context.Context, r *record) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()

	l, _, err := t.options.dialLatch(ctx, r.Fence.ZooKeeper)
	if err != nil {
		return err
	}
	defer l.Close()

	if err := t.confirmPending(ctx, r); err != nil {
		return err
	}
	return l.RemoveFence()
}

// confirmPending returns an error unless this server is still the leader and the takeover is still pending. A server
// that was paused must neither disconnect its successor from Mesos nor remove the fence that the successor relies on.
func (t *takeover) confirmPending(ctx context.Context, r *record) error {
	return r.setPhase(ctx, t.server.Store, phasePending)
}

// subscribe proves that this server can replace Marathon, by subscribing as its framework once. The state has not been
// loaded yet, so the server accepts no change that would be lost if Marathon had to resume.
func (t *takeover) subscribe(ctx context.Context, r *record) error {
	frameworkID, err := t.completeState(ctx)
	if err != nil {
		return err
	}
	if err := t.confirmPending(ctx, r); err != nil {
		return err
	}

	// The framework is disconnected again until the state has been loaded, and Mesos must keep its tasks until then.
	cfg := t.options.Mesos
	cfg.Framework.FailoverTimeout = max(cfg.Framework.FailoverTimeout, minFailoverTimeout.Seconds())
	subscribing, cancel := context.WithTimeout(ctx, subscribeTimeout)
	defer cancel()
	err = mesos.TrySubscription(subscribing, cfg, frameworkID, *t.options.Identity.Role)
	if err != nil {
		return rejectf("Marathon has not been taken over, because this server cannot subscribe to Mesos: %w", err)
	}
	return nil
}

// completeState adds the baseline for a revert to the stored state, which is final once Marathon has exited. It returns the ID
// of Marathon's framework, for which Marathon can no longer be asked.
func (t *takeover) completeState(ctx context.Context) (frameworkID string, err error) {
	st, err := t.server.Store.Load(ctx)
	if err != nil {
		return "", err
	}

	// A second takeover keeps the runs of jobs, which Marathon does not know. They are removed only in memory.
	for _, i := range slices.Collect(st.Instances()) {
		if i.Spec.IsRun() {
			st.RemoveInstance(i.ID)
		}
	}
	return st.Connection(core.Mesos).FrameworkID, storeBaseline(ctx, t.server.Store, &st.View)
}
