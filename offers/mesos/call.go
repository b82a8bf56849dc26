package mesos

import (
	"fmt"
	"slices"
	"sort"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	scheduler "github.com/mesos/mesos-go/api/v1/lib/scheduler"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/fence"
)

// encode returns the request body of a call. It does not handle UpdateFramework, because that call also needs the
// driver's configuration. Use Config.encodeUpdate for that call.
func (e *encoder) encode(c offers.Call) ([]byte, error) {
	out := scheduler.Call{FrameworkID: &mesos.FrameworkID{Value: e.frameworkID}}
	switch c := c.(type) {
	case offers.Accept:
		accept, err := e.accept(&c)
		if err != nil {
			return nil, err
		}
		out.Type = scheduler.Call_ACCEPT
		out.Accept = accept
	case offers.Decline:
		out.Type = scheduler.Call_DECLINE
		out.Decline = &scheduler.Call_Decline{OfferIDs: offerIDs(c.OfferIDs)}
		if c.RefuseSeconds != nil {
			out.Decline.Filters = &mesos.Filters{RefuseSeconds: c.RefuseSeconds}
		}
	case offers.Kill:
		out.Type = scheduler.Call_KILL
		out.Kill = &scheduler.Call_Kill{TaskID: mesos.TaskID{Value: string(c.TaskID)}, AgentID: optionalAgent(c.AgentID)}
		if c.GraceMillis != nil {
			out.Kill.KillPolicy = &mesos.KillPolicy{GracePeriod: durationFromMillis(*c.GraceMillis)}
		}
	case offers.Acknowledge:
		return encodeAck(e.frameworkID, &c)
	case offers.Reconcile:
		out.Type = scheduler.Call_RECONCILE
		out.Reconcile = &scheduler.Call_Reconcile{}
		for _, t := range c.Tasks {
			out.Reconcile.Tasks = append(out.Reconcile.Tasks, scheduler.Call_Reconcile_Task{
				TaskID:  mesos.TaskID{Value: string(t.TaskID)},
				AgentID: optionalAgent(t.AgentID),
			})
		}
	case offers.Revive:
		out.Type = scheduler.Call_REVIVE
		out.Revive = &scheduler.Call_Revive{Roles: c.Roles}
	case offers.Suppress:
		out.Type = scheduler.Call_SUPPRESS
		out.Suppress = &scheduler.Call_Suppress{Roles: c.Roles}
	case offers.AcceptInverse:
		out.Type = scheduler.Call_ACCEPT_INVERSE_OFFERS
		out.AcceptInverseOffers = &scheduler.Call_AcceptInverseOffers{InverseOfferIDs: offerIDs(c.IDs)}
	case offers.DeclineInverse:
		out.Type = scheduler.Call_DECLINE_INVERSE_OFFERS
		out.DeclineInverseOffers = &scheduler.Call_DeclineInverseOffers{InverseOfferIDs: offerIDs(c.IDs)}
	default:
		return nil, fmt.Errorf("unsupported Mesos call %T", c)
	}

	body, err := out.Marshal()
	if err != nil || !e.hasCSI {
		return body, err
	}
	e.hasCSI = false
	return relocateCSI(body)
}

func offerIDs(ids []string) []mesos.OfferID {
	out := make([]mesos.OfferID, len(ids))
	for i, id := range ids {
		out[i] = mesos.OfferID{Value: id}
	}
	return out
}

func optionalAgent(id string) *mesos.AgentID {
	if id == "" {
		return nil
	}
	return &mesos.AgentID{Value: id}
}

func (e *encoder) accept(a *offers.Accept) (*scheduler.Call_Accept, error) {
	out := &scheduler.Call_Accept{
		OfferIDs:   offerIDs(a.OfferIDs),
		Operations: make([]mesos.Offer_Operation, len(a.Operations)),
		Filters:    &mesos.Filters{RefuseSeconds: &a.RefuseSeconds},
	}
	for i := range a.Operations {
		op, err := e.operation(&a.Operations[i])
		if err != nil {
			return nil, fmt.Errorf("operation %d: %w", i, err)
		}
		out.Operations[i] = op
	}
	return out, nil
}

func (e *encoder) operation(o *offers.Operation) (op mesos.Offer_Operation, err error) {
	var list []mesos.Resource
	switch {
	case o.Launch != nil:
		task, err := e.task(o.Launch)
		if err != nil {
			return op, fmt.Errorf("task %s: %w", o.Launch.TaskID, err)
		}
		op.Type = mesos.Offer_Operation_LAUNCH
		op.Launch = &mesos.Offer_Operation_Launch{TaskInfos: []mesos.TaskInfo{task}}
	case o.LaunchGroup != nil:
		group, err := e.group(o.LaunchGroup)
		if err != nil {
			return op, err
		}
		op.Type = mesos.Offer_Operation_LAUNCH_GROUP
		op.LaunchGroup = group
	case o.Reserve != nil:
		list, err = toResources(o.Reserve, e.refinement)
		op.Type = mesos.Offer_Operation_RESERVE
		op.Reserve = &mesos.Offer_Operation_Reserve{Resources: list}
	case o.Unreserve != nil:
		list, err = toResources(o.Unreserve, e.refinement)
		op.Type = mesos.Offer_Operation_UNRESERVE
		op.Unreserve = &mesos.Offer_Operation_Unreserve{Resources: list}
	case o.Create != nil:
		list, err = toResources(o.Create, e.refinement)
		op.Type = mesos.Offer_Operation_CREATE
		op.Create = &mesos.Offer_Operation_Create{Volumes: list}
	case o.Destroy != nil:
		list, err = toResources(o.Destroy, e.refinement)
		op.Type = mesos.Offer_Operation_DESTROY
		op.Destroy = &mesos.Offer_Operation_Destroy{Volumes: list}
	default:
		return op, fmt.Errorf("the operation is empty")
	}

	if err != nil {
		return op, err
	}

	e.addDigest(&op, o.Spec)
	addSecrets(&op, o)
	return op, nil
}

func (e *encoder) group(g *offers.TaskGroup) (*mesos.Offer_Operation_LaunchGroup, error) {
	executor, err := e.executor(&g.Executor)
	if err != nil {
		return nil, fmt.Errorf("executor %s: %w", g.Executor.ID, err)
	}

	out := &mesos.Offer_Operation_LaunchGroup{Executor: *executor}
	for i := range g.Tasks {
		task, err := e.task(&g.Tasks[i])
		if err != nil {
			return nil, fmt.Errorf("task %s: %w", g.Tasks[i].TaskID, err)
		}
		out.TaskGroup.Tasks = append(out.TaskGroup.Tasks, task)
	}
	return out, nil
}

// failedLaunchStatuses returns a status update for each task in an ACCEPT call. The updates report that the tasks were
// not launched.
func failedLaunchStatuses(a *offers.Accept, state core.TaskState, reason, message string,
	now core.Timestamp) []offers.Event {
	var out []offers.Event
	for i := range a.Operations {
		op := &a.Operations[i]
		executor := ""
		if op.LaunchGroup != nil {
			executor = op.LaunchGroup.Executor.ID
		}

		for _, t := range op.Tasks() {
			out = append(out, offers.StatusUpdate{
				TaskID:     core.TaskID(t.TaskID),
				AgentID:    t.AgentID,
				ExecutorID: executor,
				State:      state,
				Source:     "MASTER",
				Reason:     reason,
				Message:    message,
				Timestamp:  now,
			})
		}
	}
	return out
}

// subscription holds the ID and the roles of the framework, for SUBSCRIBE and UPDATE_FRAMEWORK.
type subscription struct {
	id         string
	roles      []string
	suppressed []string
	claim      fence.Claim // constant during a stream, because the agents store each change of the FrameworkInfo
}

// suppressedRoles returns the suppressed roles to send to the master. It omits the roles that the framework does not
// subscribe to, because the master would otherwise reject the whole call.
func (sub *subscription) suppressedRoles() []string {
	return filter(sub.suppressed, func(r string) bool { return slices.Contains(sub.roles, r) })
}

func (c *Config) frameworkInfo(sub subscription) *mesos.FrameworkInfo {
	f := &c.Framework
	out := &mesos.FrameworkInfo{
		User:            f.User,
		Name:            f.Name,
		FailoverTimeout: &f.FailoverTimeout,
		Checkpoint:      new(f.Checkpoint),
		Hostname:        nilIfEmpty(f.Hostname),
		Principal:       nilIfEmpty(f.Principal),
		WebUiURL:        nilIfEmpty(f.WebUIURL),
	}
	if sub.id != "" {
		out.ID = &mesos.FrameworkID{Value: sub.id}
	}

	if slices.Contains(f.Capabilities, "MULTI_ROLE") {
		out.Roles = sub.roles
	} else if len(sub.roles) > 0 {
		out.Role = new(sub.roles[0])
	}

	for _, name := range f.Capabilities {
		kind := mesos.FrameworkInfo_Capability_Type(mesos.FrameworkInfo_Capability_Type_value[name])
		out.Capabilities = append(out.Capabilities, mesos.FrameworkInfo_Capability{Type: kind})
	}

	var list []offers.Label
	for k, v := range f.Labels {
		list = append(list, offers.Label{Key: k, Value: v})
	}
	if c.Gate != nil {
		list = append(list, offers.Label{Key: fence.Key, Value: sub.claim.String()})
	}
	if len(list) > 0 {
		sort.Slice(list, func(i, j int) bool { return list[i].Key < list[j].Key })
		out.Labels = toLabels(list)
	}
	return out
}

func (c *Config) encodeSubscribe(sub subscription) ([]byte, error) {
	info := c.frameworkInfo(sub)
	call := scheduler.Call{
		Type:        scheduler.Call_SUBSCRIBE,
		FrameworkID: info.ID,
		Subscribe:   &scheduler.Call_Subscribe{FrameworkInfo: info, SuppressedRoles: sub.suppressedRoles()},
	}
	return call.Marshal()
}

func (c *Config) encodeUpdate(sub subscription) ([]byte, error) {
	info := c.frameworkInfo(sub)
	call := scheduler.Call{
		Type:            scheduler.Call_UPDATE_FRAMEWORK,
		FrameworkID:     info.ID,
		UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: *info, SuppressedRoles: sub.suppressedRoles()},
	}
	return call.Marshal()
}

func encodeAck(frameworkID string, a *offers.Acknowledge) ([]byte, error) {
	call := scheduler.Call{
		Type:        scheduler.Call_ACKNOWLEDGE,
		FrameworkID: &mesos.FrameworkID{Value: frameworkID},
		Acknowledge: &scheduler.Call_Acknowledge{
			AgentID: mesos.AgentID{Value: a.AgentID},
			TaskID:  mesos.TaskID{Value: string(a.TaskID)},
			UUID:    a.UUID,
		},
	}
	return call.Marshal()
}

func encodeTeardown(id string) ([]byte, error) {
	call := scheduler.Call{Type: scheduler.Call_TEARDOWN, FrameworkID: &mesos.FrameworkID{Value: id}}
	return call.Marshal()
}
