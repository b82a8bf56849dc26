package minimesos

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	operator "github.com/mesos/mesos-go/api/v1/lib/master"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// serveCall passes a call to the leading master while holding the cluster's lock.
func (c *Cluster) serveCall(call *scheduler.Call, principal, streamID string) httpResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.master == nil {
		panic(http.ErrAbortHandler)
	}
	return c.master.serveCall(call, principal, streamID)
}

// serveCall handles any call other than SUBSCRIBE and returns the HTTP response.
func (m *master) serveCall(call *scheduler.Call, principal, streamID string) httpResult {
	fw := m.frameworks[call.FrameworkID.Value]
	if fw == nil {
		return badRequest("Framework cannot be found")
	}
	if call.Type == scheduler.Call_REQUEST {
		fw.requests++
	}

	if msg := principalMismatch(principal, fw.info.Principal); msg != "" {
		return badRequest("%s", msg)
	}
	if fw.stream == nil {
		return httpResult{http.StatusForbidden, "Framework is not subscribed"}
	}
	if streamID == "" {
		return badRequest("All non-subscribe calls should include the 'Mesos-Stream-Id' header")
	}
	if streamID != fw.stream.id {
		return badRequest(
			"The stream ID '%s' included in this request didn't match the stream ID currently associated with framework ID %s",
			streamID, fw.id)
	}

	m.counters.calls[call.Type]++
	if call.Type == scheduler.Call_UPDATE_FRAMEWORK {
		return m.updateFramework(fw, call.UpdateFramework)
	}
	m.handleCall(fw, call)
	return resultAccepted
}

// handleCall handles the calls whose response is always 202 Accepted.
func (m *master) handleCall(fw *framework, call *scheduler.Call) {
	switch call.Type {
	case scheduler.Call_TEARDOWN:
		m.removeFramework(fw)
	case scheduler.Call_ACCEPT:
		m.accept(fw, call.Accept)
	case scheduler.Call_DECLINE:
		m.decline(fw, call.Decline)

	case scheduler.Call_ACCEPT_INVERSE_OFFERS:
		m.handleInverseResponse(fw, call.AcceptInverseOffers.InverseOfferIDs, call.AcceptInverseOffers.Filters, true)
	case scheduler.Call_DECLINE_INVERSE_OFFERS:
		m.handleInverseResponse(fw, call.DeclineInverseOffers.InverseOfferIDs, call.DeclineInverseOffers.Filters, false)

	case scheduler.Call_REVIVE:
		m.revive(fw, call.Revive.GetRoles())
	case scheduler.Call_SUPPRESS:
		m.suppress(fw, call.Suppress.GetRoles())

	case scheduler.Call_KILL:
		m.kill(fw, call.Kill)
	case scheduler.Call_SHUTDOWN:
		m.shutdownExecutor(fw, call.Shutdown)

	case scheduler.Call_ACKNOWLEDGE:
		m.acknowledge(fw, call.Acknowledge)
	case scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS:
		m.acknowledgeOperation(fw, call.AcknowledgeOperationStatus)
	case scheduler.Call_RECONCILE:
		m.reconcile(fw, call.Reconcile)
	case scheduler.Call_RECONCILE_OPERATIONS:
		m.reconcileOperations(fw, call.ReconcileOperations)
	case scheduler.Call_MESSAGE, scheduler.Call_REQUEST:
		// These calls have no effect. MESSAGE is addressed to an executor, and the default and command executors ignore
		// messages. The Mesos allocator ignores REQUEST.
	}
}

func (m *master) decline(fw *framework, call *scheduler.Call_Decline) {
	m.c.callLog.offers.recordResponse(call.OfferIDs)
	for _, id := range call.OfferIDs {
		o := m.offers[id.Value]
		if o == nil || o.fw != fw {
			continue
		}
		m.removeOffer(o)
		m.release(o.agent, fw, o.role, o.resources)
		m.addFilter(fw, o.agent, o.role, o.resources, call.Filters)
	}
}

// revive unsuppresses the given roles, clears their filters and sends offers immediately. An empty list means all
// roles.
func (m *master) revive(fw *framework, roles []string) {
	if !fw.hasRoles(roles) {
		return
	}

	if len(roles) == 0 {
		clear(fw.suppressed)
		clear(fw.filters)
		clear(fw.inverseFilters)
	}
	for _, role := range roles {
		delete(fw.suppressed, role)
		fw.removeFilters(role)
	}

	m.allocate(fw)
}

func (fw *framework) removeFilters(role string) {
	maps.DeleteFunc(fw.filters, func(key filterKey, _ []filter) bool { return key.role == role })
}

// hasRoles reports whether the framework has all of the roles. If it does not, Mesos drops a whole REVIVE or SUPPRESS.
func (fw *framework) hasRoles(roles []string) bool {
	return !slices.ContainsFunc(roles, func(role string) bool { return !fw.hasRole(role) })
}

func (m *master) suppress(fw *framework, roles []string) {
	if !fw.hasRoles(roles) {
		return
	}
	if len(roles) == 0 {
		roles = fw.roles
	}
	for _, role := range roles {
		fw.suppressed[role] = true
	}
}

// shutdownExecutor kills all tasks of an executor. Unknown executors are ignored.
func (m *master) shutdownExecutor(fw *framework, call *scheduler.Call_Shutdown) {
	a := m.agents[call.AgentID.Value]
	if a == nil || !a.connected {
		return
	}

	id := call.ExecutorID.Value
	for _, key := range a.node.tasksOf(fw.id) {
		t := a.node.tasks[key]
		executorID := key.task
		if t.executor != nil {
			executorID = t.executor.ExecutorID.Value
		}
		if executorID == id {
			a.node.runner.kill(fw.id, key.task, nil)
		}
	}
}

// updateFramework handles UPDATE_FRAMEWORK. It rejects a change to the user, the checkpoint flag or the principal. In
// contrast, SUBSCRIBE ignores changes to the user and the checkpoint flag.
func (m *master) updateFramework(fw *framework, call *scheduler.Call_UpdateFramework) httpResult {
	info := &call.FrameworkInfo
	if msg := validateFrameworkInfo(info); msg != "" {
		return badRequest("Supplied FrameworkInfo is not valid: %s", msg)
	}
	if msg := validateUnchanged(fw.info, info); msg != "" {
		return badRequest("FrameworkInfo update is not valid: %s", msg)
	}
	if msg := validateRoleLists(info, call.SuppressedRoles); msg != "" {
		return badRequest("'UpdateFramework' call is not valid: %s", msg)
	}
	if msg := m.authorizeRoles(info); msg != "" {
		return httpResult{http.StatusForbidden, msg}
	}

	info = cloneFramework(info)
	if info.Principal == nil {
		info.Principal = fw.info.Principal
	}

	oldRoles := fw.roles
	fw.setInfo(info)
	for _, role := range oldRoles {
		if fw.hasRole(role) {
			continue
		}
		for _, o := range sortedOffers(fw.offers) {
			if o.role == role {
				m.rescind(o)
			}
		}
		fw.removeFilters(role)
	}

	wasSuppressed := fw.suppressed
	fw.suppressed = setOf(call.SuppressedRoles)
	for role := range wasSuppressed { // roles that are no longer suppressed are revived
		if !fw.suppressed[role] {
			fw.removeFilters(role)
		}
	}

	m.updateFrameworkOnAgents(fw)
	m.notifyFramework(fw, operator.Event_FRAMEWORK_UPDATED)
	m.allocate(fw)
	return httpResult{status: http.StatusOK}
}

// authorizeRoles returns an error message if the framework requests a forbidden role. As in Mesos, the message lists
// all requested roles.
func (m *master) authorizeRoles(info *mesos.FrameworkInfo) string {
	isForbidden := func(role string) bool { return slices.Contains(m.c.cfg.ForbiddenRoles, role) }
	if !slices.ContainsFunc(info.Roles, isForbidden) {
		return ""
	}
	return fmt.Sprintf("Not authorized to register framework %s with roles { %s }", info.ID.GetValue(),
		strings.Join(slices.Sorted(slices.Values(info.Roles)), ", "))
}

// validateUnchanged returns an error message if the user, the checkpoint flag or the principal has changed.
func validateUnchanged(old, updated *mesos.FrameworkInfo) string {
	switch {
	case old.User != updated.User:
		return "Updating 'FrameworkInfo.user' is unsupported; attempted to update from '" + old.User + "' to '" +
			updated.User + "'"
	case old.GetCheckpoint() != updated.GetCheckpoint():
		return fmt.Sprintf("Updating 'FrameworkInfo.checkpoint' is unsupported; attempted to update from '%t' to '%t'",
			old.GetCheckpoint(), updated.GetCheckpoint())
	case updated.Principal != nil && old.GetPrincipal() != updated.GetPrincipal():
		return "Changing framework's principal is not allowed."
	}
	return ""
}

// launchedTasks lists the tasks that an operation launches.
func launchedTasks(op *mesos.Offer_Operation) []mesos.TaskInfo {
	switch {
	case op.Launch != nil:
		return op.Launch.TaskInfos
	case op.LaunchGroup != nil:
		return slices.Clip(op.LaunchGroup.TaskGroup.Tasks)
	}
	return nil
}
