package status

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/explain"
	"stadion/marathonapi/types"
)

// History returns a page of events, newest first. For an app or pod, the events are its changes and failures. For a
// group, they are its deployments, the edits of its jobs and the latest failure of each of its apps and pods. History
// returns a NotFound error for an unknown ID.
func (r *Reader) History(id core.PathID) (*types.History, error) {
	h := &types.History{}
	if r.hasGroup(id) {
		var events []types.HistoryEvent
		for _, d := range r.deploymentsIn(id) {
			events = append(events, types.HistoryEvent{ChangeInfo: d.Started, Text: r.describeDeployment(d), Deployment: d.ID})
			if d.ended != nil && d.ended.Failure != nil {
				events = append(events, r.deploymentEndEvent(d.ended, "the deployment of "+string(d.Title)))
			}
		}
		events = slices.Concat(events, r.jobEvents(id), r.lastFailureEvents(id))
		h.Events, h.Page = paginate(r, sortNewestFirst(events))
		return h, nil
	}

	versions := r.View.SpecVersions(id)
	if len(versions) == 0 || !r.CanView(id) {
		return nil, notFound("There is no app, pod or group " + string(id) + ".")
	}

	events := append(r.failureEvents(id), r.canaryEvents(id)...)
	for n, spec := range slices.Backward(versions) {
		e := types.HistoryEvent{
			ChangeInfo: changedBy(spec.SpecVersion(), spec.SpecVersionInfo().By),
			Text:       "deployed it",
			Version:    format.Version(spec),
			Stamp:      spec.SpecVersion(),
		}
		if n > 0 {
			e = r.changeEvent(versions[n-1], spec)
		}
		events = append(events, e)
	}

	for d := range r.View.EndedDeploymentsOf(id) {
		if c, _ := d.ChangeOf(id); c.HasRemoved() {
			events = append(events, types.HistoryEvent{ChangeInfo: changedBy(d.StartedAt, d.By), Text: "deleted it"})
		}
		if d.Result == core.ResultRolledBack || d.Result == core.ResultStopped || d.Reason != "" {
			events = append(events, r.deploymentEndEvent(d, "the deployment"))
		}
	}

	h.Events, h.Page = paginate(r, sortNewestFirst(events))
	return h, nil
}

// jobEvents returns the edits of the jobs in a group.
func (r *Reader) jobEvents(group core.PathID) (events []types.HistoryEvent) {
	for job := range r.jobsBelow(group) {
		name := r.View.JobName(job.Key)
		for _, edit := range job.Edits {
			text := "created the job " + name
			if len(edit.Fields) > 0 {
				text = edit.Text + " of the job " + name
			}
			events = append(events, types.HistoryEvent{ChangeInfo: changedBy(edit.At, edit.By), Text: text})
		}
	}
	return events
}

// canaryEvents returns the promotions of an app or pod, and the last request that set the canary weight of each candidate.
func (r *Reader) canaryEvents(id core.PathID) (events []types.HistoryEvent) {
	versions := r.View.SpecVersions(id)
	canaries := slices.Clone(r.View.EndedCanaries(id))
	if release := r.View.Release(id); release.NeedsPromotion() {
		canaries = append(canaries, &core.EndedCanary{Canary: *release.Canary})
	}

	// A candidate inherits the weight of the one that it replaces, and a promotion can apply to several candidates.
	isWeightListed := map[core.Timestamp]bool{0: true}
	isPromotionListed := map[core.Timestamp]bool{0: true}
	for _, c := range slices.Backward(canaries) {
		n := slices.IndexFunc(versions, func(s core.RunSpec) bool { return s.SpecVersionInfo().LastConfigChangeAt == c.ConfigVersion })
		if n >= 0 && !isPromotionListed[c.PromotedAt] {
			isPromotionListed[c.PromotedAt] = true
			events = append(events, types.HistoryEvent{
				ChangeInfo: changedBy(c.PromotedAt, c.PromotedBy),
				Text:       "promoted " + format.Version(versions[n]),
			})
		}

		if !isWeightListed[c.WeightSetAt] {
			isWeightListed[c.WeightSetAt] = true
			events = append(events, types.HistoryEvent{
				ChangeInfo: changedBy(c.WeightSetAt, c.WeightSetBy),
				Text:       fmt.Sprintf("set the canary weight to %d%%", *c.Weight),
			})
		}
	}
	return events
}

func sortNewestFirst(events []types.HistoryEvent) []types.HistoryEvent {
	slices.SortStableFunc(events, func(a, b types.HistoryEvent) int { return cmp.Compare(b.At, a.At) })
	return events
}

// changeEvent returns the history event for the transition between two versions.
func (r *Reader) changeEvent(from, to core.RunSpec) types.HistoryEvent {
	e := types.HistoryEvent{
		ChangeInfo: changedBy(to.SpecVersion(), to.SpecVersionInfo().By),
		Version:    format.Version(to),
		Stamp:      to.SpecVersion(),
		Before:     from.SpecVersion(),
		Fields:     r.changedFields(from, to, summaryLines),
	}
	switch {
	case to.SpecVersionInfo().RestoredFrom != 0:
		e.Text = "rolled back to " + format.VersionNumber(to.SpecVersionInfo().RestoredFrom)
	case len(e.Fields) == 0 && from.SpecVersionInfo().Engine != to.SpecVersionInfo().Engine:
		e.Text = "moved it to " + describeStoredEngine(to)
	case len(e.Fields) == 0 && to.SpecVersionInfo().RestartedAt == to.SpecVersion():
		e.Text = "restarted it"
	case len(e.Fields) == 0:
		e.Text = "redeployed it"
	case len(e.Fields) == 1 && from.InstanceCount() != to.InstanceCount():
		e.Text = fmt.Sprintf("scaled from %d to %d", from.InstanceCount(), to.InstanceCount())
	default:
		e.Text = "changed " + fieldNames(e.Fields)
	}
	return e
}

func fieldNames(fields []types.Field) string {
	var names []string
	for _, f := range fields {
		if f.From+f.To != "" && !slices.Contains(names, f.Name) {
			names = append(names, f.Name)
		}
	}
	return format.List(names, 4)
}

// lastConfigChange returns the change that introduced the current configuration, or nil if no earlier configuration is
// stored.
func (r *Reader) lastConfigChange(spec core.RunSpec) *types.HistoryEvent {
	versions := r.View.SpecVersions(spec.SpecID())
	for n := len(versions) - 1; n > 0; n-- {
		if !versions[n-1].SameConfig(versions[n]) {
			before := versions[n-1]
			// A promotion releases all changes since the stable version.
			if r.View.Release(spec.SpecID()).NeedsPromotion() {
				before = core.PromotedVersion(r.View, spec)
			}
			return new(r.changeEvent(before, versions[n]))
		}
	}
	return nil
}

// failureEvents returns the failures of an app or pod. Consecutive failures are merged into one event.
func (r *Reader) failureEvents(id core.PathID) (events []types.HistoryEvent) {
	reported := map[core.Timestamp]bool{}
	for _, e := range r.View.EndedInstances(id) {
		if !e.Failed() || reported[e.FailingSince] {
			continue
		}
		reported[e.FailingSince] = true
		event := terminationEvent(e)
		if e.Failures > 1 {
			event.Text += fmt.Sprintf("; %d failures in %s", e.Failures, format.Duration(e.EndedAt.Sub(e.FailingSince)))
		}
		events = append(events, event)
	}
	return events
}

// lastFailureEvents returns the latest failure of each app and pod in a group. It returns at most
// MaxListedProblems failures, newest first.
func (r *Reader) lastFailureEvents(group core.PathID) (events []types.HistoryEvent) {
	var last []*core.EndedInstance
	for _, spec := range r.specsBelow(group) {
		ended := r.View.EndedInstances(spec.SpecID())
		if n := slices.IndexFunc(ended, (*core.EndedInstance).Failed); n >= 0 {
			last = append(last, ended[n])
		}
	}

	slices.SortStableFunc(last, func(a, b *core.EndedInstance) int { return cmp.Compare(b.EndedAt, a.EndedAt) })

	for _, e := range last[:min(len(last), MaxListedProblems)] {
		event := terminationEvent(e)
		event.Text = string(e.Spec) + ": " + event.Text
		events = append(events, event)
	}
	return events
}

func terminationEvent(e *core.EndedInstance) types.HistoryEvent {
	event := types.HistoryEvent{ChangeInfo: types.ChangeInfo{At: e.EndedAt}}
	name := format.ShortID(e.ID)
	if len(e.Tasks) > 0 {
		event.Task = e.Tasks[0]
		name = types.ShortTaskID(event.Task)
	}

	event.Text = fmt.Sprintf("%s on %s %s", name, e.Host, explain.DescribeTermination(e))
	return event
}
