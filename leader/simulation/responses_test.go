package simulation

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"

	"stadion/core"
	"stadion/leader/machine"
)

const seenResponseRollback = "rollbacks after failed requests"

// failsRequests reports whether a version fails all requests, although its tasks may be healthy.
func failsRequests(spec core.RunSpec) bool { return crc32.ChecksumIEEE([]byte(commandOf(spec)))%2 == 0 }

// reportResponses reports the responses of all releases about once per second, until the faults end. Some reports are lost, and
// some are repeated later, possibly to another leader. All versions fail all requests during a part of every minute.
func (c *client) reportResponses(gateway string, rnd *rand.Rand) {
	if !c.w.faults {
		return
	}
	c.w.clock.after(900+rnd.Int64N(200), func() { c.reportResponses(gateway, rnd) })

	l := c.leader()
	if l == nil || rnd.IntN(10) == 0 {
		return
	}

	report := machine.ReportResponses{Gateway: gateway, SampledAt: c.w.clock.now}
	isInOutage := c.w.clock.now%60_000 < 10_000
	for id := range l.snap.Releases() {
		reported := machine.SpecResponses{ID: id}
		for i := range l.snap.InstancesOf(id) {
			spec, isStored := l.snap.SpecOf(i)
			if !isStored || i.Condition != core.Running {
				continue
			}

			counts := core.Responses{Succeeded: 10}
			if isInOutage || failsRequests(spec) {
				counts = core.Responses{Failed: 10}
			}
			reported.Instances = append(reported.Instances,
				core.InstanceResponses{Instance: i.ID, Version: i.Version, Sent: 10, Warm: counts})
		}
		report.Specs = append(report.Specs, reported)
	}
	if len(report.Specs) == 0 {
		return
	}

	c.submit(l, report, nil, nil)
	if rnd.IntN(10) == 0 {
		c.w.clock.after(rnd.Int64N(20_000), func() {
			if l := c.leader(); l != nil && c.w.faults {
				c.submit(l, report, nil, nil)
			}
		})
	}
}

// checkResponseRollback checks that failed requests cause a rollback only if a protected candidate fails them (I15).
func (j *checker) checkResponseRollback(l *server, ended *core.EndedDeployment) {
	j.w.Seen[seenResponseRollback]++

	// The release that has failed may be a dependency in another deployment.
	for id, r := range l.history.prev.Releases() {
		if spec, exists := l.history.prev.Spec(id); exists && failsRequests(spec) && r.Policy.Failures > 0 {
			return
		}
	}
	j.w.fail("I15 responses: deployment %s is rolled back, but no protected candidate fails its requests: %s", ended.ID, ended.Reason)
}

// isAboutResponses reports whether the reason for a rollback names failed requests.
func isAboutResponses(reason string) bool { return strings.Contains(reason, " requests") }

// isStoppedForResponses reports whether this batch has failed the release of a spec for its responses, and stops only instances
// that fail every request. They pass their checks, but provide no capacity.
func isStoppedForResponses(l *server, id core.PathID, victims []*core.Instance) bool {
	now := l.m.State()

	// A failed deployment stays listed only for Marathon's clients, so the reason of a native one is in the history.
	reason := ""
	if failed, isListed := now.FailedDeploymentOf(id); isListed {
		reason = failed.Failure
	} else if current, exists := now.Spec(id); exists {
		if ended, isRolledBack := now.LastRolledBack(current); isRolledBack {
			reason = ended.Reason
		}
	}
	if l.history.prev.Release(id) == nil || !isAboutResponses(reason) {
		return false
	}

	return !slices.ContainsFunc(victims, func(i *core.Instance) bool {
		own, _ := now.SpecOf(i)
		return !failsRequests(own)
	})
}
