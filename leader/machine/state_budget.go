package machine

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/jobrunner"
)

// The thresholds at which the scheduler reacts to the usage of the state budget, in percent. They apply both to the
// whole budget and to a user's share of it. As usage grows, history is dropped first, then workflows slow down, and
// only then are requests rejected. Work that has already been accepted may exceed the budget a little, so that a full
// budget does not stop scheduled jobs.
const (
	reclaimPercent  = 75  // old versions and finished runs are dropped
	parallelPercent = 90  // each workflow step runs one element at a time
	requestPercent  = 100 // requests that add data are rejected
	recoveryPercent = 110 // even scale-downs, rollbacks, same-size edits and forced changes are rejected
	acceptedPercent = 125 // scheduled runs are skipped and workflow steps wait
)

const (
	// writePeriodMs is the length of the periods in which State.RecentWrites counts writes. It must be longer than the
	// interval between CapacityReport events. Every write is then included either in the last report or in
	// RecentWrites.
	writePeriodMs = 2000
	// writeAmplification accounts for the redo log, which stores a large batch a second time.
	writeAmplification = 2
	// A user who has recently written more than 1/heavyWriterShare of the store's quota is a heavy writer. Heavy
	// writers are throttled first when the store fills up.
	heavyWriterShare = 128
)

// CapacityReport sets the state budget and reports how full the store is. Until the first report, the size of the state
// is unlimited.
type CapacityReport state.Capacity

func (CapacityReport) event() {}

// Scoped wraps a command from a user who may change only a part of the tree. The data that the command adds counts
// against that user's share of the state budget. The result is that of the wrapped command.
type Scoped struct {
	Command
	Scope core.Scope
}

// machineForBudget lists the methods of Machine that the budgetKeeper uses.
type machineForBudget interface {
	// markJobDirty queues a job for reconciliation. It is called when the job's history has changed.
	markJobDirty(key core.JobKey)
}

// budgetKeeper keeps the state within its budget and the store within its quota. It rejects work that does not fit,
// decides whose share a change uses (team_shares.go), and deletes history when the usage is high (history_reclaim.go) or
// when too many versions exist (version_gc.go). Its exported methods implement jobrunner.Budget.
type budgetKeeper struct {
	*shared
	machine machineForBudget

	reclaim     reclaimer
	gc          versionCollector
	writePeriod core.Timestamp // number of the current period of State.RecentWrites
}

func newBudgetKeeper(s *shared, machine machineForBudget) *budgetKeeper {
	return &budgetKeeper{shared: s, machine: machine}
}

// storageDemand is the storage that a piece of work needs.
type storageDemand struct {
	growth  int // bytes by which the usage changes; may be negative
	written int // bytes that are written to the store
	percent int // the budget threshold that applies, such as requestPercent
}

// threshold returns the given percentage of a scope's budget in bytes, or 0 if the scope is unlimited.
func (b *budgetKeeper) threshold(scope core.Scope, percent int) int {
	if scope == core.WholeTree {
		return b.state.Capacity().Budget * percent / 100
	}
	return b.state.Capacity().UserBudget * percent / 100
}

// exceedsBudget reports whether adding the given number of bytes would put a scope's usage above a threshold.
func (b *budgetKeeper) exceedsBudget(scope core.Scope, growth, percent int) bool {
	limit := b.threshold(scope, percent)
	return limit > 0 && b.state.Usage(scope)+growth > limit
}

// checkBudget returns an error if a demand does not fit into the scope's share or into the whole budget.
func (b *budgetKeeper) checkBudget(scope core.Scope, d storageDemand) error {
	b.watchUsage(scope)

	// Freeing space must remain possible, however far the budget is exceeded.
	if d.growth < 0 {
		return nil
	}

	switch {
	case scope != core.WholeTree && b.exceedsBudget(scope, d.growth, d.percent):
		return core.Errorf(core.NoStorage, "Your share of the state budget is exhausted: %s of %s are in use below %s, "+
			"and the request needs %s. Delete apps, jobs or runs, or ask an operator to raise --state_budget_bytes or "+
			"--state_budget_user_percent.", formatMiB(b.state.Usage(scope)), formatMiB(b.state.Capacity().UserBudget),
			strings.ReplaceAll(string(scope), " ", ", "), formatMiB(d.growth))
	case b.exceedsBudget(core.WholeTree, d.growth, d.percent):
		return core.Errorf(core.NoStorage, "The state budget is exhausted: %s of %s are in use, and the request needs "+
			"%s. Delete apps, jobs or runs, or give etcd a larger quota and the servers more memory (see "+
			"--state_budget_bytes).", formatMiB(b.state.Usage(core.WholeTree)), formatMiB(b.state.Capacity().Budget),
			formatMiB(d.growth))
	}
	return nil
}

// CheckStoreSpace returns an error if the store has too little space for new work. This check is needed in addition to
// the budget. The store keeps overwritten values until they are compacted, so a user can fill the store while staying
// within the budget.
func (b *budgetKeeper) CheckStoreSpace(scope core.Scope, written int) error {
	c := b.state.Capacity()
	if c.StoreQuota == 0 {
		return nil
	}

	expected := c.StoreUsed + writeAmplification*(b.state.RecentWrites(core.WholeTree)+written)
	if expected > c.StoreQuota*state.StoreRejectPercent/100 {
		return core.Errorf(core.Unavailable, "etcd is running out of space: %s of its quota of %s are in use. New work "+
			"is rejected until compaction or deletions have freed space. Retry later; if this persists, an operator "+
			`should run "stadion cluster".`, formatMiB(c.StoreUsed), formatMiB(c.StoreQuota))
	}

	throttlesHeavyWriters := expected > c.StoreQuota*state.StoreThrottlePercent/100
	if throttlesHeavyWriters && b.isHeavyWriter(scope, written) {
		return core.Errorf(core.Unavailable, "You are writing more data than etcd has room for until its next "+
			"compaction. Retry in a few seconds, or send smaller requests.")
	}
	return nil
}

// isHeavyWriter reports whether writing the given number of bytes would make a scope's user a heavy writer (see
// heavyWriterShare). A user who may change the whole tree is exempt.
func (b *budgetKeeper) isHeavyWriter(scope core.Scope, written int) bool {
	if scope == core.WholeTree {
		return false
	}
	return b.state.RecentWrites(scope)+written > b.state.Capacity().StoreQuota/heavyWriterShare
}

// formatMiB formats a number of bytes for an error message.
func formatMiB(n int) string { return fmt.Sprintf("%.2f MiB", float64(n)/(1<<20)) }

// admitDemand returns an error if a request needs more storage than is available to a scope.
func (b *budgetKeeper) admitDemand(scope core.Scope, d storageDemand) error {
	if err := b.checkBudget(scope, d); err != nil {
		return err
	}
	return b.CheckStoreSpace(scope, d.written)
}

// AdmitRequest returns an error if the current request does not fit into the budget or the store. The request adds growth
// bytes to the state and writes the given number of bytes.
func (b *budgetKeeper) AdmitRequest(growth, written int) error {
	return b.admitDemand(b.scope, storageDemand{growth: growth, written: written, percent: requestPercent})
}

// admitTreeChange returns the demand of a change of the tree, and an error if it does not fit into the budget or the store.
// Deletions and automatic rollbacks are always admitted.
func (b *budgetKeeper) admitTreeChange(ch core.Change, u *deployments.Update, plan *core.Deployment,
	scope core.Scope) (storageDemand, error) {
	onlyRemoves := len(ch.Put)+len(ch.PutGroups)+len(ch.Restart) == 0 && ch.Move == nil
	storesNothing := len(u.Specs)+len(u.Groups) == 0
	isAutomatic := ch.By.Client == core.ClientServer
	if onlyRemoves || storesNothing || isAutomatic {
		return storageDemand{}, nil
	}

	// The plan's size is counted twice, because the root version stores the same list of changes.
	d := storageDemand{written: 2 * state.RowSize(plan), percent: requestPercent}
	scalesDown := len(u.Specs) > 0
	for _, spec := range u.Specs {
		old, exists := b.state.Spec(spec.SpecID())
		scalesDown = scalesDown && exists && spec.InstanceCount() < old.InstanceCount()
		d.written += state.RowSize(spec)
		d.growth += state.InstancesSize(spec) - state.InstancesSize(old)
	}
	for n := range u.Groups {
		d.written += state.RowSize(&u.Groups[n])
	}
	d.growth += d.written

	// The changes with which a user recovers from a problem must still be possible when the budget is full.
	undoesChange := ch.Kind == core.ChangeRevert || len(ch.Replaces) > 0
	isOperatorOverride := (ch.Force || ch.Kind.IsReturnByUser()) && scope == core.WholeTree
	if scalesDown || undoesChange || isOperatorOverride {
		d.percent = recoveryPercent
	}
	return d, b.admitDemand(scope, d)
}

// AdmitJobChange returns an error if a change of job definitions does not fit into the budget or the store. Deletions are
// always admitted.
func (b *budgetKeeper) AdmitJobChange(change jobrunner.JobChange) error {
	if change.Remove != nil || len(change.Put) == 0 {
		return nil
	}
	return b.admitDemand(b.scope, b.jobDemand(change, false))
}

// jobDemand returns the storage that a change of job definitions needs. A staged change keeps the definitions that it replaces.
func (b *budgetKeeper) jobDemand(change jobrunner.JobChange, isStaged bool) storageDemand {
	d := storageDemand{percent: requestPercent}
	replaced := 0
	for _, j := range change.Put {
		d.written += state.RowSize(j)
		e, exists := b.state.Job(j.Key)
		if exists && isStaged {
			// The stored definition is kept for a rollback, and replaces the one that was kept before.
			replaced += state.RowSize(new(b.state.JobRelease(j.Key)))
		} else if exists {
			// The list of edits has its own limit. Its growth must not keep a user from pausing a job.
			replaced += state.RowSize(e.Job) + core.Footprint(j.Edits) - core.Footprint(e.Edits)
		}
	}

	// The replaced version is kept while runs still need it, so an edit never counts as freeing space.
	d.growth = max(d.written-replaced, 0)
	if d.growth == 0 {
		d.percent = recoveryPercent
	}
	return d
}

// RequestScope returns the scope of the user whose request is being handled.
func (b *budgetKeeper) RequestScope() core.Scope { return b.scope }

// HasRoomForWork reports whether work that has already been accepted, such as a scheduled job, may go on in a scope.
func (b *budgetKeeper) HasRoomForWork(scope core.Scope) bool {
	return b.hasRoom(scope, acceptedPercent)
}

// HasRoomForParallelWork reports whether the workflow steps in a scope may run several elements at a time.
func (b *budgetKeeper) HasRoomForParallelWork(scope core.Scope) bool {
	return b.hasRoom(scope, parallelPercent)
}

// hasRoom reports whether both the usage of a scope and the total usage are within the given threshold.
func (b *budgetKeeper) hasRoom(scope core.Scope, percent int) bool {
	b.watchUsage(scope)
	return !b.exceedsBudget(scope, 0, percent) && !b.exceedsBudget(core.WholeTree, 0, percent)
}

// rotateWritePeriod starts a new write period when one is due. This drops older writes from State.RecentWrites, because
// the last CapacityReport already includes them.
func (b *budgetKeeper) rotateWritePeriod() {
	period := b.now / writePeriodMs
	if period == b.writePeriod {
		return
	}

	b.state.StartWritePeriod()
	if period != b.writePeriod+1 {
		// RecentWrites covers two periods. If a period was skipped, the writes of both are out of date.
		b.state.StartWritePeriod()
	}
	b.writePeriod = period
}
