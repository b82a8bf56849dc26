package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// maxVariables is the maximum number of environment variables shown for an instance.
const maxVariables = 200

var instanceStatusOrder = []core.Status{core.StatusFailing, core.StatusUnreachable, core.StatusUnhealthy, core.StatusWaiting,
	core.StatusBlocked, core.StatusStarting, core.StatusStopping, core.StatusRunning, core.StatusHealthy, core.StatusEnded}

// Instances returns a page of instances, with the worst status first. If id is set, it lists only the instances of that
// app or pod. If group is set, it lists only the instances within that group. If host is set, it lists only the instances on that host.
func (r *Reader) Instances(id, group core.PathID, host string) *types.InstanceList {
	all := r.View.Instances()
	if id != "" {
		all = r.View.InstancesOf(id)
	}

	// Each status has two lists. The first is for canaries, so that they are among the few instances whose logs are shown.
	byStatus := make([][]*core.Instance, 2*len(instanceStatusOrder))
	var classifier *explain.Classifier
	var classifiedSpec core.PathID
	for i := range all {
		isOnHost := i.Agent != nil && i.Agent.Host == host && i.IsLaunched()
		if host != "" && !isOnHost {
			continue
		}
		if group != "" && !i.Spec.IsWithin(group) || !r.isListed(i) {
			continue
		}
		if classifiedSpec != i.Spec {
			classifiedSpec = i.Spec
			classifier = explain.NewClassifier(r.View, &r.Offers, i.Spec, r.Now)
		}

		n := 2 * slices.Index(instanceStatusOrder, r.instanceStatus(classifier, i))
		if id == "" || !r.isCanary(id, i.Version) {
			n++
		}
		byStatus[n] = append(byStatus[n], i)
	}

	if spec, _ := r.View.Spec(id); core.HasMembers(spec) {
		for _, instances := range byStatus {
			slices.SortStableFunc(instances, func(a, b *core.Instance) int { return cmp.Compare(a.ID.Member(), b.ID.Member()) })
		}
	}

	found, p := paginate(r, slices.Concat(byStatus...))
	list := &types.InstanceList{Page: p, Rows: []types.InstanceStatus{}}
	for _, i := range found {
		list.Rows = append(list.Rows, r.currentInstance(i))
	}

	if id != "" && r.CanView(id) {
		for _, e := range r.View.EndedInstances(id) {
			list.Ended = append(list.Ended, r.terminatedInstance(e))
		}
	}
	return list
}

// isListed reports whether an instance is listed for the client. Job runs are excluded because they have their own
// pages and routes.
func (r *Reader) isListed(i *core.Instance) bool {
	isGone := i.IsExpunged() || i.IsRetained()
	return !isGone && !i.Spec.IsRun() && r.CanView(i.Spec)
}

// baseInstance returns an InstanceStatus with its IDs and version fields filled in.
func (r *Reader) baseInstance(id core.InstanceID, specID core.PathID, version core.Timestamp) types.InstanceStatus {
	out := types.InstanceStatus{ID: id, Spec: specID, Member: id.Member(), Stamp: version, Version: format.Time(version)}
	if spec, ok := r.View.SpecAt(specID, version); ok {
		out.Version = format.Version(spec)
		out.MaySpeakHTTP = routing.MaySpeakHTTP(spec)
	}
	if current, ok := r.View.Spec(specID); ok {
		out.Outdated = !current.SpecVersionInfo().IsUpToDate(version)
		out.IsCanary = r.isCanary(specID, version)
	}
	return out
}

// isCanary reports whether a version of an app or pod has yet to be promoted.
func (r *Reader) isCanary(id core.PathID, version core.Timestamp) bool {
	if !r.View.Release(id).NeedsPromotion() {
		return false
	}
	current, exists := r.View.Spec(id)
	return exists && current.SpecVersionInfo().IsUpToDate(version)
}

func (r *Reader) currentInstance(i *core.Instance) types.InstanceStatus {
	c := explain.NewClassifier(r.View, &r.Offers, i.Spec, r.Now)
	out := r.baseInstance(i.ID, i.Spec, i.Version)
	out.Outdated = out.Outdated || i.IsInherited
	if !i.IsInherited {
		out.Version = VersionName(r.View, i.Spec, i.Version)
	}

	for _, old := range explain.NewOldSecretFinder(r.View, r.Offers.Secrets).Find(i) {
		out.OldSecrets = append(out.OldSecrets, old.Declared)
	}

	out.Status = r.instanceStatus(c, i)
	out.Since = cmp.Or(i.ActiveSince, i.Since)
	if i.IsScheduled() {
		out.Since = i.QueuedAt
	} else if !i.IsLaunched() {
		out.Since = i.Since
	}

	// A waiting instance is tied to its last agent only if it has a reservation there.
	if i.Agent != nil && (i.IsLaunched() || i.Reservation != nil) {
		out.Host = i.Agent.Host
		out.Engine = i.Agent.Engine.String()
		if address := i.Address(); address != out.Host {
			out.Address = address
		}
	}

	for _, t := range i.Tasks {
		out.Tasks = append(out.Tasks, t.ID)
		for _, port := range t.HostPorts {
			if port != 0 && i.IsLaunched() {
				out.Ports = append(out.Ports, port)
			}
		}
	}

	if r.EmbedUsage {
		if usage, ok := r.instanceUsage(i); ok {
			out.Usage = &usage
		}
	}

	failure := c.Failure(i)
	switch {
	case out.Status == core.StatusEnded:
		out.Note = DescribeKeptVolumes(i)
	case out.Status == core.StatusFailing && failure != nil:
		out.Note = explain.DescribeTermination(failure)
	case out.Status == core.StatusStarting && c.IsAwaitingReadiness(i):
		out.Note = "its readiness check has not passed yet"
	case out.Status == core.StatusUnhealthy && c.Status(i).IsServing():
		out.Note = explain.DescribeAffectedInstance(r.degradationOf(i.Spec), i.ID)
	case out.Status == core.StatusUnhealthy, out.Status == core.StatusStarting && i.Condition == core.Running:
		out.Note, _ = explain.DescribeFailingCheck(r.View, i)
	}
	return out
}

// DescribeKeptVolumes returns a clause that says which data the volumes of an instance without a task hold.
func DescribeKeptVolumes(i *core.Instance) string {
	switch {
	case i.IsOrphaned():
		return "its volumes are kept as orphaned"
	case i.IsSpare():
		return "its volumes are kept as a spare, with older data"
	}
	return "its volumes are kept, with the current data"
}

func (r *Reader) terminatedInstance(e *core.EndedInstance) types.InstanceStatus {
	out := r.baseInstance(e.ID, e.Spec, e.Version)
	out.Status = core.StatusEnded
	out.Note = explain.DescribeTermination(e)
	out.Failed = e.Failed()
	out.Failures = e.Failures
	out.IsAgentSuspected = e.IsAgentSuspected
	out.Host = e.Host
	out.Engine = e.Engine.String()
	out.Since = e.EndedAt
	out.Tasks = e.Tasks
	return out
}

// FindInstance looks up an instance by its ID, by the ID of one of its current tasks, or by its short name if that name
// is unique.
func (r *Reader) FindInstance(ref string) (*core.Instance, bool) {
	i, ok := r.View.Instance(core.InstanceID(ref))
	if name, err := core.ParseTaskID(core.TaskID(ref)); !ok && err == nil {
		i, ok = r.View.Instance(name.Instance)
		ok = ok && slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return string(t.ID) == ref })
	}

	if !ok && ref == format.ShortID(ref) {
		for other := range r.View.Instances() {
			if format.ShortID(other.ID) == ref && r.CanView(other.Spec) {
				if ok {
					return nil, false
				}
				i, ok = other, true
			}
		}
	}
	return i, ok && r.isListed(i)
}

// Instance returns the details of a current instance, or of an earlier launch that has terminated. It accepts the same
// names as FindInstance and a types.ShortTaskID, and returns a NotFound error if nothing matches.
func (r *Reader) Instance(ref string) (*types.InstanceStatus, error) {
	if types.IsShortTaskID(ref) {
		ref = cmp.Or(string(r.FindShortTask(ref)), ref)
	}

	e, terminated := r.View.EndedTask(core.TaskID(ref))
	i, exists := r.FindInstance(ref)
	if !terminated && !exists {
		e, terminated = r.findEndedInstance(ref)
	}
	if !terminated && !exists {
		e, terminated = r.View.RolledBackLaunch(core.TaskID(ref))
	}

	var out types.InstanceStatus
	switch {
	case terminated && r.CanView(e.Spec):
		out = r.terminatedInstance(e)
		out.Timeline = []types.HistoryEvent{eventAt(e.EndedAt, out.Note), eventAt(e.StartedAt, "started"),
			eventAt(e.StagedAt, "was placed on "+e.Host)}
	case exists:
		out = r.currentInstance(i)
		out.Timeline = r.timeline(i)
		out.Volumes = volumeFacts(i)
		if i.BoundTo != "" && i.IsLaunched() && r.canViewTask(i.BoundTo) {
			out.BoundTo = i.BoundTo
		}
	default:
		return nil, notFound("Instance " + ref + " was not found, or the name is ambiguous. " +
			"Only the most recently terminated instances of each app are kept.")
	}

	out.Timeline = sortNewestFirst(slices.DeleteFunc(out.Timeline, func(e types.HistoryEvent) bool { return e.At == 0 }))
	if spec, ok := r.View.SpecAt(out.Spec, out.Stamp); ok {
		out.Env = r.environment(spec)
	}
	return &out, nil
}

// FindShortTask returns the first task of the launch that a types.ShortTaskID names, or "" if that ID is unknown or ambiguous.
func (r *Reader) FindShortTask(ref string) core.TaskID {
	short, _, _ := strings.Cut(ref, ".")
	var found core.TaskID
	instances := map[core.InstanceID]bool{}
	consider := func(id core.InstanceID, task core.TaskID) {
		// The first condition avoids parsing every task ID.
		if strings.Contains(string(task), short) && types.ShortTaskID(task) == ref && r.canViewTask(task) {
			found, instances[id] = task, true
		}
	}

	for i := range r.View.Instances() {
		if len(i.Tasks) > 0 {
			consider(i.ID, i.Tasks[0].ID)
		}
	}

	for spec := range r.View.SpecsBelow(core.Root) {
		for _, e := range r.View.EndedInstances(spec.SpecID()) {
			if len(e.Tasks) > 0 {
				consider(e.ID, e.Tasks[0])
			}
		}
	}

	// The record of a failed release outlasts the history of its instances.
	for d := range r.View.EndedDeployments() {
		if f := d.Failure; f != nil && f.Launch != nil && len(f.Launch.Tasks) > 0 {
			consider(f.Launch.ID, f.Launch.Tasks[0])
		}
	}

	if len(instances) > 1 {
		return ""
	}
	return found
}

// findEndedInstance returns the latest terminated launch of an instance, given the instance's ID or its short name. A short
// name must be unique among the current and the terminated instances.
func (r *Reader) findEndedInstance(ref string) (found *core.EndedInstance, ok bool) {
	if !format.IsShortID(ref) {
		list := r.View.EndedInstances(core.InstanceID(ref).Spec())
		if n := slices.IndexFunc(list, func(e *core.EndedInstance) bool { return string(e.ID) == ref }); n >= 0 {
			return list[n], true
		}
		return nil, false
	}

	for spec := range r.View.SpecsBelow(core.Root) {
		if !r.CanView(spec.SpecID()) {
			continue
		}
		for _, e := range r.View.EndedInstances(spec.SpecID()) {
			if format.ShortID(e.ID) != ref {
				continue
			}
			switch {
			case found == nil:
				found = e
			case found.ID != e.ID:
				return nil, false
			}
		}
	}
	if found == nil {
		return nil, false
	}

	for i := range r.View.Instances() {
		if i.ID != found.ID && format.ShortID(i.ID) == ref && r.CanView(i.Spec) {
			return nil, false
		}
	}
	return found, true
}

// canViewTask reports whether the user may view the app or pod to which a task belongs.
func (r *Reader) canViewTask(id core.TaskID) bool {
	name, err := core.ParseTaskID(id)
	return err == nil && r.CanView(name.Spec)
}

func eventAt(t core.Timestamp, text string) types.HistoryEvent {
	return types.HistoryEvent{ChangeInfo: types.ChangeInfo{At: t}, Text: text}
}

// timeline returns the events in an instance's lifetime, unsorted.
func (r *Reader) timeline(i *core.Instance) (events []types.HistoryEvent) {
	if health := r.View.Health(i.ID); health != nil {
		for _, result := range health.Results {
			events = append(events, eventAt(result.FirstSuccess, "passed its health check"),
				eventAt(result.LastFailure, strings.TrimSuffix("failed its health check: "+result.LastFailureCause, ": ")))
		}
	}
	if i.IsLaunched() && len(i.Tasks) > 0 && i.Agent != nil {
		events = append(events, eventAt(i.ActiveSince, "started"),
			eventAt(i.Tasks[0].StagedAt, "was placed on "+i.Agent.Host))
	}

	events = append(events, eventAt(i.QueuedAt, "was queued for launch"))
	for _, e := range r.View.EndedInstances(i.Spec) {
		if e.ID == i.ID {
			events = append(events, terminationEvent(e))
		}
	}
	return events
}

func volumeFacts(i *core.Instance) (all []types.Fact) {
	if i.Reservation != nil {
		for _, v := range i.Reservation.Volumes {
			all = append(all, types.Fact{Name: v.ContainerPath, Text: v.ID})
		}
	}
	return all
}

// environment returns the environment variables that a definition sets, with secrets masked.
func (r *Reader) environment(spec core.RunSpec) (vars []types.Fact) {
	add := func(prefix string, env map[string]core.EnvValue) {
		for _, name := range slices.Sorted(maps.Keys(env)) {
			value := specdiff.DisplayValue(r.SecretPattern, name, env[name].Value)
			if env[name].Secret != "" {
				value = "the secret " + env[name].Secret
			}
			vars = append(vars, types.Fact{Name: prefix + name, Text: value})
		}
	}

	switch s := spec.(type) {
	case *core.App:
		add("", s.Env)
	case *core.Pod:
		add("", s.Environment)
		for _, c := range s.Containers {
			add(c.Name+": ", c.Environment)
		}
	}
	return vars[:min(len(vars), maxVariables)]
}
