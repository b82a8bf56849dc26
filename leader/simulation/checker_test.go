package simulation

import (
	"context"
	"errors"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/offers"
)

// checker verifies the server's invariants against the actual state of the agents, the store and the clients.
type checker struct {
	w               *World
	versions        map[string]core.RunSpec // every version that was ever stored (I18)
	completed       map[string]bool         // deployments whose completion is durable (I21)
	ready           map[core.TaskID]bool    // tasks that have passed a readiness probe
	vouched         map[core.InstanceID]core.TaskID
	everUnreachable map[core.InstanceID]bool // instances that were unreachable at some time
	allowed         map[core.PathID]int      // launch limit at the last check (R5)
	priorCounts     map[core.PathID]int      // launched instances before the latest deployment (R7)
	volumes         volumeLedger
	gates           gateLedger
	corruptedKeys   []string
}

func newChecker(w *World) *checker {
	j := &checker{w: w, versions: map[string]core.RunSpec{}, completed: map[string]bool{},
		ready:           map[core.TaskID]bool{},
		vouched:         map[core.InstanceID]core.TaskID{},
		everUnreachable: map[core.InstanceID]bool{}, allowed: map[core.PathID]int{}, priorCounts: map[core.PathID]int{},
		volumes: newVolumeLedger(), gates: newGateLedger()}

	w.disk.Watch = func(ops, bytes int) {
		if ops > store.DefaultMaxTxnOps || bytes > 3<<19 {
			w.fail("I12: a transaction of %d operations and %d bytes", ops, bytes)
		}
	}
	return j
}

// checkLoaded checks that a new term loaded everything that was committed, and either all or none of a batch with an unknown
// outcome (R1, R2, I1, I13, D-21). Corrupt rows must be skipped and reported (F14).
func (j *checker) checkLoaded(l *server, st *state.State) {
	w := j.w
	for _, q := range l.store.Quarantined() {
		w.tracef("quarantined %s", q.Key)
	}
	if n := len(l.store.Quarantined()); n != len(j.corruptedKeys) {
		w.fail("F14: %d rows are quarantined, %d are unreadable", n, len(j.corruptedKeys))
	}
	for _, k := range j.corruptedKeys {
		delete(w.durable.rows, k)
	}

	rows := st.DurableRows()
	if diff := w.durable.diff(rows); diff != "" {
		// The only valid explanation is a batch that was committed without its server learning of it.
		both := &storeModel{rows: maps.Clone(w.durable.rows)}
		if w.unresolved != nil {
			both.put(w.unresolved.Writes)
		}
		if w.unresolved == nil || both.diff(rows) != "" {
			w.fail("R1, R2: the store differs from the committed rows (open batch %v): %s", w.unresolved != nil, diff)
			return
		}

		w.durable = both
		j.recordBatch(w.unresolved)
	}

	w.unresolved = nil
	l.history = newHistory(l, st)
}

// checkStoredState checks that a new leader would load the state of the last batch (I13).
func (j *checker) checkStoredState(shown *state.View) {
	w := j.w
	st, err := w.disk.Join(store.Options{}).Load(context.Background())
	if err != nil {
		w.fail("I13: a second load fails: %v", err)
		return
	}

	if diff := w.durable.diff(st.DurableRows()); diff != "" {
		w.fail("I13: a new leader would load a state that differs from the committed rows: %s", diff)
	}

	// Counts and locks are not stored, so equal rows do not prove that a new leader derives the same ones.
	for id, c := range shown.AllCounts() {
		loaded := st.Counts(id)
		hasSameCounts := loaded.Staged == c.Staged && loaded.Running == c.Running && loaded.Provisioned == c.Provisioned

		holder, isLocked := shown.DeploymentOf(id)
		loadedHolder, isLoadedLocked := st.DeploymentOf(id)
		hasSameLock := isLocked == isLoadedLocked && (!isLocked || holder.ID == loadedHolder.ID)

		if !hasSameCounts || !hasSameLock {
			w.fail("I13: for %s, a new leader would derive %+v, locked %v, but the state has %+v, locked %v",
				id, loaded, isLoadedLocked, c, isLocked)
		}
	}

	for k, n := range w.disk.Keys() {
		if n > store.MaxValueBytes {
			w.fail("I12: %s has %d bytes", k, n)
		}
	}
}

// checkCommitted checks a batch that has just become durable.
func (j *checker) checkCommitted(l *server, b *machine.Batch) {
	w := j.w
	j.recordBatch(b)

	// A difference stays until its row is written again, so it is enough to compare after some of the commits.
	if w.Commits%4 != 0 {
		return
	}

	if diff := w.durable.diff(l.next.DurableRows()); diff != "" {
		w.fail("I13: the rows of batch %d differ from its state: %s", b.Seq, diff)
	}
	if w.Commits%256 == 0 {
		j.checkStoredState(&l.next.View)
	}
}

// recordBatch records the effects of a durable batch, even if no server learned that it was committed.
func (j *checker) recordBatch(b *machine.Batch) {
	w := j.w
	if w.jobs != nil {
		w.jobs.recordBatch(b)
	}

	for _, wr := range b.Writes {
		// A write repairs a corrupt row.
		if k := slices.Index(j.corruptedKeys, rowKey(wr)); k >= 0 {
			j.corruptedKeys = slices.Delete(j.corruptedKeys, k, k+1)
		}

		switch wr.Table {
		case state.TableVersion:
			j.checkVersion(wr)
		case state.TableHealth:
			id := core.InstanceID(wr.Key)
			delete(j.vouched, id)
			if i := w.durable.instance(id); wr.Value == true && i != nil && len(i.Tasks) > 0 {
				j.vouched[id] = i.Tasks[0].ID
			}
		}
	}

	for _, n := range b.Events {
		if n.Type == "deployment_success" || n.Type == "deployment_failed" {
			if j.completed[n.Deployment] {
				w.fail("I21: deployment %s finished twice", n.Deployment)
			}
			j.completed[n.Deployment] = true
		}
	}
}

// checkVersion checks that a stored version never changes (I18) and is kept while it is referenced (I19).
func (j *checker) checkVersion(wr state.Write) {
	if wr.Value != nil {
		v := wr.Value.(core.RunSpec)
		if old := j.versions[wr.Key]; old != nil && !old.SameDefinition(v) {
			j.w.fail("I18: version %s changes", wr.Key)
		}
		j.versions[wr.Key] = v
		return
	}

	gone := j.versions[wr.Key]
	named := func(id core.PathID, v core.Timestamp) bool { return id == gone.SpecID() && v == gone.SpecVersion() }
	for k, r := range j.w.durable.rows {
		used := false
		switch x := r.Value.(type) {
		case core.Timestamp:
			used = named(core.PathID(r.Key), x)
		case *core.Instance:
			used = named(x.Spec, x.Version)
		case *core.Deployment:
			for _, c := range x.Specs {
				used = used || named(c.ID, c.From) || named(c.ID, c.To)
			}
		}

		if used {
			j.w.fail("I19: version %s is dropped although %s names it", wr.Key, k)
		}
	}
}

// checkRejection checks that an error response has an expected kind.
func (j *checker) checkRejection(cmd machine.Command, err error) {
	var e *core.Error
	if !errors.As(err, &e) {
		j.w.fail("a reply has an error that is not a core.Error: %v", err)
		return
	}

	switch e.Kind {
	case core.Locked, core.NotFound, core.Unavailable, core.Invalid:
	case core.Conflict, core.LimitReached, core.NoStorage:
		// Apart from a wipe, only the operator uses the features that can cause these errors.
		isRefusedWipe := e.Kind == core.Conflict && j.wipesOrphan(cmd)
		if j.w.opt.Operations == 0 && !isRefusedWipe {
			j.w.fail("a client got %v of kind %d", err, e.Kind)
		}
	default:
		j.w.fail("a client got %v of kind %d", err, e.Kind)
	}
}

// wipesOrphan reports whether a command wipes an instance whose volumes are orphaned in the store.
func (j *checker) wipesOrphan(cmd machine.Command) bool {
	kill, isKill := cmd.(machine.KillInstances)
	return isKill && kill.Wipe && slices.ContainsFunc(kill.IDs, func(id core.InstanceID) bool {
		i := j.w.durable.instance(id)
		return i != nil && i.IsOrphaned()
	})
}

// checkLaunch checks that the launch of a task was stored first (R3, I2).
func (j *checker) checkLaunch(t *Task) {
	// The row may become corrupt while the launch is in flight.
	if why := j.checkIntent(t.ID, t.agent.info.ID); why != "" && !j.isCorrupted(t.Name.Instance) {
		j.w.fail("%s", why)
	}

	_, isDefined := j.w.durable.rows[rowKey(state.Write{Table: state.TableSpec, Key: string(t.Name.Spec)})]
	j.volumes.recordLaunch(t, isDefined)
}

// recordRequest records what a person asks for with a command that a server is about to handle. It returns a function
// that must be called if the server rejects the command.
func (j *checker) recordRequest(l *server, cmd machine.Command) (withdraw func()) {
	if drain, ok := cmd.(machine.BeginDrain); ok {
		j.w.agent(drain.Drain.AgentID).wasDrained = true
	}

	withdrawVolumes := j.volumes.recordRequest(l, cmd)
	withdrawGates := j.gates.recordRequest(l, cmd)
	return func() {
		withdrawVolumes()
		withdrawGates()
	}
}

func isKind(err error, kind core.ErrorKind) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Kind == kind
}

// checkIntent checks that the store has a task on an agent (R3). It returns the violation, or "" if there is none.
func (j *checker) checkIntent(id core.TaskID, agent string) string {
	name, err := core.ParseTaskID(id)
	if err != nil {
		return err.Error()
	}

	i := j.w.durable.instance(name.Instance)
	isOnAgent := i != nil && i.Agent != nil && i.Agent.ID == agent
	if !isOnAgent || taskOf(i, id) == nil {
		return "R3: task " + string(id) + " is launched without a durable intent"
	}
	return ""
}

func taskOf(i *core.Instance, id core.TaskID) *core.Task {
	if k := slices.IndexFunc(i.Tasks, func(t core.Task) bool { return t.ID == id }); k >= 0 {
		return &i.Tasks[k]
	}
	return nil
}

// checkRunningTasks checks the running tasks. It is called whenever a task or a durable row has changed.
func (j *checker) checkRunningTasks() {
	w := j.w
	type slot struct {
		instance  core.InstanceID
		container string
	}
	alive := make(map[slot]*Task)

	for _, a := range w.agents() {
		for _, t := range a.tasks {
			if !t.Alive() || t.foreign {
				continue
			}

			// The scheduler may replace or expunge an unreachable instance while its task still runs.
			if t.wasUnreachable || a.lost || a.partitioned {
				j.everUnreachable[t.Name.Instance] = true
				continue
			}

			at := slot{t.Name.Instance, t.Name.Container}
			if other := alive[at]; other != nil && !j.everUnreachable[t.Name.Instance] {
				w.fail("I3: tasks %s and %s of one instance are alive", other.ID, t.ID)
			}
			alive[at] = t

			i := w.durable.instance(t.Name.Instance)
			mayLackRow := j.everUnreachable[t.Name.Instance] || j.isCorrupted(t.Name.Instance)
			if mayLackRow {
				continue
			}
			if i == nil || taskOf(i, t.ID) == nil || i.Agent.ID != a.info.ID {
				w.fail("I2, R4: task %s lives and no row names it", t.ID)
			}
		}
	}
}

// isCorrupted reports whether the instance's row was corrupted.
func (j *checker) isCorrupted(id core.InstanceID) bool {
	return slices.Contains(j.corruptedKeys, string(state.TableInstance)+"/"+string(id))
}

// offerHeldMs is the maximum time that an unimpaired server may take to answer an offer. It allows for the matcher's
// timeout and for a slow commit before and after.
const offerHeldMs = 6000

// checkHeldOffers checks that no offer stays unanswered for too long (I8).
func (j *checker) checkHeldOffers(m *master) {
	w, s := j.w, m.current
	if s == nil || s.dropsEvents || s.l.dead {
		return
	}

	// A server that is suspended or cannot commit is unable to respond.
	impairedUntil := max(s.l.suspendedUntil, s.l.storeDownUntil, s.l.lastCommitFailure)
	for _, a := range m.agents {
		if o := a.offer; o != nil && w.clock.now > max(o.at, impairedUntil)+offerHeldMs {
			w.fail("I8: an offer of %s has had no response for %d ms", a.info.ID, w.clock.now-o.at)
		}
	}
}

// checkCall checks a framework call against the stored state. It returns the violation, or "" if there is none.
func (j *checker) checkCall(c offers.Call) string {
	switch c := c.(type) {
	case offers.Accept:
		for _, op := range c.Operations {
			for _, ti := range launches(op) {
				if why := j.checkIntent(core.TaskID(ti.TaskID), c.AgentID); why != "" {
					return why
				}
			}
		}
	case offers.Kill:
		return j.checkKill(c)
	case offers.Acknowledge:
		return j.checkAcknowledgement(c)
	}
	return ""
}

// checkKill checks that a stored task is killed only with a stored reason (R6, R4).
func (j *checker) checkKill(c offers.Kill) string {
	name, err := core.ParseTaskID(c.TaskID)
	if err != nil {
		return err.Error()
	}
	if j.isCorrupted(name.Instance) {
		return "F14: task " + string(c.TaskID) + " is killed because its row cannot be read"
	}

	i := j.w.durable.instance(name.Instance)
	if i == nil || taskOf(i, c.TaskID) == nil || i.KillReason != "" {
		return ""
	}

	// The remaining tasks of a failed pod need no stored reason.
	if i.Pod && i.Condition.IsTerminal() {
		return ""
	}

	// The task may have reappeared after terminating, or another task of its pod may have failed.
	explainsKill := func(t core.Task) bool {
		return t.Condition.IsTerminal() && (t.ID == c.TaskID || t.Condition != core.Finished)
	}
	if slices.ContainsFunc(i.Tasks, explainsKill) {
		return ""
	}
	return "R6: task " + string(c.TaskID) + " is killed without a stored reason"
}

// checkAcknowledgement checks that an update is acknowledged once per delivery, and only after its effect is stored (I9).
func (j *checker) checkAcknowledgement(c offers.Acknowledge) string {
	t := j.w.task(c.TaskID)
	if t == nil {
		return ""
	}

	at := slices.IndexFunc(t.sent, func(u update) bool { return u.uuid == string(c.UUID) })
	i := j.w.durable.instance(t.Name.Instance)
	if at < 0 || i == nil {
		return ""
	}

	// An update of a task that was replaced or has terminated has no effect to store.
	k := taskOf(i, c.TaskID)
	if k == nil || k.Condition.IsTerminal() {
		return ""
	}

	if k.Status != nil {
		// The master's report that the task is unreachable may have overwritten the update.
		if k.Condition == core.Unreachable || k.Condition == core.UnreachableInactive {
			return ""
		}

		// So may a later update of the task.
		for n := at; n < len(t.sent); n++ {
			if t.sent[n].state == string(k.Status.State) {
				return ""
			}
		}
	}
	return "I9: " + t.sent[at].state + " of " + string(c.TaskID) + " is acknowledged before it is stored"
}
