package machine

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/observed"
)

// ReportResponses carries the responses that a gateway has received from the instances of a releasing app or pod since its
// previous report. It has no result. Reports may be late, repeated or missing.
type ReportResponses struct {
	Gateway string
	// SampledAt is the time of the report on the gateway's clock. It serves only to recognize repeated reports.
	SampledAt core.Timestamp
	Specs     []SpecResponses
}

// SpecResponses holds the responses of one app or pod.
type SpecResponses struct {
	ID        core.PathID
	Instances []core.InstanceResponses
}

func (ReportResponses) command() {}

// releaseEvidence holds the responses of one release. It is not stored, so a new leader starts without evidence, as it starts
// the minimum healthy time again.
type releaseEvidence struct {
	candidate core.ConfigRef
	log       deployments.ResponseLog
	doubts    deployments.DoubtLog
	summary   core.ReleaseResponses
	sampledAt map[string]core.Timestamp // of the latest report, by the ID of a registered gateway

	// substitutes counts the responses of unfinished versions that were compared in place of those of the stable version.
	substitutes core.Requests
	// beforeRelease holds the latest requests before the release, on the port that had the most.
	beforeRelease core.Requests
	// lastFailing is the instance of the candidate that has most recently failed a request, so its log may show the cause.
	lastFailing core.InstanceID
}

// reportResponses adds a report to the evidence of the running releases, and fails those whose candidates are worse than
// their stable versions.
func (m *releaseManager) reportResponses(c ReportResponses) {
	// The evidence has an entry for each gateway, and only the number of registered gateways is limited.
	_, isGateway := m.state.Gateway(c.Gateway)
	_, isAgent := m.state.AgentGateway(c.Gateway)
	if !isGateway && !isAgent {
		return
	}

	for _, reported := range m.withPredecessors(c.Specs) {
		id := reported.ID
		release := m.state.Release(id)
		if release == nil || release.State == core.ReleaseWaiting {
			continue
		}

		candidate, exists := m.state.Spec(id)
		stable := observed.ComparedVersion(&m.state.View, id)
		if !exists || stable == nil {
			continue
		}

		// A repeated report would count the same errors twice, so that one burst could look persistent.
		e := m.evidenceOf(candidate)
		if c.SampledAt <= e.sampledAt[c.Gateway] {
			continue
		}
		e.sampledAt[c.Gateway] = c.SampledAt

		weight := release.CanaryWeight()
		e.log.IsStableIdle = weight != nil && *weight == 100
		m.addEvidence(e, c.Gateway, candidate, stable, reported.Instances)
		m.publishEvidence(id, e)
		m.judgeEvidence(e, candidate, stable)
	}
}

// reviewExpiredDoubts decides the doubts that have reached their limit. An idle app causes no report that would do so.
func (m *releaseManager) reviewExpiredDoubts(id core.PathID) {
	e := m.evidence[id]
	if e == nil {
		return
	}

	hasExpired := false
	for _, d := range e.summary.Doubts {
		hasExpired = hasExpired || m.now >= d.Since+deployments.DoubtLimitMs
	}

	candidate, exists := m.state.Spec(id)
	stable := observed.ComparedVersion(&m.state.View, id)
	if !hasExpired || !exists {
		return
	}

	m.publishEvidence(id, e)
	if stable != nil {
		m.judgeEvidence(e, candidate, stable)
	}
}

// withPredecessors returns the reported responses, with those of each predecessor added to the spec that replaces it.
func (m *releaseManager) withPredecessors(specs []SpecResponses) []SpecResponses {
	byID := make(map[core.PathID][]core.InstanceResponses, len(specs))
	for _, reported := range specs {
		byID[reported.ID] = reported.Instances
	}
	for id, r := range m.state.Releases() {
		if len(byID[r.Predecessor]) > 0 {
			byID[id] = slices.Concat(byID[id], byID[r.Predecessor])
		}
	}

	joined := make([]SpecResponses, 0, len(byID))
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		joined = append(joined, SpecResponses{ID: id, Instances: byID[id]})
	}
	return joined
}

// publishEvidence draws the conclusions from the evidence, and makes them visible to the planner and the API.
func (m *releaseManager) publishEvidence(id core.PathID, e *releaseEvidence) {
	doubts := e.doubts.Review(m.now)

	// The beginning and the end of a doubt decide whether an instance counts as available.
	if !maps.EqualFunc(doubts, e.summary.Doubts, func(a, b core.Doubt) bool { return a.Since == b.Since }) {
		m.machine.markDirty(id)
	}

	e.summary.Doubts = doubts
	e.summary.HasComparison = e.log.HasComparison()
	e.summary.IsCandidateWorse = deployments.IsCandidateWorse(&e.log)
	e.summary.IsMostlyFailing = e.log.IsFailingMostRequests()
	m.state.SetReleaseResponses(id, e.summary)
}

// restartHealthyTimeIfUntried starts the minimum healthy time of promoted canaries again if the app has had requests and they
// have received none. They would otherwise replace the stable instances before any response could be compared.
func (m *releaseManager) restartHealthyTimeIfUntried(id core.PathID) {
	e := m.evidence[id]
	if e != nil && e.summary.Stable.Count() > 0 && e.summary.Candidate.Count() == 0 {
		m.restartHealthyTime(id, e)
	}
}

// restartHealthyTime makes the instances of a candidate prove themselves again, because nothing is known about their responses.
func (m *releaseManager) restartHealthyTime(id core.PathID, e *releaseEvidence) {
	e.summary.HealthyFrom = m.now
	m.machine.markDirty(id)
	m.publishEvidence(id, e)
}

// judgeEvidence fails a release whose candidate is worse than the stable version, or retries the instances that are.
func (m *releaseManager) judgeEvidence(e *releaseEvidence, candidate, stable core.RunSpec) {
	// A policy that tolerates any number of crashes tolerates errors as well.
	id := candidate.SpecID()
	release := m.state.Release(id)
	if release == nil || release.Conditions().Failures == 0 {
		return
	}

	overall := e.summary.Doubts[core.AllInstances]
	isFinal := deployments.IsFinal(overall, m.now)
	if e.summary.IsCandidateWorse || (isFinal && overall.Symptom == core.SymptomRejecting) {
		m.failForResponses(e, candidate, stable, e.describeFailure(candidate, stable, overall.Symptom))
		return
	}

	// A timeout in the policy replaces all other time limits, so it is the remedy for a version that starts slowly.
	if release.Policy.TimeoutSeconds > 0 || len(e.summary.Doubts) == 0 {
		return
	}

	launched := m.launchedCandidates(id)
	suspects := slices.DeleteFunc(slices.Clone(launched), func(i *core.Instance) bool {
		return i.IsTerminating() || !e.summary.Doubts[i.ID].IsConfirmed
	})
	isInstanceFinal := func(i *core.Instance) bool { return deployments.IsFinal(e.summary.Doubts[i.ID], m.now) }
	if !isFinal && !slices.ContainsFunc(suspects, isInstanceFinal) {
		return
	}

	// If the version works elsewhere, the agent may be at fault.
	worksElsewhere := len(suspects) < len(launched) && e.summary.Candidate.Succeeded > 0
	if retried := m.instancesToRetry(id, suspects); worksElsewhere && len(retried) > 0 {
		for _, i := range retried {
			m.retryElsewhere(i)
		}
		return
	}

	subject, symptom := format.ComparedVersion(candidate, stable), overall.Symptom
	if !isFinal {
		subject, symptom = "an instance of "+subject, e.summary.Doubts[suspects[0].ID].Symptom
	}

	m.failForResponses(e, candidate, stable, fmt.Sprintf("%s %s even after %d s: %s", subject, symptom, deployments.DoubtLimitMs/1000,
		e.describeFailure(candidate, stable, symptom)))
}

// evidenceOf returns the evidence about a candidate. It discards the evidence about an earlier one.
func (m *releaseManager) evidenceOf(candidate core.RunSpec) *releaseEvidence {
	id, ref := candidate.SpecID(), core.ConfigRefOf(candidate)
	if e := m.evidence[id]; e == nil || e.candidate != ref {
		m.evidence[id] = &releaseEvidence{candidate: ref, sampledAt: make(map[string]core.Timestamp)}
	}
	return m.evidence[id]
}

// forgetEvidence discards the responses of a spec's release.
func (m *releaseManager) forgetEvidence(id core.PathID) {
	if m.evidence[id] != nil {
		delete(m.evidence, id)
		m.state.SetReleaseResponses(id, core.ReleaseResponses{})
	}
}

// addEvidence records the responses of the candidate and of the stable version. An unfinished earlier release may have replaced
// the stable instances. Its responses then serve for the comparison, but are otherwise ignored, because it may be broken too.
func (m *releaseManager) addEvidence(
	e *releaseEvidence, gateway string, candidate, stable core.RunSpec, reported []core.InstanceResponses,
) {
	isStable := make(map[core.Timestamp]bool) // Many instances share a version, and comparing configurations is expensive.
	hasStable := false
	var others []core.InstanceResponses

	for _, r := range reported {
		i, exists := m.state.Instance(r.Instance)
		if !exists || i.Agent == nil {
			continue
		}
		if i.Spec != candidate.SpecID() && i.Spec != stable.SpecID() {
			continue
		}

		if r.BeforeRelease.Total() > e.beforeRelease.Total() {
			e.beforeRelease = r.BeforeRelease
		}

		if i.Spec == candidate.SpecID() && candidate.SpecVersionInfo().IsUpToDate(r.Version) {
			e.log.AddCandidate(m.now, r, i.Agent.ID)
			if !i.IsTerminating() {
				e.doubts.AddCandidate(m.now, gateway, r)
			}
			e.summary.Candidate = e.summary.Candidate.Plus(r.All())
			if r.Judged().Failed+r.Overdue+r.Unconnected > 0 {
				e.lastFailing = i.ID
			}
			continue
		}

		if _, isKnown := isStable[r.Version]; !isKnown {
			spec, isStored := m.state.SpecAt(i.Spec, r.Version)
			isStable[r.Version] = isStored && deployments.HasSameConfig(spec, stable)
		}
		if !isStable[r.Version] {
			others = append(others, r)
			continue
		}

		hasStable = true
		e.log.AddStable(m.now, r)
		e.doubts.AddStable(m.now, gateway, r)
		e.summary.Stable = e.summary.Stable.Plus(r.All())
	}

	if hasStable {
		return
	}
	for _, r := range others {
		e.log.AddStable(m.now, r)
		e.doubts.AddStable(m.now, gateway, r)
		e.substitutes = e.substitutes.Plus(r.All())
	}
}

// failForResponses fails a release whose candidate is worse than the stable version. The candidate's instances pass their checks,
// so the rollback would keep them in the routes until they are replaced. They therefore stop at once, unless the other instances
// would be overloaded for the sake of a minority of the requests.
func (m *releaseManager) failForResponses(e *releaseEvidence, candidate, stable core.RunSpec, reason string) {
	id := candidate.SpecID()

	// The reports are trusted, so an operator must be able to trace a rollback to the credentials that caused it.
	m.log(false, "", "judging the release of %s by the reports of the gateways %v", id, slices.Sorted(maps.Keys(e.sampledAt)))

	var candidates []*core.Instance
	othersServing := 0
	for i := range m.state.InstancesOf(id) {
		if i.Goal != core.GoalRunning {
			continue
		}

		if candidate.SpecVersionInfo().IsUpToDate(i.Version) {
			candidates = append(candidates, i)
		} else if !i.IsTerminating() && m.availabilityOf(i) == core.Available {
			othersServing++
		}
	}

	// The minimum is that of the version and the count that the rollback restores.
	minHealthy, _ := deployments.UpgradeLimits(stable.WithInstances(m.state.Release(id).Count))
	canSpareCandidates := othersServing >= minHealthy || e.summary.IsCandidateBroken()

	suspects := slices.DeleteFunc(m.launchedCandidates(id), func(i *core.Instance) bool { return i.ID != e.lastFailing })
	m.failRelease(id, failureCause{reason: reason, predecessor: m.state.Release(id).Predecessor}, suspects...)

	// The release continues if the spec has no stable version or the rollback was rejected. If no other instance serves,
	// stopping the candidates would fail the remaining requests too.
	isWithdrawn := m.state.Release(id) == nil && m.state.HaltOf(id) == nil
	if isWithdrawn && othersServing > 0 && canSpareCandidates {
		m.stopWithdrawn(id, candidates)
	}
}

// stopWithdrawn stops the instances of a withdrawn candidate. The rollback stops those that exceed the limit of one batch.
func (m *releaseManager) stopWithdrawn(id core.PathID, candidates []*core.Instance) {
	// A move keeps the instances that already run on its engine, so they can belong to both versions.
	if restored, exists := m.state.Spec(id); exists {
		candidates = slices.DeleteFunc(candidates, func(i *core.Instance) bool { return restored.SpecVersionInfo().IsUpToDate(i.Version) })
	}

	for _, candidate := range candidates[:min(len(candidates), maxStopsPerBatch)] {
		// The rollback may have changed the instance.
		if i, exists := m.state.Instance(candidate.ID); exists {
			m.machine.stopInstance(i, deployments.KilledForUpgrade, false)
		}
	}
}

// describeFailure returns the reason for a rollback, with the remedies for a version that is not broken. Such a version may start
// slowly, fail requests on purpose, as a maintenance page does, or run behind a firewall.
func (e *releaseEvidence) describeFailure(candidate, stable core.RunSpec, symptom core.Symptom) string {
	remedy := "if the errors are intended, deploy with --rollback=false"
	if symptom == core.SymptomUnconnected {
		remedy = "if it listens on its port, check the firewalls between the gateways and its hosts"
	}

	return fmt.Sprintf("%s, and %s (if it needs time to start, add a readiness check; %s)",
		format.Requests(format.ComparedVersion(candidate, stable), e.summary.Candidate),
		e.describeBaseline(format.ComparedVersion(stable, candidate)), remedy)
}

// describeBaseline describes the requests with which the candidate was compared. The stable version has had none during the release
// if it stopped first.
func (e *releaseEvidence) describeBaseline(stableName string) string {
	switch {
	case e.substitutes.Total() > 0:
		return format.Requests("the earlier versions", e.summary.Stable.Plus(e.substitutes))
	case e.summary.Stable.Count() > 0:
		return format.Requests(stableName, e.summary.Stable)
	case e.beforeRelease.Total() > 0:
		return format.Requests(stableName, e.beforeRelease) + " before the release"
	}
	return stableName + " received no requests during the release"
}
