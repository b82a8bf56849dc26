package machine

import (
	"time"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/leader/observed"
	"stadion/offers"
)

// maxHiddenStart limits the time for which a running task is hidden. An app that must see its own task as running before it passes
// its checks would otherwise wait forever.
const maxHiddenStart = 20 * time.Second

// machineForHiddenStarts lists the methods of Machine that the startHider uses.
type machineForHiddenStarts interface {
	// putInstance stores an instance.
	putInstance(i *core.Instance)
	// publishStatus publishes the status_update_event for task k of an instance.
	publishStatus(i *core.Instance, k int, u offers.StatusUpdate)
}

// startHider keeps the new tasks of an upgrade from other load balancers until they can serve. Traefik ignores health checks and
// marathon-lb ignores readiness checks, but both skip a task that is shown as TASK_STARTING. See core.Instance.IsStartHidden.
// They also ignore weights, so it hides canaries for as long as their weight is 0.
type startHider struct {
	*shared
	machine machineForHiddenStarts
}

// shouldHide reports whether an instance that is being launched starts hidden.
func (h *startHider) shouldHide(i *core.Instance) bool {
	if h.isWithheld(i) {
		return true
	}
	if i.Pod || !h.isUpgrading(i.Spec) {
		return false
	}

	spec, isKnown := h.state.SpecOf(i)
	if !isKnown || !discovery.HasRoutingLabel(spec.SpecLabels()) {
		return false
	}

	killDelay, _ := h.cfg.killDelayFor(spec)
	hasChecks := spec.HasHealthChecks() || spec.HasReadinessChecks() || i.AwaitsPorts
	return killDelay > 0 && hasChecks
}

// isWithheld reports whether an instance must get no traffic at all. The list that load balancers read has no pods.
func (h *startHider) isWithheld(i *core.Instance) bool {
	return !i.Pod && observed.IsWithheld(&h.state.View, i)
}

// isUpgrading reports whether a deployment is replacing the instances of a spec.
func (h *startHider) isUpgrading(id core.PathID) bool {
	d, isHeld := h.state.HolderOf(id)
	if !isHeld {
		return false
	}

	action, isCurrent := d.CurrentActionOn(id)
	return isCurrent && action.Kind == core.ActionRestart
}

// settle reveals the hidden instances of a spec that can serve or have reached their time limit. It reveals all of them if no other
// instance serves, because a task that may fail a request is then better than none. Withheld instances are hidden regardless.
func (h *startHider) settle(id core.PathID) {
	weight := h.state.Release(id).CanaryWeight()
	hasZeroWeight := weight != nil && *weight == 0
	if h.state.Counts(id).Hidden == 0 && !hasZeroWeight {
		return
	}

	var hidden, exposed []*core.Instance
	isServed := false
	for i := range h.state.InstancesOf(id) {
		if i.Condition != core.Running || i.IsTerminating() {
			continue
		}

		if h.isWithheld(i) {
			if !i.IsStartHidden {
				exposed = append(exposed, i)
			}
			continue
		}

		isServed = isServed || h.availabilityOf(i) == core.Available
		if i.IsStartHidden {
			hidden = append(hidden, i)
		}
	}

	for _, i := range exposed {
		h.setHidden(i, true)
	}

	mayHide := isServed && h.isUpgrading(id)
	for _, i := range hidden {
		deadline := h.hiddenUntil(i)
		if mayHide && h.now < deadline && h.availabilityOf(i) == core.Unproven {
			h.timers.setIfEarlier(timerSpec, string(id), deadline)
			continue
		}
		h.setHidden(i, false)
	}
}

// hiddenUntil returns the time at which a running instance is revealed at the latest. An app that has waited for this moment keeps
// half of its grace period.
func (h *startHider) hiddenUntil(i *core.Instance) core.Timestamp {
	limit := maxHiddenStart
	if spec, isKnown := h.state.SpecOf(i); isKnown && spec.HasHealthChecks() {
		grace := time.Duration(core.LongestGraceSeconds(spec)) * time.Second
		limit = min(limit, grace/2)
	}
	return i.ActiveSince.Add(limit)
}

// setHidden hides or reveals a running task. It repeats the status, because load balancers read the tasks only after an event.
func (h *startHider) setHidden(i *core.Instance, isHidden bool) {
	changed := i.Clone()
	changed.IsStartHidden = isHidden
	h.machine.putInstance(changed)
	h.machine.publishStatus(changed, 0, offers.StatusUpdate{State: core.TaskRunning})
}
