package takeover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"time"

	"stadion/cmd/stadion/takeover/latch"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/store"
	"stadion/marathonapi/client"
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
	DryRun   bool // only print the plan
	Force    bool // accept the loss of volumes and the duplication of tasks
	Out      io.Writer
}

// Revert hands the cluster back to Marathon. If it fails or is interrupted, it can be called again.
func Revert(ctx context.Context, o RevertOptions) error {
	r, err := readRecord(ctx, o.Store)
	switch {
	case err != nil:
		return err
	case r == nil:
		return rejectf("etcd holds no state that was taken over from Marathon; check --etcd_prefix")
	case r.Phase == phaseReverted:
		fmt.Fprintln(o.Out, "The cluster has already been handed back to Marathon.")
		return nil
	}
	o.URL = cmp.Or(o.URL, r.URL)
	o.Mesos.Master = cmp.Or(o.Mesos.Master, r.Identity.Master)
	o.Mesos.Framework.Name = *cmp.Or(r.Identity.FrameworkName, new("marathon"))
	o.Mesos.Framework.Principal = cmp.Or(o.Mesos.Framework.Principal, *cmp.Or(r.Identity.Principal, new("")))
	o.Mesos.Framework.FailoverTimeout = failoverTimeout.Seconds()
	o.Mesos.Framework.Checkpoint = true
	o.Mesos.Framework.Capabilities = []string{"PARTITION_AWARE", "REGION_AWARE", "MULTI_ROLE"}
	rv := &reverter{RevertOptions: o, record: r, isCancellation: r.Phase == phasePending}
	if err := rv.updatePlan(ctx); err != nil {
		return err
	}
	if rv.marathon, err = o.newClient(o.URL); err != nil {
		return err
	}
	if r.Fence != nil {
		if rv.latch, _, err = o.dialLatch(ctx, r.Fence.ZooKeeper); err != nil {
			return err
		}
		defer rv.latch.Close()
	}
	if err := errors.Join(rv.checkPlan(), rv.checkMarathon(ctx), rv.checkMesos(ctx)); err != nil {
		return rv.cancel(ctx, err)
	}
	if o.DryRun {
		fmt.Fprintln(o.Out, "This was a dry run, so nothing has been changed.")
		return nil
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
	// isCancellation is true if Stadion has never scheduled, so Marathon has nothing to catch up on.
	isCancellation bool
}

// updatePlan computes the plan from the stored state, and prints it if it differs from the previous plan.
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
	var known baseline
	encoded, err := archive.TakeoverBaseline()
	if err == nil && encoded != nil { // A takeover that was interrupted early has neither a baseline nor a state.
		err = json.Unmarshal(encoded, &known)
	}
	if err != nil {
		return fmt.Errorf("decode the takeover baseline: %w", err)
	}
	plan := planRevert(known, &st.View, rv.record.Version, rv.role())
	if !reflect.DeepEqual(plan, rv.plan) {
		if rv.plan != nil {
			fmt.Fprint(rv.Out, "The cluster changed while the servers were stopping. This is the new plan.\n\n")
		}
		plan.print(rv.Out)
	}
	rv.plan, rv.frameworkID = plan, st.Connection(core.Mesos).FrameworkID
	return nil
}

// role returns Marathon's --mesos_role.
func (rv *reverter) role() string { return *cmp.Or(rv.record.Identity.Role, new("*")) }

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
	if rv.record.Phase == phasePending {
		address, err := rv.latch.Fence()
		if err == nil && address != "" && address != rv.record.Fence.PlacedBy {
			return rejectf("Marathon has been taken over by another Stadion cluster at %s; check --etcd_prefix",
				address)
		}
		return err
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
	if _, err := getInfo(ctx, rv.marathon); err != nil && !hasKind(err, core.Unavailable) {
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

// stopTasks stops the tasks that cannot run twice. It subscribes as Marathon's framework, so it does nothing once
// Marathon may be the leader. The phase changes only afterwards, so the tasks have been stopped in that case.
func (rv *reverter) stopTasks(ctx context.Context) error {
	if len(rv.plan.stoppedFirst) == 0 || !rv.isStadionInCharge() {
		return nil
	}
	fmt.Fprintf(rv.Out, "Stopping %s that cannot run twice.\n", format.Count(len(rv.plan.stoppedFirst), "task"))
	ctx, cancel := context.WithTimeout(ctx, stopTasksTimeout)
	defer cancel()
	err := mesos.StopTasks(ctx, rv.Mesos, rv.frameworkID, rv.role(), rv.plan.stoppedFirst)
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
	fmt.Fprintln(rv.Out, "Waiting for the Stadion servers to stop. Tasks keep running.")
	stopping, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	resign, err := rv.Campaign(stopping)
	if err != nil {
		return rv.cancel(ctx, fmt.Errorf("wait for the Stadion servers to stop: %w", err))
	}
	defer resign()
	err = rv.updatePlan(ctx)
	if err == nil {
		err = errors.Join(rv.checkPlan(), rv.checkMesos(ctx))
	}
	if err == nil {
		err = rv.stopTasks(ctx)
	}
	if err != nil {
		return rv.cancel(ctx, err)
	}
	if err := rv.record.setPhase(ctx, rv.Store, phaseReverting); err != nil {
		return err
	}
	if err := rv.handOver(ctx); err != nil {
		return fmt.Errorf("%w\nStadion has stopped scheduling; run this command again to finish the revert", err)
	}
	if err := rv.record.setPhase(ctx, rv.Store, phaseReverted); err != nil {
		return err
	}
	printList(rv.Out, "Tasks that are still running because of --force and have to be stopped by hand", rv.plan.unmanagedTasks)
	fmt.Fprintln(rv.Out, "Marathon is in charge again. Disable the Stadion servers.")
	return nil
}

// handOver removes the fence, waits for Marathon to become the leader, reapplies the changed definitions, and waits
// until Marathon has replaced Stadion's tasks.
func (rv *reverter) handOver(ctx context.Context) error {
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
	if rv.isCancellation {
		return nil
	}
	delay := time.Duration(info.Config.ReconciliationDelay) * time.Millisecond
	if len(rv.plan.stadionTasks) > 0 {
		fmt.Fprintf(rv.Out, "Marathon is the leader. It kills Stadion's remaining tasks %s after its election.\n", delay)
	}
	if delay < rv.plan.safeDelay {
		fmt.Fprintf(rv.Out, "Warning: this is less than the recommended %s, so apps that start slowly will be interrupted.\n",
			rv.plan.safeDelay)
	}
	if !rv.record.IsReapplied {
		err = reapply(ctx, rv.marathon, rv.plan, rv.record.Version)
		if err != nil {
			// One rejected definition must not delay the replacement of the other apps' tasks.
			_, replaceErr := rv.advance(ctx, map[core.TaskID]bool{})
			return errors.Join(err, replaceErr)
		}
		rv.record.IsReapplied = true
		err = rv.record.setPhase(ctx, rv.Store, phaseReverting)
		if err != nil {
			return err
		}
	}
	return rv.awaitFinish(ctx, delay)
}

// awaitMarathon waits until the Marathon that was taken over responds as the leader, and returns its /v2/info.
func (rv *reverter) awaitMarathon(ctx context.Context) (marathonInfo, error) {
	deadline := time.Now().Add(electionTimeout)
	for {
		info, err := getInfo(ctx, rv.marathon)
		switch {
		case IsRejected(err):
			return info, err
		case err == nil && info.Elected && rv.frameworkID != "" && info.FrameworkID != rv.frameworkID:
			return info, rejectf("the Marathon at %s is framework %q, not %s; check --to", WithoutCredentials(rv.URL),
				info.FrameworkID, rv.frameworkID)
		case err == nil && info.Elected:
			return info, nil
		case time.Now().After(deadline):
			return info, errors.Join(
				fmt.Errorf("no Marathon became the leader within %s; restart every Marathon", electionTimeout), err)
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return info, err
		}
	}
}
