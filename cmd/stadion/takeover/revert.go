package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"stadion/cmd/stadion/polling"
	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/leader/store"
	"stadion/marathonapi/client"
	"stadion/offers/fence"
	"stadion/offers/mesos"
)

const (
	stopTimeout     = 2 * time.Minute // how long to wait for all Stadion servers to stop
	electionTimeout = 5 * time.Minute // how long to wait for a Marathon to become the leader
	// stopTasksTimeout is how long to wait for the tasks that cannot run twice to terminate.
	stopTasksTimeout = 10 * time.Minute
	// failoverTimeout is how long Mesos keeps all tasks running after the revert has disconnected. It is Marathon's default.
	failoverTimeout = 7 * 24 * time.Hour
)

// RevertOptions are the settings of Revert.
type RevertOptions struct {
	Source              // Source describes how to reach Marathon. Its URL defaults to the URL that the takeover used.
	Store  *store.Store // Store writes without checking a leader key, because the caller has not won the election yet.
	// Mesos describes how to reach the master. Its address, framework name and principal default to Marathon's.
	Mesos mesos.Config
	// Campaign blocks until the caller has won Stadion's leader election. It returns a function that resigns.
	Campaign func(context.Context) (resign func(), err error)
	// Confirm prompts the operator after the plan has been printed.
	Confirm func(context.Context) bool
	// HandBack notifies the machines that Marathon is in charge. The URL is the one for their gateways, or "" to leave them.
	HandBack   func(ctx context.Context, marathonURL string) error
	IsManaged  bool // "stadion setup" has created the cluster
	OnlyCancel bool // return ErrActive instead of reverting a takeover that has finished
	DryRun     bool // only print the plan
	Force      bool // accept the loss of data and definitions, and the duplication of tasks
	Out        io.Writer
}

// ErrActive means that a takeover has finished before it could be canceled.
var ErrActive = errors.New("the takeover has finished")

// ErrNeedsAttention means that a revert has finished, but that some apps, pods or tasks may not run as defined.
var ErrNeedsAttention = errors.New("the revert has finished, but the items that are listed above need your attention")

// Revert hands the cluster back to Marathon, or cancels a takeover that has not finished. The caller must withdraw the
// takeover's confirmation first. If Revert fails or is interrupted, it can be called again.
func Revert(ctx context.Context, o RevertOptions) error {
	r, err := readRecord(ctx, o.Store)
	switch {
	case err != nil:
		return err
	case r == nil && !o.IsManaged && !o.OnlyCancel:
		return rejectf("etcd holds no state that was taken over from Marathon; check --etcd_prefix. To cancel a takeover " +
			"that has not read Marathon yet, stop the servers")
	case r == nil:
		fmt.Fprintln(o.Out, "Stadion has not taken over, so Marathon remains in charge.")
	case r.Phase == phaseReverted, o.OnlyCancel && r.isHandedBack():
		fmt.Fprintln(o.Out, "The cluster has already been handed back to Marathon.")
	case r.Phase != phasePending && !r.IsCanceled && o.OnlyCancel:
		return ErrActive
	case r.Phase != phasePending && !r.IsCanceled:
		return revertActive(ctx, o, r)
	case o.DryRun:
		fmt.Fprintln(o.Out, "The takeover has not finished, so the revert would only cancel it.")
	default:
		err = (&reverter{RevertOptions: o, record: r}).cancelTakeover(ctx)
		if errors.Is(err, store.ErrTakeoverChanged) { // A server has advanced the takeover in the meantime.
			return Revert(ctx, o)
		}
	}

	if err != nil || o.DryRun {
		return err
	}
	return o.HandBack(ctx, "")
}

// revertActive reverts a takeover after which Stadion has scheduled.
func revertActive(ctx context.Context, o RevertOptions, r *record) (err error) {
	if err := r.checkNotRetired(); err != nil {
		return err
	}

	o.URL = cmp.Or(o.URL, r.URL)
	o.Mesos.Master = cmp.Or(o.Mesos.Master, r.Identity.Master)
	o.Mesos.Framework.Name = *cmp.Or(r.Identity.FrameworkName, new("marathon"))
	o.Mesos.Framework.Principal = cmp.Or(o.Mesos.Framework.Principal, *cmp.Or(r.Identity.Principal, new("")))
	o.Mesos.Framework.FailoverTimeout = failoverTimeout.Seconds()
	o.Mesos.Framework.Checkpoint = true
	o.Mesos.Framework.Capabilities = []string{"PARTITION_AWARE", "REGION_AWARE", "MULTI_ROLE"}

	rv := &reverter{RevertOptions: o, record: r}
	if r.Phase == phaseActive {
		r.PlannedAt = core.Timestamp(time.Now().UnixMilli())
	}
	if err := rv.updatePlan(ctx); err != nil {
		return err
	}
	rv.plan.printPreparation(o.Out, o.IsManaged)
	rv.plan.print(o.Out)

	if rv.marathon, err = o.newClient(o.URL); err != nil {
		return err
	}

	if r.Fence != nil {
		if rv.latch, _, err = o.dialLatch(ctx, r.Fence.ZooKeeper); err != nil {
			return err
		}
		defer rv.latch.Close()
	}

	if err := errors.Join(rv.checkPlan(), rv.checkMarathon(ctx), rv.checkMesos(ctx), rv.checkOwnFramework(ctx)); err != nil {
		return rv.cancel(ctx, err)
	}
	if o.DryRun {
		fmt.Fprintln(o.Out, "This was a dry run, so nothing has been changed.")
		return nil
	}

	err = rv.confirm(ctx)
	if err != nil {
		return rv.cancel(ctx, err)
	}
	return rv.run(ctx)
}

type reverter struct {
	RevertOptions
	record      *record
	plan        *revertPlan
	frameworkID string
	marathon    *client.Client
	latch       *latch.Latch // nil if there is no fence to remove
	broken      []string     // the degraded apps and pods with their numbers of healthy instances in Marathon
}

// confirm prompts the operator, unless Stadion is no longer in charge.
func (rv *reverter) confirm(ctx context.Context) error {
	if !rv.isStadionInCharge() {
		return nil
	}
	if !rv.Confirm(ctx) {
		return rejectf("the revert was not confirmed, so no task has been changed; answer yes, or add --yes")
	}
	return nil
}

// updatePlan computes the plan from the stored state.
func (rv *reverter) updatePlan(ctx context.Context) error {
	archive, err := rv.Store.Archive(ctx)
	if err != nil {
		return err
	}

	st, unreadable, err := archive.Load(ctx)
	if err != nil {
		return err
	}
	if len(unreadable) > 0 && !rv.Force {
		return rejectf("the stored row %s cannot be read, so the revert may delete or lose more than it lists: %w. "+
			"To continue anyway, add --force", unreadable[0].Key, unreadable[0].Err)
	}

	known, err := readBaseline(ctx, rv.Store)
	if err != nil {
		return err
	}

	rv.plan = planRevert(known, &st.View, rv.record)
	rv.frameworkID = st.Connection(core.Mesos).FrameworkID
	return nil
}

// isStadionInCharge reports whether Stadion is in charge of the cluster, or can still be put back in charge.
func (rv *reverter) isStadionInCharge() bool {
	return rv.record.Phase == phaseActive || rv.record.Phase == phaseStopping
}

func (rv *reverter) checkPlan() error {
	if rv.Force || !rv.isStadionInCharge() {
		return nil
	}
	return rv.plan.check()
}

// checkMarathon returns an error if no Marathon is available to take over once Stadion has stopped.
func (rv *reverter) checkMarathon(ctx context.Context) error {
	if rv.latch == nil || rv.record.Phase == phaseReverting {
		return nil
	}

	participants, err := rv.latch.Participants()
	if err != nil {
		return err
	}
	if len(participants) == 0 {
		return rejectf("no Marathon is running; start Marathon, which remains a standby, and run this command again")
	}

	// A Marathon standby forwards this request to Stadion, so the request fails with a 5xx status if Stadion is down.
	// Ignore that failure, because the response still shows that Marathon is reachable.
	if _, err := getInfo(ctx, rv.marathon); err != nil && !hasKind(err, core.Unavailable) && !hasKind(err, core.Internal) {
		return fmt.Errorf("%w; check --to", err)
	}
	return rv.latch.CheckWritable()
}

// checkMesos returns an error if the revert has to watch tasks on Mesos and cannot read the master.
func (rv *reverter) checkMesos(ctx context.Context) error {
	if len(rv.plan.stadionTasks) == 0 {
		return nil
	}
	if rv.Mesos.Master == "" {
		return rejectf("the address of the Mesos master is not known; set --master")
	}

	_, err := mesos.ActiveTasks(ctx, rv.Mesos, rv.frameworkID)
	if errors.Is(err, mesos.ErrUnauthorized) {
		return RejectedError{err}
	}
	if err != nil {
		return rejectf("%w; check --master", err)
	}
	return nil
}

// checkOwnFramework returns an error if another installation of Stadion controls the tasks. This store is then an outdated
// copy, and the revert would start Marathon beside the other scheduler.
func (rv *reverter) checkOwnFramework(ctx context.Context) error {
	hasHandedOver := !rv.isStadionInCharge() && rv.latch == nil
	if rv.Mesos.Master == "" || hasHandedOver {
		return nil
	}

	read := mesos.HolderReader(rv.Mesos, rv.frameworkID)
	holder, err := read(ctx)
	if err != nil || holder.Generation == 0 { // The loss of Stadion's access to Mesos is a reason for a revert.
		return nil
	}

	own, err := rv.Store.Generation(ctx)
	if err != nil || own.Generation == holder.Generation {
		return err
	}

	_, err = fence.CheckVacant(ctx, read)
	if err != nil {
		return rejectf("%w; run the revert in the installation that controls the tasks", err)
	}
	return nil
}

// stopServers waits until the caller has won Stadion's leader election, and returns a function that resigns.
func (rv *reverter) stopServers(ctx context.Context) (resign func(), err error) {
	fmt.Fprintln(rv.Out, "Waiting for the Stadion servers to stop. Tasks keep running.")
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	leave, err := rv.Campaign(ctx)
	if err != nil {
		cancel()
		return nil, fmt.Errorf("wait for the Stadion servers to stop: %w", err)
	}
	return func() {
		leave()
		cancel()
	}, nil
}

// stopTasks stops the tasks that cannot run twice. It subscribes as Marathon's framework, so it does nothing once
// Marathon may be the leader. The phase changes only afterwards, so the tasks have been stopped in that case.
func (rv *reverter) stopTasks(ctx context.Context) error {
	if len(rv.plan.stoppedFirst) == 0 || !rv.isStadionInCharge() {
		return nil
	}

	fmt.Fprintf(rv.Out, "Stopping %s that cannot run twice.\n", format.Count(len(rv.plan.stoppedFirst), "task"))
	ctx, cancel := context.WithTimeout(ctx, stopTasksTimeout)
	defer cancel()
	err := mesos.StopTasks(ctx, rv.Mesos, rv.frameworkID, rv.record.role(), rv.plan.stoppedFirst)
	if err != nil {
		return fmt.Errorf("stop the tasks that cannot run twice: %w", err)
	}
	return nil
}

// cancel aborts the revert and returns an error that includes cause. If the revert is in phaseStopping, cancel restores
// phaseActive so that the servers can schedule again.
func (rv *reverter) cancel(ctx context.Context, cause error) error {
	if rv.DryRun || rv.record.Phase != phaseStopping {
		return cause
	}
	if err := rv.record.setPhase(context.WithoutCancel(ctx), rv.Store, phaseActive); err != nil {
		return errors.Join(cause, err)
	}
	return fmt.Errorf("%w\nStadion remains in charge; start its servers again if no supervisor does", cause)
}

func (rv *reverter) run(ctx context.Context) error {
	next := phaseReverting
	if rv.isStadionInCharge() {
		next = phaseStopping
	}
	if err := rv.record.setPhase(ctx, rv.Store, next); err != nil {
		return err
	}

	resign, err := rv.stopServers(ctx)
	if err != nil {
		return rv.cancel(ctx, err)
	}
	defer resign()

	if err := rv.prepareHandOver(ctx); err != nil {
		return rv.cancel(ctx, err)
	}

	if err := rv.record.setPhase(ctx, rv.Store, phaseReverting); err != nil {
		return err
	}

	// The next takeover replaces the stored definitions.
	printList(rv.Out, "Definitions that Marathon does not get (save them if you have no other copy)", rv.plan.withheld)
	if err := rv.handOver(ctx); err != nil {
		return fmt.Errorf("%w\nStadion has stopped scheduling; run this command again at once to finish the revert", err)
	}
	if err := rv.record.setPhase(ctx, rv.Store, phaseReverted); err != nil {
		return err
	}

	printList(rv.Out, "Apps and pods that were already unhealthy or deploying under Stadion, with their healthy instances", rv.broken)
	printList(rv.Out, "Tasks that are still running because of --force and have to be stopped by hand", rv.plan.unmanagedTasks)
	printList(rv.Out, "Apps and pods that have lost their current version because of --force", rv.plan.downgraded)
	printList(rv.Out, "Reservations on which Marathon launches no task", rv.plan.shrunk)

	running := "every app and pod"
	unsound := len(rv.broken) + len(rv.plan.downgraded) + len(rv.plan.shrunk)
	if unsound > 0 {
		running = "every other app and pod"
	}
	fmt.Fprintf(rv.Out, "Marathon is in charge again and runs %s. To take over again, run \"stadion takeover start\".\n", running)

	if unsound+len(rv.plan.unmanagedTasks) > 0 {
		return ErrNeedsAttention
	}
	return nil
}

// prepareHandOver repeats the checks after the servers have stopped, because the cluster may have changed until then. It
// then stops the tasks that cannot run twice.
func (rv *reverter) prepareHandOver(ctx context.Context) error {
	confirmed := rv.plan
	if err := rv.updatePlan(ctx); err != nil {
		return err
	}

	losses := confirmed.describeNewLosses(rv.plan)
	if losses != "" {
		fmt.Fprint(rv.Out, "The cluster has changed since the plan was printed. These consequences are new.\n\n", losses)
	}
	if err := errors.Join(rv.checkPlan(), rv.checkMesos(ctx)); err != nil {
		return err
	}

	if losses != "" {
		if err := rv.confirm(ctx); err != nil {
			return err
		}
	}
	return rv.stopTasks(ctx)
}

// handOver removes the fence, waits for Marathon to become the leader, reapplies the changed definitions, and waits
// until Marathon has replaced Stadion's tasks.
func (rv *reverter) handOver(ctx context.Context) error {
	err := rv.HandBack(ctx, rv.URL)
	if err != nil {
		return err
	}

	if rv.latch != nil {
		if err := rv.latch.RemoveFence(); err != nil {
			return err
		}
		// Remove the fence from the record too. If this revert is run again later, it then cannot remove a fence that a
		// newer takeover has placed.
		rv.record.Fence = nil
		if err := rv.record.setPhase(ctx, rv.Store, phaseReverting); err != nil {
			return err
		}
		fmt.Fprintln(rv.Out, "Removed the fence.")
	}

	fmt.Fprintln(rv.Out, "Waiting for Marathon to become the leader. Start it if it is not running.")
	info, err := rv.awaitMarathon(ctx)
	if err != nil {
		return err
	}

	delay := time.Duration(info.Config.ReconciliationDelay) * time.Millisecond
	if len(rv.plan.stadionTasks) > 0 {
		fmt.Fprintf(rv.Out, "Marathon is the leader. It kills Stadion's remaining tasks %s after its election.\n", delay)
	}
	if delay < rv.plan.safeDelay-startMargin/2 { // The recommendation may have grown a little since the dry run.
		fmt.Fprintf(rv.Out, "Warning: this is less than the recommended %s, so apps that start slowly will be interrupted.\n",
			rv.plan.safeDelay)
	}
	return newConverger(rv).converge(ctx, delay)
}

// awaitMarathon waits until the Marathon that was taken over responds as the leader, and returns its /v2/info.
func (rv *reverter) awaitMarathon(ctx context.Context) (marathonInfo, error) {
	deadline := time.Now().Add(electionTimeout)
	for {
		info, err := getInfo(ctx, rv.marathon)
		isLeader := err == nil && info.Elected
		switch {
		case IsRejected(err):
			return info, err
		case isLeader && rv.frameworkID != "" && info.FrameworkID != rv.frameworkID:
			return info, rejectf("the Marathon at %s is framework %q, not %s; check --to", WithoutCredentials(rv.URL),
				info.FrameworkID, rv.frameworkID)
		case isLeader:
			return info, nil
		case time.Now().After(deadline):
			return info, errors.Join(
				fmt.Errorf("no Marathon became the leader within %s; restart every Marathon", electionTimeout), err)
		}

		// Marathon's reconciliation delay starts with its election, so the pause does not grow.
		if !ctxtime.Sleep(ctx, polling.Interval) {
			return info, ctx.Err()
		}
	}
}
