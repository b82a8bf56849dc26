package status

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/types"
)

// releaseResponses returns the responses of both versions during the release of a spec, or nil if there were none.
func (r *Reader) releaseResponses(spec core.RunSpec) *types.ReleaseResponses {
	counts := r.View.ReleaseResponses(spec.SpecID())
	stable := observed.ComparedVersion(r.View, spec.SpecID())
	if stable == nil || counts.IsZero() {
		return nil
	}

	return &types.ReleaseResponses{
		Candidate:         types.VersionResponses{Version: format.Version(spec), Requests: counts.Candidate},
		Stable:            types.VersionResponses{Version: format.ComparedVersion(stable, spec), Requests: counts.Stable},
		HasComparison:     counts.HasComparison,
		IsCandidateWorse:  counts.IsCandidateWorse,
		IsCandidateBroken: counts.IsCandidateBroken(),
	}
}

// verdict returns the verdict about the requests of a spec. It keeps the result, because the parts of a response must agree although
// samples arrive meanwhile.
func (r *Reader) verdict(spec core.RunSpec) traffic.Verdict {
	if verdict, isKnown := r.verdicts[spec.SpecID()]; isKnown {
		return verdict
	}

	// Most apps of a large cluster have no requests, and that verdict is cheaper to repeat than to keep.
	verdict := r.Traffic.Verdict(r.View, spec, r.Now)
	if verdict == (traffic.Verdict{}) {
		return verdict
	}

	if r.verdicts == nil {
		r.verdicts = map[core.PathID]traffic.Verdict{}
	}
	r.verdicts[spec.SpecID()] = verdict
	return verdict
}

// degradationOf returns the degradation in the requests of an app or pod, or nil if it has none or does not exist.
func (r *Reader) degradationOf(id core.PathID) *traffic.Degradation {
	spec, exists := r.View.Spec(id)
	if !exists {
		return nil
	}
	return r.verdict(spec).Degradation
}

// instanceStatus returns the status of an instance. One whose requests are degraded is unhealthy, whatever its checks say.
func (r *Reader) instanceStatus(c *explain.Classifier, i *core.Instance) core.Status {
	status := c.Status(i)
	if status.IsServing() && r.degradationOf(i.Spec).Affects(i.ID) {
		return core.StatusUnhealthy
	}
	return status
}

// CountUnhealthy returns the number of the given instances that are Unhealthy and that the client may view.
func (r *Reader) CountUnhealthy(instances []*core.Instance) (count int) {
	classifiers := map[core.PathID]*explain.Classifier{}
	for _, i := range instances {
		if _, exists := r.visibleSpec(i.Spec); !exists {
			continue
		}

		if classifiers[i.Spec] == nil {
			classifiers[i.Spec] = explain.NewClassifier(r.View, &r.Offers, i.Spec, r.Now)
		}
		if r.instanceStatus(classifiers[i.Spec], i) == core.StatusUnhealthy {
			count++
		}
	}
	return count
}

// tallyWithRequests counts the instances of a spec by the result of instanceStatus.
func (r *Reader) tallyWithRequests(id core.PathID) (tally core.Tally) {
	c := explain.NewClassifier(r.View, &r.Offers, id, r.Now)
	for i := range r.View.InstancesOf(id) {
		tally.Count(r.instanceStatus(c, i))
	}
	return tally
}

// requestDegradation returns the value of StatusDetail.Degradation.
func (r *Reader) requestDegradation(spec core.RunSpec) *types.RequestDegradation {
	degradation := r.verdict(spec).Degradation
	if degradation == nil {
		return nil
	}

	// A slow version serves its users, and may be meant to be slow.
	result := &types.RequestDegradation{Since: degradation.Since, Sentence: explain.DescribeDegradation(spec, degradation)}
	if !degradation.HasBegunWithVersion || degradation.IsEasing || degradation.Symptom == traffic.Slow {
		return result
	}

	// The counters of marathon-lb never decide a release.
	if !degradation.IsSeenByGateways {
		return result
	}

	result.HasVersionFailed = true
	result.Deployment = r.findReleasingDeployment(spec)
	result.IsFinal = r.Now >= degradation.Since+deployments.DoubtLimitMs && !observed.IsProtected(r.View, spec.SpecID())
	return result
}

// findReleasingDeployment returns the ID of the deployment that has released the current configuration of a spec, or "" if it is no
// longer stored.
func (r *Reader) findReleasingDeployment(spec core.RunSpec) string {
	id, changedAt := spec.SpecID(), spec.SpecVersionInfo().LastConfigChangeAt
	if d, isDeploying := r.View.DeploymentOf(id); isDeploying {
		if change, _ := d.ChangeOf(id); change.To == changedAt {
			return d.ID
		}
	}

	for d := range r.View.EndedDeploymentsOf(id) {
		if change, _ := d.ChangeOf(id); change.To == changedAt {
			return d.ID
		}
	}
	return ""
}

// recentTraffic returns the value of StatusDetail.Traffic.
func (r *Reader) recentTraffic(id core.PathID) []types.VersionTraffic {
	sums := map[string]types.VersionTraffic{}
	for _, v := range r.Traffic.Recent(id, r.Now) {
		name := ""
		if v.Version != 0 {
			name = VersionName(r.View, id, v.Version)
		}

		sum := sums[name]
		sum.Name = name
		sum.Version = max(sum.Version, v.Version)
		sum.Add(v)
		sums[name] = sum
	}

	newestFirst := func(a, b types.VersionTraffic) int { return cmp.Compare(b.Version, a.Version) }
	return slices.SortedFunc(maps.Values(sums), newestFirst)
}
