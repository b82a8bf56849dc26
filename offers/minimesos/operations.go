package minimesos

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// operation is an offer operation that has an ID. It is kept until its status is acknowledged.
type operation struct {
	uuid   string // assigned by the master
	fw     *framework
	agent  *agent
	info   *mesos.Offer_Operation
	status *mesos.OperationStatus
}

// nodeOperation holds an operation's unacknowledged status on its agent.
type nodeOperation struct {
	framework  string
	op         *operation
	status     *mesos.OperationStatus
	retryDelay time.Duration
	retryTimer *timer
}

// sendOperationError sends OPERATION_ERROR for a failed operation, if the operation has an ID.
func (m *master) sendOperationError(fw *framework, id *mesos.OperationID, msg string) {
	if id == nil {
		return
	}
	fw.sendOperation(&mesos.OperationStatus{OperationID: id, State: mesos.OPERATION_ERROR, Message: &msg})
}

func (fw *framework) sendOperation(st *mesos.OperationStatus) {
	fw.send(&scheduler.Event{Type: scheduler.Event_UPDATE_OPERATION_STATUS,
		UpdateOperationStatus: &scheduler.Event_UpdateOperationStatus{Status: *st}})
}

// resourceConversion describes how an operation changes an agent's resources, like the Mesos type of the same name.
type resourceConversion struct {
	consumed, converted resources
	errMsg              string // error message; empty if the operation is valid
	omitAgent           bool   // do not append the agent's ID and address to errMsg
}

// applyOperation applies RESERVE, UNRESERVE, CREATE or DESTROY to the remaining offered resources. A failed operation
// does not affect the other operations in the call.
func (x *acceptance) applyOperation(op *mesos.Offer_Operation) {
	conv := x.convert(op)
	if conv.errMsg == "" && !x.remaining.contains(conv.consumed) {
		conv.errMsg = x.remaining.format(x.role) + " does not contain " + conv.consumed.format(x.role)
		conv.omitAgent = true
	}

	n := x.agent.node
	if conv.errMsg != "" {
		if !conv.omitAgent {
			conv.errMsg += fmt.Sprintf("; on agent %s at %s (%s)", x.agent.id, n.pid(), n.cfg.Hostname)
		}
		x.m.sendOperationError(x.fw, op.ID, conv.errMsg)
		return
	}

	x.remaining = x.remaining.minus(conv.consumed).plus(conv.converted)
	n.total = n.total.minus(conv.consumed).plus(conv.converted).inOfferOrder()
	x.agent.total = n.total
	x.fw.addUsed(x.role, conv.consumed, -1)
	x.fw.addUsed(x.role, conv.converted, 1)

	x.updateVolumes(op, conv)
	x.m.c.markRegistryDirty()
	if op.ID != nil {
		x.m.startOperation(x.fw, x.agent, op)
	}
}

// updateVolumes creates or deletes the directories of volumes.
func (x *acceptance) updateVolumes(op *mesos.Offer_Operation, conv resourceConversion) {
	switch op.Type {
	case mesos.Offer_Operation_CREATE:
		for i, q := range conv.converted {
			if len(conv.converted) == len(op.Create.Volumes) {
				// A persistence ID may be reused with a different container path, so update the interned kind from this
				// operation.
				q.kind.template.Disk = op.Create.Volumes[i].Disk
			}
			x.agent.node.runner.createVolume(q.kind.role, q.kind.template.Disk.Persistence.ID)
		}
	case mesos.Offer_Operation_DESTROY:
		for _, q := range conv.consumed {
			x.agent.node.runner.destroyVolume(q.kind.role, q.kind.template.Disk.Persistence.ID)
		}
	}
}

func (x *acceptance) convert(op *mesos.Offer_Operation) resourceConversion {
	var rs []mesos.Resource
	switch op.Type {
	case mesos.Offer_Operation_RESERVE:
		rs = op.Reserve.GetResources()
	case mesos.Offer_Operation_UNRESERVE:
		rs = op.Unreserve.GetResources()
	case mesos.Offer_Operation_CREATE:
		rs = op.Create.GetVolumes()
	case mesos.Offer_Operation_DESTROY:
		rs = op.Destroy.GetVolumes()
	}

	if msg := validateResources(rs); msg != "" {
		return resourceConversion{errMsg: "Operation attempted with invalid resources: " + msg, omitAgent: true}
	}
	for _, rule := range []func([]mesos.Resource) string{validateDisksReservationsAndGPUs, validateProvider} {
		if msg := rule(rs); msg != "" {
			return resourceConversion{errMsg: "Invalid resources: " + msg}
		}
	}

	switch op.Type {
	case mesos.Offer_Operation_RESERVE:
		return x.convertReserve(rs)
	case mesos.Offer_Operation_UNRESERVE:
		return x.convertUnreserve(rs)
	case mesos.Offer_Operation_CREATE:
		return x.convertCreate(rs)
	}
	return x.convertDestroy(rs)
}

// dynamicReservation returns the last entry in the reservation stack of r if that reservation is dynamic, and nil
// otherwise.
func dynamicReservation(r *mesos.Resource) *mesos.Resource_ReservationInfo {
	stack := reservationsOf(r)
	if len(stack) == 0 || stack[len(stack)-1].GetType() != mesos.Resource_ReservationInfo_DYNAMIC {
		return nil
	}
	return &stack[len(stack)-1]
}

func (x *acceptance) convertReserve(rs []mesos.Resource) resourceConversion {
	principal := x.fw.info.GetPrincipal()
	source := make([]mesos.Resource, len(rs))
	for i := range rs {
		info := dynamicReservation(&rs[i])
		if info == nil {
			return resourceConversion{errMsg: "Resource " + formatResource(&rs[i]) + " is not dynamically reserved"}
		}
		if principal != "" && info.Principal == nil {
			return resourceConversion{errMsg: "A reserve operation was attempted by principal '" + principal +
				"', but there is a reserved resource in the request with no principal set"}
		}
		if info.Principal != nil && *info.Principal != principal {
			return resourceConversion{errMsg: "A reserve operation was attempted by authenticated principal '" +
				principal +
				"', which does not match a reserved resource in the request with principal '" + *info.Principal + "'"}
		}
		if role := info.GetRole(); role != x.role {
			return resourceConversion{errMsg: "A reserve operation was attempted for a resource with role '" + role +
				"', but the resource was allocated to role '" + x.role + "'"}
		}
		if rs[i].Disk.GetPersistence() != nil {
			return resourceConversion{errMsg: "A persistent volume " + formatResource(&rs[i]) +
				" must already be reserved"}
		}

		source[i] = withoutLastReservation(&rs[i])
	}
	return resourceConversion{consumed: x.m.c.kinds.fromProto(source), converted: x.m.c.kinds.fromProto(rs)}
}

// withoutLastReservation returns a copy of a reserved resource without its innermost reservation.
func withoutLastReservation(r *mesos.Resource) mesos.Resource {
	stack := reservationsOf(r)
	out := *r
	out.Reservations = slices.Clone(stack[:len(stack)-1])
	out.Role, out.Reservation = nil, nil
	return out
}

func (x *acceptance) convertUnreserve(rs []mesos.Resource) resourceConversion {
	target := make([]mesos.Resource, len(rs))
	for i := range rs {
		if dynamicReservation(&rs[i]) == nil {
			return resourceConversion{errMsg: "Resource " + formatResource(&rs[i]) + " is not dynamically reserved"}
		}
		if rs[i].Disk.GetPersistence() != nil {
			return resourceConversion{errMsg: "A dynamically reserved persistent volume " + formatResource(&rs[i]) +
				" cannot be unreserved directly. Please destroy the persistent volume first then unreserve the resource"}
		}

		target[i] = withoutLastReservation(&rs[i])
	}
	return resourceConversion{consumed: x.m.c.kinds.fromProto(rs), converted: x.m.c.kinds.fromProto(target)}
}

func (x *acceptance) convertCreate(rs []mesos.Resource) resourceConversion {
	principal := x.fw.info.GetPrincipal()
	source := make([]mesos.Resource, len(rs))
	for i := range rs {
		d := rs[i].Disk
		if msg := validatePersistent(&rs[i]); msg != "" {
			return resourceConversion{errMsg: msg}
		}
		if d.Persistence.Principal == nil && principal != "" {
			return resourceConversion{errMsg: "Create volume operation attempted by principal '" + principal +
				"', but there is a volume in the operation with no principal set in 'disk.persistence'"}
		}
		if p := d.Persistence.Principal; p != nil && *p != principal {
			return resourceConversion{errMsg: "Create volume operation attempted by authenticated principal '" +
				principal +
				"', which does not match a volume in the operation with principal '" + *p +
				"' set in 'disk.persistence'"}
		}
		if x.volumeInUse(&rs[i]) {
			return resourceConversion{errMsg: "Persistence ID '" + d.Persistence.ID + "' is not unique"}
		}

		source[i] = withoutVolume(&rs[i])
	}

	if msg := validateUniqueVolumes(rs); msg != "" {
		return resourceConversion{errMsg: msg}
	}
	return resourceConversion{consumed: x.m.c.kinds.fromProto(source), converted: x.m.c.kinds.fromProto(rs)}
}

// withoutVolume returns the plain disk resource on which a persistent volume lies.
func withoutVolume(r *mesos.Resource) mesos.Resource {
	out := *r
	out.Disk = nil
	if r.Disk.Source != nil {
		out.Disk = &mesos.Resource_DiskInfo{Source: r.Disk.Source}
	}
	out.Shared = nil
	return out
}

// validatePersistent checks that r is a volume that can be created or destroyed.
func validatePersistent(r *mesos.Resource) string {
	d := r.Disk
	switch {
	case d == nil:
		return "Not a persistent volume: Resource " + formatResource(r) + " does not have DiskInfo"
	case d.Persistence == nil:
		return "Not a persistent volume: 'persistence' is not set in DiskInfo"
	case d.Volume.GetMode() == mesos.RO:
		return "Not a persistent volume: Read-only persistent volume not supported"
	}
	return ""
}

// volumeInUse reports whether the agent already has a volume with the same role and persistence ID.
func (x *acceptance) volumeInUse(r *mesos.Resource) bool {
	kind := x.m.c.kinds.intern(r)
	for _, q := range x.agent.total {
		if q.kind.isPersistent() && q.kind.role == kind.role &&
			q.kind.template.Disk.Persistence.ID == r.Disk.Persistence.ID {
			return true
		}
	}
	return false
}

func (x *acceptance) convertDestroy(rs []mesos.Resource) resourceConversion {
	source := make([]mesos.Resource, len(rs))
	for i := range rs {
		if msg := validatePersistent(&rs[i]); msg != "" {
			return resourceConversion{errMsg: msg}
		}
		if !x.agent.total.contains(x.m.c.kinds.fromProto(rs[i : i+1])) {
			return resourceConversion{errMsg: "Persistent volumes not found"}
		}

		source[i] = withoutVolume(&rs[i])
	}
	return resourceConversion{consumed: x.m.c.kinds.fromProto(rs), converted: x.m.c.kinds.fromProto(source)}
}

// startOperation sends OPERATION_FINISHED for an operation, and retries until the status is acknowledged.
func (m *master) startOperation(fw *framework, a *agent, info *mesos.Offer_Operation) {
	op := &operation{uuid: uuid.NewString(), fw: fw, agent: a, info: info}
	op.status = &mesos.OperationStatus{
		OperationID: info.ID,
		State:       mesos.OPERATION_FINISHED,
		UUID:        &mesos.UUID{Value: newUUID()},
		AgentID:     &mesos.AgentID{Value: a.id},
	}
	fw.operations[op.uuid] = op

	nop := &nodeOperation{framework: fw.id, op: op, status: op.status, retryDelay: m.c.cfg.UpdateRetry}
	a.node.operations[op.uuid] = nop
	a.node.sendOperation(nop)
}

func (n *node) sendOperation(nop *nodeOperation) {
	nop.retryTimer = n.c.timers.after(nop.retryDelay, func() {
		nop.retryDelay = min(2*nop.retryDelay, maxUpdateRetry)
		n.sendOperation(nop)
	})

	if m := n.master(); m != nil {
		if fw := m.frameworks[nop.framework]; fw != nil {
			if fw.operations[nop.op.uuid] == nil { // a new master does not know the operation yet
				nop.op.fw = fw
				nop.op.agent = m.agents[n.id]
				fw.operations[nop.op.uuid] = nop.op
			}
			fw.sendOperation(nop.status)
		}
	}
}

// resendOperations sends all unacknowledged operation statuses again.
func (n *node) resendOperations() {
	for _, nop := range n.operations {
		n.c.timers.stop(nop.retryTimer)
		nop.retryDelay = n.c.cfg.UpdateRetry
		n.sendOperation(nop)
	}
}

// dropOperation removes an operation from both the master and the agent.
func (m *master) dropOperation(op *operation) {
	delete(op.fw.operations, op.uuid)
	if nop := op.agent.node.operations[op.uuid]; nop != nil {
		m.c.timers.stop(nop.retryTimer)
		delete(op.agent.node.operations, op.uuid)
	}
}

func (m *master) acknowledgeOperation(fw *framework, call *scheduler.Call_AcknowledgeOperationStatus) {
	for _, op := range fw.operations {
		if op.info.ID.Value == call.OperationID.Value && bytes.Equal(op.status.UUID.Value, call.UUID) {
			m.dropOperation(op)
			return
		}
	}
}

func (m *master) reconcileOperations(fw *framework, call *scheduler.Call_ReconcileOperations) {
	if len(call.Operations) == 0 {
		for _, op := range fw.operations {
			fw.sendOperation(op.reconciliationStatus())
		}
		return
	}

	for i := range call.Operations {
		q := &call.Operations[i]
		if op := fw.operationByID(q.OperationID.Value); op != nil {
			fw.sendOperation(op.reconciliationStatus())
			continue
		}

		id := q.OperationID
		state := mesos.OPERATION_UNKNOWN
		msg := "Reconciliation: Operation is unknown"
		if q.AgentID == nil {
			msg += " and no 'agent_id' was provided"
		} else if m.recoveredAgents[q.AgentID.Value] {
			state, msg = mesos.OPERATION_RECOVERING, "Reconciliation: Agent is recovered but has not re-registered"
		} else if _, unreachable := m.c.registry.unreachable[q.AgentID.Value]; unreachable {
			state, msg = mesos.OPERATION_UNREACHABLE, "Reconciliation: Agent is unreachable"
		} else if _, gone := m.c.registry.gone[q.AgentID.Value]; gone {
			state, msg = mesos.OPERATION_GONE_BY_OPERATOR, "Reconciliation: Agent marked gone by operator"
		}
		fw.sendOperation(&mesos.OperationStatus{OperationID: &id, State: state, Message: &msg, AgentID: q.AgentID})
	}
}

func (fw *framework) operationByID(id string) *operation {
	for _, op := range fw.operations {
		if op.info.ID.Value == id {
			return op
		}
	}
	return nil
}

// reconciliationStatus returns the operation's status for a reconciliation response.
func (op *operation) reconciliationStatus() *mesos.OperationStatus {
	text := "Reconciliation: Latest operation status"
	st := *op.status
	st.UUID, st.Message = nil, &text
	return &st
}
