package minimesos

import (
	"fmt"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// acceptance holds the state of an ACCEPT call while it is being processed.
type acceptance struct {
	m         *master
	fw        *framework
	agent     *agent
	role      string
	remaining resources // offered resources that no operation has used yet
}

// accept handles an ACCEPT call. The HTTP request never fails. Instead, invalid offers and tasks are reported in status
// updates. All of the call's offers are consumed, even if the call is invalid.
func (m *master) accept(fw *framework, call *scheduler.Call_Accept) {
	m.rescindBeforeAccept(call.OfferIDs, call.Operations)
	msg := m.checkOffers(fw, call.OfferIDs)
	m.c.callLog.offers.recordResponse(call.OfferIDs)
	m.c.callLog.launchReceived(call.Operations, msg != "")

	x := &acceptance{m: m, fw: fw}
	for _, id := range call.OfferIDs {
		o := m.offers[id.Value]
		if o == nil {
			continue
		}
		m.removeOffer(o)
		if msg != "" {
			m.release(o.agent, o.fw, o.role, o.resources)
			continue
		}
		x.agent = o.agent
		x.role = o.role
		x.remaining = x.remaining.plus(o.resources)
	}
	if msg != "" {
		m.rejectOperations(fw, call.Operations, msg)
		return
	}

	for i := range call.Operations {
		x.apply(&call.Operations[i])
	}
	m.release(x.agent, fw, x.role, x.remaining)
	m.addFilter(fw, x.agent, x.role, x.remaining, call.Filters)
}

// checkOffers validates the offers of an ACCEPT call. It runs the checks in the same order as Mesos and returns the
// first error message, or "" if the offers are valid.
func (m *master) checkOffers(fw *framework, ids []mesos.OfferID) string {
	if len(ids) == 0 {
		return "No offers specified"
	}

	seen := make(map[string]bool, len(ids))
	for _, id := range ids {
		if seen[id.Value] {
			return "Duplicate offer " + id.Value + " in offer list"
		}
		seen[id.Value] = true
	}

	for _, id := range ids {
		if m.offers[id.Value] == nil {
			return "Offer " + id.Value + " is no longer valid"
		}
	}
	for _, id := range ids {
		if o := m.offers[id.Value]; o.fw != fw {
			return "Offer " + id.Value + " has invalid framework " + o.fw.id + " while framework " + fw.id +
				" is expected"
		}
	}

	first := m.offers[ids[0].Value]
	for _, id := range ids[1:] {
		if o := m.offers[id.Value]; o.role != first.role {
			return "Aggregated offers must be allocated to the same role. Offer " + id.Value + " uses role '" + o.role +
				" but another is using role '" + first.role
		}
	}
	for _, id := range ids[1:] {
		if o := m.offers[id.Value]; o.agent != first.agent {
			return "Aggregated offers must belong to one single agent. Offer " + id.Value + " uses agent " +
				o.agent.id + " and agent " + first.agent.id
		}
	}
	return ""
}

// rejectOperations handles an ACCEPT call with invalid offers. It sends a terminal status for each task that the call
// would launch. An operation that launches no tasks gets OPERATION_ERROR if it has an ID.
func (m *master) rejectOperations(fw *framework, ops []mesos.Offer_Operation, msg string) {
	for i := range ops {
		for _, t := range launchedTasks(&ops[i]) {
			fw.sendStatus(masterStatus(t.TaskID.Value, t.AgentID.Value, fw.stateOrLost(mesos.TASK_DROPPED),
				mesos.REASON_INVALID_OFFERS, "Task launched with invalid offers: "+msg))
		}
		if ops[i].ID != nil && len(launchedTasks(&ops[i])) == 0 {
			m.sendOperationError(fw, ops[i].ID, "Operation attempted with invalid offers: "+msg)
		}
	}
}

func (x *acceptance) apply(op *mesos.Offer_Operation) {
	switch op.Type {
	case mesos.Offer_Operation_LAUNCH:
		if op.Launch != nil {
			x.launch(op)
		}
	case mesos.Offer_Operation_LAUNCH_GROUP:
		if op.LaunchGroup != nil {
			x.launchGroup(op)
		}
	case mesos.Offer_Operation_RESERVE, mesos.Offer_Operation_UNRESERVE,
		mesos.Offer_Operation_CREATE, mesos.Offer_Operation_DESTROY:
		x.applyOperation(op)
	case mesos.Offer_Operation_UNKNOWN:
		// Ignore the operation. Its resources remain unused and are declined with the rest of the offer.
	default:
		x.m.sendOperationError(x.fw, op.ID, "Unsupported operation")
	}
}

func (x *acceptance) launch(op *mesos.Offer_Operation) {
	resourceErr := x.prepareResources(op)
	for i := range op.Launch.TaskInfos {
		info := &op.Launch.TaskInfos[i]
		if op.ID != nil {
			x.rejectTask(info, mesos.REASON_TASK_INVALID, "The `id` field cannot be set on LAUNCH operations")
			continue
		}
		if resourceErr != "" {
			x.rejectTask(info, mesos.REASON_TASK_INVALID, resourceErr)
			continue
		}

		uses, execUses, msg := x.checkLaunch(info)
		if msg != "" {
			x.rejectTask(info, mesos.REASON_TASK_INVALID, msg)
			continue
		}

		x.remaining = x.remaining.minus(uses)
		if info.Executor != nil {
			x.addExecutor(info.Executor, execUses)
		}
		x.addTask(info, info.Executor, uses)
		x.agent.node.launch(x.fw.info, info, uses, x.role)
	}
}

// prepareResources validates the resources of a LAUNCH or LAUNCH_GROUP operation and fills in missing allocation info.
// It returns an error message or "". One invalid resource invalidates the whole operation, as in Master::accept in
// Mesos's src/master/master.cpp.
func (x *acceptance) prepareResources(op *mesos.Offer_Operation) string {
	var lists [][]mesos.Resource
	tasks := launchedTasks(op)
	if g := op.LaunchGroup; g != nil {
		lists = append(lists, g.Executor.Resources)
	}
	for i := range tasks {
		lists = append(lists, tasks[i].Resources, tasks[i].Executor.GetResources())
	}

	for _, rs := range lists {
		if msg := validateResources(rs); msg != "" {
			return msg
		}
	}

	for _, rs := range lists {
		x.setAllocationRole(rs)
	}
	return ""
}

// rejectTask sends TASK_ERROR for an invalid task.
func (x *acceptance) rejectTask(info *mesos.TaskInfo, reason mesos.TaskStatus_Reason, msg string) {
	x.m.counters.tasks[mesos.TASK_ERROR]++
	x.fw.sendStatus(masterStatus(info.TaskID.Value, info.AgentID.Value, mesos.TASK_ERROR, reason, msg))
}

// setAllocationRole sets the allocation role on task resources that omit it.
func (x *acceptance) setAllocationRole(rs []mesos.Resource) {
	for i := range rs {
		if rs[i].AllocationInfo == nil {
			rs[i].AllocationInfo = &mesos.Resource_AllocationInfo{Role: &x.role}
		}
	}
}

// addTask adds a task to the master's tables, just before the task is launched.
func (x *acceptance) addTask(info *mesos.TaskInfo, ex *mesos.ExecutorInfo, uses resources) {
	t := &task{
		id:        info.TaskID.Value,
		fw:        x.fw,
		agent:     x.agent,
		info:      info,
		resources: uses,
		role:      x.role,
		state:     mesos.TASK_STAGING,
	}
	if ex != nil {
		t.executor = ex.ExecutorID.Value
		x.agent.executors[taskKey{x.fw.id, t.executor}].tasks++
	}

	x.fw.tasks[t.id] = t
	x.agent.tasks[taskKey{x.fw.id, t.id}] = t
	x.m.notifyTaskAdded(t)
}

// addExecutor records an executor and deducts its resources from x.remaining. It does nothing if the executor is
// already running.
func (x *acceptance) addExecutor(info *mesos.ExecutorInfo, uses resources) {
	key := taskKey{x.fw.id, info.ExecutorID.Value}
	if x.agent.executors[key] != nil {
		return
	}
	x.remaining = x.remaining.minus(uses)
	x.agent.executors[key] = &executor{info: info, resources: uses, role: x.role}
}

// rejectGroup rejects every task of an invalid group.
func (x *acceptance) rejectGroup(tasks []mesos.TaskInfo, msg string) {
	for i := range tasks {
		x.rejectTask(&tasks[i], mesos.REASON_TASK_GROUP_INVALID, msg)
	}
}

func (x *acceptance) launchGroup(op *mesos.Offer_Operation) {
	ex := &op.LaunchGroup.Executor
	tasks := op.LaunchGroup.TaskGroup.Tasks
	if op.ID != nil {
		for i := range tasks {
			x.rejectTask(&tasks[i], mesos.REASON_TASK_INVALID,
				"The `id` field cannot be set on LAUNCH_GROUP operations")
		}
		return
	}

	if msg := x.prepareResources(op); msg != "" {
		x.rejectGroup(tasks, msg)
		return
	}
	uses, execUses, msg := x.checkGroup(ex, tasks)
	if msg != "" {
		x.rejectGroup(tasks, msg)
		return
	}

	x.addExecutor(ex, execUses)
	for i := range tasks {
		x.remaining = x.remaining.minus(uses[i])
		x.addTask(&tasks[i], ex, uses[i])
	}
	x.agent.node.launchGroup(x.fw.info, ex, tasks, uses, x.role)
}

// allocatedResources converts a task's resources and reports whether all of them are allocated to the offer's role.
func (x *acceptance) allocatedResources(rs []mesos.Resource) (resources, bool) {
	for i := range rs {
		if a := rs[i].AllocationInfo; a != nil && a.GetRole() != x.role {
			return x.m.c.kinds.fromProto(rs), false
		}
	}
	return x.m.c.kinds.fromProto(rs), true
}

// insufficientResources returns the error message for a task that needs more resources than remain in the offers.
func (x *acceptance) insufficientResources(rs []mesos.Resource, consumer string) string {
	role := x.role
	for i := range rs {
		if a := rs[i].AllocationInfo; a != nil {
			role = a.GetRole()
		}
	}
	return fmt.Sprintf("Total resources %s required by %s is more than available %s",
		x.m.c.kinds.fromProto(rs).format(role), consumer, x.remaining.format(x.role))
}
