package gateways

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// This file finds the evidence that a release has lacked. A release does not wait for reports, because a broken gateway must not
// block a fix. Its result names the missing reports instead.

const (
	// maxReportGap is twice the longest interval between the reports of a public gateway.
	maxReportGap = 4 * time.Second
	// maxUnobservedNames limits the gateways or agents in one sentence.
	maxUnobservedNames = 3
	// recentReleaseTime is how long after a release the status of an app mentions missing reports.
	recentReleaseTime = 10 * time.Minute
)

// DescribeUnobserved returns the value of types.StatusDetail.Unobserved.
func (s *Service) DescribeUnobserved(snap *state.Snapshot, id core.PathID, now core.Timestamp) (sentences []string) {
	spec, exists := snap.Spec(id)
	if !exists {
		return nil
	}

	hasGateway := len(s.Reports.urlsOf(snap, id, now)) > 0
	if sentence := s.MarathonLB.DescribeUnobserved(spec, hasGateway); sentence != "" {
		sentences = append(sentences, sentence)
	}
	if !hasRecentRelease(snap, spec, now) {
		return sentences
	}

	gateways := s.Reports.withGapSince(snap, spec.SpecVersionInfo().LastConfigChangeAt, now)
	if len(gateways) > 0 && observed.MayGetRequests(&snap.View, spec) {
		sentences = append(sentences, "Failed requests may have gone unnoticed, because the reports of "+
			format.Count(len(gateways), "gateway")+" were incomplete ("+format.List(gateways, maxUnobservedNames)+").")
	}

	if hosts := s.silentAgentsOf(snap, spec); len(hosts) > 0 {
		sentences = append(sentences, "Calls to other apps may fail, because the gateway is not reporting on "+
			format.Count(len(hosts), "agent")+" ("+format.List(hosts, maxUnobservedNames)+").")
	}
	return sentences
}

// hasRecentRelease reports whether the configuration of a spec is being released, or was deployed within recentReleaseTime.
func hasRecentRelease(snap *state.Snapshot, spec core.RunSpec, now core.Timestamp) bool {
	id := spec.SpecID()
	changedAt := spec.SpecVersionInfo().LastConfigChangeAt
	if snap.Release(id) != nil || now.Sub(changedAt) < recentReleaseTime {
		return true
	}

	for d := range snap.EndedDeploymentsOf(id) {
		if c, _ := d.ChangeOf(id); c.To == changedAt {
			return now.Sub(d.EndedAt) < recentReleaseTime
		}
	}
	return false
}

// silentAgentsOf returns the sorted hosts on which instances of a spec depend on a gateway that is not reporting.
func (s *Service) silentAgentsOf(snap *state.Snapshot, spec core.RunSpec) []string {
	if s.agentNames(snap).UseOf(spec) == offers.UsesNoNames {
		return nil
	}

	hosts := map[string]bool{}
	for i := range snap.InstancesOf(spec.SpecID()) {
		if i.Condition != core.Running || i.Agent.Engine != core.Mesos {
			continue
		}
		if g, hasGateway := snap.GatewayOnAgent(i.Agent.Host); hasGateway && !s.IsFollowing(g.ID) {
			hosts[i.Agent.Host] = true
		}
	}
	return slices.Sorted(maps.Keys(hosts))
}

// withGapSince returns the sorted IDs of the gateways whose reports do not cover the whole time since the given one.
func (g *Reports) withGapSince(snap *state.Snapshot, since, now core.Timestamp) (ids []string) {
	g.lock(snap)
	defer g.mu.Unlock()

	for stored := range snap.Gateways() {
		report := cmp.Or(g.byID[stored.ID], &gatewayReport{})
		if report.gapEndedAt > since || report.isOverdue(snap, stored.ID, now) {
			ids = append(ids, stored.ID)
		}
	}
	return ids
}

// isOverdue reports whether a registered gateway should have sent another report by now.
func (r *gatewayReport) isOverdue(snap *state.Snapshot, id string, now core.Timestamp) bool {
	stored, isRegistered := snap.Gateway(id)
	return isRegistered && now.Sub(max(r.receivedAt, stored.SeenAt, snap.Gauges().TermStartedAt)) >= maxReportGap
}

// isIncompleteReport reports whether a gateway has lost responses, or has been unable to send requests to new instances.
func isIncompleteReport(report *types.GatewayReport) bool {
	hasOutdatedRoutes := float64(report.ErrorSeconds) >= maxReportGap.Seconds()
	return report.HasLostResponses || report.Reach.IsCutOff || hasOutdatedRoutes
}
