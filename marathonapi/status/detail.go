package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// Detail describes the app, pod or group with the given ID. If nothing has that ID, the result's Kind is
// types.KindNone. If version is set, the definition and its summary (Facts) come from that version. The version of a
// group is a timestamp of the tree, and only sets Stamp. Detail returns an error only if the version is unknown or ambiguous.
func (r *Reader) Detail(id core.PathID, version string) (*types.StatusDetail, error) {
	spec, ok := r.visibleSpec(id)
	if !ok {
		d := r.groupOrMissingDetail(id)
		return d, r.selectVersion(d, version)
	}

	d := r.currentDetail(spec)
	if version != "" {
		var err error
		if spec, err = FindVersion(r.View, id, version); err != nil {
			return nil, err
		}
	}
	d.Facts = specFacts(spec)
	r.addDefinition(d, spec)
	return d, nil
}

// selectVersion applies a version, which may be empty, to the details of a group or of a deleted app or pod.
func (r *Reader) selectVersion(d *types.StatusDetail, version string) error {
	switch {
	case version == "":
	case d.Kind == types.KindGroup:
		tree, err := r.findGroupVersion(d.ID, version)
		if err != nil {
			return err
		}
		d.Stamp = tree.TreeVersion()
	case d.Definition != nil:
		spec, err := FindVersion(r.View, d.ID, version)
		if err != nil {
			return err
		}
		d.Stamp, d.DefinitionVersion, d.Definition = spec.SpecVersion(), format.Version(spec), specdiff.Definition(spec)
	}
	return nil
}

// findGroupVersion returns the stored version of the tree with the given timestamp. It returns a NotFound error if there is no such
// version, or if the group did not exist in it.
func (r *Reader) findGroupVersion(id core.PathID, version string) (core.Tree, error) {
	timestamp, _ := core.ParseTimestamp(version)
	if tree, isStored := r.View.RootAt(timestamp); isStored {
		if _, existed := tree.Group(id); existed {
			return tree, nil
		}
	}

	return nil, notFound(fmt.Sprintf("%s has no version %s. The versions of a group are timestamps, and GET %s/versions lists them.",
		id, version, strings.TrimSuffix("/v2/groups"+string(id), "/")))
}

// addDefinition adds one version of a spec to its details.
func (r *Reader) addDefinition(d *types.StatusDetail, spec core.RunSpec) {
	d.Wiring = r.wiringOf(spec)
	d.Stamp, d.DefinitionVersion = spec.SpecVersion(), format.Version(spec)
	d.Definition = specdiff.Definition(spec)
}

// currentDetail returns the details of a spec without its definition.
func (r *Reader) currentDetail(spec core.RunSpec) *types.StatusDetail {
	id := spec.SpecID()
	d := &types.StatusDetail{Row: r.specRow(spec), Resident: spec.IsResident()}
	e, displaced := r.explainRow(spec, &d.Row, r.CanView)
	e.AddPrecedingChanges()

	d.Diagnosis, d.DisplacedDiagnosis, d.Notes = e.Diagnosis, displaced, e.Notes
	d.ReleaseNotes = e.ReleaseNotes
	if note := r.describeRecentlyUndone(spec); note != "" {
		d.Notes, d.ReleaseNotes = append(d.Notes, note), append(d.ReleaseNotes, note)
	}
	d.RolledBackTask = e.RolledBackTask
	d.Versions, d.Workload = r.countVersions(spec), r.workloadOf(spec)
	countBefore, _ := findSuspension(r.View, spec)
	d.CanResume = countBefore > 0
	if d.Diagnosis != nil {
		d.Sentence = d.Diagnosis.Sentence
	}
	if d.Diagnosis != nil && mayConcernVersion(e) {
		d.Cause = r.lastConfigChange(spec)
	}
	if d.Diagnosis == nil || d.Diagnosis.Task != e.FailedTask {
		d.FailedTask = e.FailedTask
	}
	d.Rollback = e.RollbackAfterFailure()

	r.addVersionState(d, spec)
	d.Traffic = r.recentTraffic(id)

	if outage := r.GatewayOutages[id].Sentences; outage != "" {
		d.Unserved = []string{outage}
	}
	d.UnconfirmedStops = explain.DescribeUnconfirmedStops(r.View, id, r.Now)
	if d.UnconfirmedStops != "" {
		d.Notes = append(d.Notes, d.UnconfirmedStops)
	}
	return d
}

// addVersionState adds the current version of a spec to its details, with the deployment, the release and the degradation.
func (r *Reader) addVersionState(d *types.StatusDetail, spec core.RunSpec) {
	d.Version = format.Version(spec)
	if active, ok := r.View.DeploymentOf(spec.SpecID()); ok {
		d.Deployment = active.ID
	}
	r.addRelease(d, spec)
	d.Degradation = r.requestDegradation(spec)
}

// mayConcernVersion reports whether the differences of the last release belong beside a diagnosis. Users take them for its cause.
func mayConcernVersion(e *explain.Explanation) bool {
	d := e.Diagnosis
	switch {
	case d.FindAdvice(core.AdviceRollback) != nil:
		return true
	case d.Onset != nil:
		return d.Onset.BeganWithVersion
	}
	return !e.HasRunWell()
}

func (r *Reader) groupOrMissingDetail(id core.PathID) *types.StatusDetail {
	d := r.groupOrDeletedDetail(id)
	if d.Kind == types.KindNone {
		d.Similar = r.similarIDs(id.Name())
	}
	return d
}

func (r *Reader) groupOrDeletedDetail(id core.PathID) *types.StatusDetail {
	if r.hasGroup(id) {
		return &types.StatusDetail{Row: r.rowOf(id)}
	}

	d := &types.StatusDetail{Row: types.Row{ID: id, Kind: types.KindNone}}
	if r.CanView(id) {
		r.addSpecDeletion(d)
	}
	if d.Deleted != nil { // The search for a deleted group reads the whole history.
		return d
	}

	if deletion, wasDeleted := r.deletedGroup(id); wasDeleted {
		d.Deleted = new(types.NewChangeInfo(deletion.At, deletion.By))
	} else if job, wasDeleted := r.View.DeletedJobAt(id); wasDeleted && r.CanViewJob(job.Job.Key) {
		d.Deleted = new(types.NewChangeInfo(job.At, job.By))
	}
	return d
}

// addSpecDeletion describes the running or finished deletion of an app or pod, if there is one.
func (r *Reader) addSpecDeletion(d *types.StatusDetail) {
	id := d.ID
	d.UnconfirmedStops = explain.DescribeUnconfirmedStops(r.View, id, r.Now)
	if active, ok := r.View.DeploymentOf(id); ok {
		d.Deployment = active.ID
		d.Deleted = new(types.NewChangeInfo(active.StartedAt, active.By))
	} else if last, deletion, ok := r.View.DeletedSpec(id); ok {
		d.Deleted = new(types.NewChangeInfo(deletion.StartedAt, deletion.By))
		d.Stamp, d.DefinitionVersion = last.SpecVersion(), format.Version(last)
		d.Definition = specdiff.Definition(last)
	}
}

// FindVersion returns the newest stored version of an app or pod that matches the given number ("v3" or "3"), name or
// timestamp. It returns a NotFound error if nothing matches. It returns a BadRequest error if the string is the number
// of one version and the name of another.
func FindVersion(v *state.View, id core.PathID, version string) (core.RunSpec, error) {
	timestamp, _ := core.ParseTimestamp(version)
	var numbered, named core.RunSpec
	var available []string
	for _, spec := range slices.Backward(v.SpecVersions(id)) {
		if spec.SpecVersion() == timestamp {
			return spec, nil
		}
		if number := format.VersionNumber(spec.SpecVersionInfo().Number); version == number || "v"+version == number {
			numbered = cmp.Or(numbered, spec)
		}
		if version != "" && (version == format.VersionName(spec) || version == format.Version(spec)) {
			named = cmp.Or(named, spec)
		}
		available = append(available, format.Version(spec))
	}

	switch {
	case numbered == nil && named == nil:
		return nil, notFound(fmt.Sprintf("%s has no version %s. Available versions: %s.", id, version,
			format.List(slices.Compact(available), 5)))
	case numbered != nil && named != nil && !numbered.SameConfig(named):
		return nil, badRequest(fmt.Sprintf("Version %s of %s is ambiguous. Use the timestamp %s for %s, or %s for %s.",
			version, id, numbered.SpecVersion(), format.Version(numbered), named.SpecVersion(), format.Version(named)))
	}
	return cmp.Or(numbered, named), nil
}
