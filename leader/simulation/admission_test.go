package simulation

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

const (
	seenRejectedPreflight = "preflights rejected"
	seenAdmittedStop      = "instances stopped after a preflight"
)

// startRejecting makes admission control reject all pods for a while, as a new policy or a broken webhook does (K-18).
func (k *apiServer) startRejecting() {
	ms := k.w.rnd.Int64N(60000)
	k.w.tracef("admission control rejects all pods for %d ms", ms)
	k.rejectsUntil = max(k.rejectsUntil, k.w.clock.now+core.Timestamp(ms))
}

func (k *apiServer) isRejecting() bool { return k.w.faults && k.w.clock.now < k.rejectsUntil }

// preflight responds to a dry run. With faults, the response may be slow or missing.
func (k *apiServer) preflight(s *stream, c offers.Preflight) {
	w := k.w
	if w.chance(true, 30) {
		return
	}

	delayMs := int64(5)
	if w.chance(true, 5) {
		delayMs = w.rnd.Int64N(15000)
	}

	k.write(func() {
		result := offers.PreflightResult{Config: core.ConfigRefOf(c.Spec)}
		if k.isRejecting() {
			w.Seen[seenRejectedPreflight]++
			result.Rejection = "denied by a policy"
		}
		w.clock.after(delayMs, func() { k.sendEventOn(s, result) })
	})
}

// checkAdmission checks an upgrade that has just stopped a healthy instance of a spec. If the spec now lacks an instance and
// belongs on Kubernetes, the last response that this server has received must have admitted the new configuration (K-18).
// The canaries of a withdrawn release are exempt, because they would exceed their share of the traffic. So are the
// instances that a rollback stops because they fail every request.
func (j *checker) checkAdmission(l *server, id core.PathID, victims []*core.Instance) {
	now := l.m.State()
	isRegular := func(i *core.Instance) bool {
		own, _ := now.SpecOf(i)
		return !now.IsUnpromoted(own)
	}
	if !slices.ContainsFunc(victims, isRegular) || isStoppedForResponses(l, id, victims) {
		return
	}

	target, exists := now.Spec(id)
	if !exists || target.IsResident() || now.Release(id).NeedsPromotion() {
		return
	}
	if r := now.Release(id); r.Is(core.ReleaseWaiting) && r.Fallback != 0 {
		// The candidate must not start yet, so a drain or a restart replaces the instance in the stable version.
		target, _ = now.SpecAt(id, r.Fallback)
	}
	if !j.w.opt.Kubernetes || l.offersConfig.EngineOf(target) != j.w.masters[1].engine {
		return
	}

	launched := 0
	for i := range now.InstancesOf(id) {
		if i.Goal == core.GoalRunning && i.IsLaunched() {
			launched++
		}
	}
	wanted := target.InstanceCount()
	if restarted := restartTarget(&now.View, id); restarted != nil {
		wanted = restarted.InstanceCount()
	}
	if launched >= wanted {
		return
	}

	j.w.Seen[seenAdmittedStop]++
	if !l.isAdmitted[core.ConfigRefOf(target)] {
		j.w.fail("K-18: an upgrade of %s stops a healthy instance, although admission control has not accepted its replacement", id)
	}
}
