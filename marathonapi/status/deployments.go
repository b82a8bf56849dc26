package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// MaxSteps is the maximum number of apps and pods for which a deployment or a plan lists details.
const MaxSteps = 30

// deployment is a running or finished deployment, restricted to the changes that the client may view.
type deployment struct {
	types.DeploymentStatus
	changes []core.SpecChange
	running *core.Deployment
	ended   *core.EndedDeployment
}

// setVisibleChanges stores in d the changes that are within the group and visible to the client. It reports whether
// there are any such changes.
func (r *Reader) setVisibleChanges(d *deployment, changes []core.SpecChange, group core.PathID) bool {
	hidden := func(c core.SpecChange) bool { return !c.ID.IsWithin(group) || !r.CanView(c.ID) }
	d.changes = changes
	if slices.ContainsFunc(changes, hidden) {
		d.changes = slices.DeleteFunc(slices.Clone(changes), hidden)
	}

	for _, c := range d.changes {
		d.Title = commonAncestor(d.Title, c.ID)
	}
	d.Apps = len(d.changes)
	return d.Apps > 0
}

// commonAncestor returns the deepest path that contains both a and b. If a is empty, it returns b.
func commonAncestor(a, b core.PathID) core.PathID {
	a = cmp.Or(a, b)
	for !b.IsWithin(a) {
		a = a.Parent()
	}
	return a
}

func (r *Reader) runningDeployment(d *core.Deployment, group core.PathID) (*deployment, bool) {
	out := &deployment{
		running: d,
		DeploymentStatus: types.DeploymentStatus{
			ID:      d.ID,
			Started: types.NewChangeInfo(d.StartedAt, d.By),
		},
	}
	return out, r.setVisibleChanges(out, d.Specs, group)
}

func (r *Reader) finishedDeployment(d *core.EndedDeployment, group core.PathID) (*deployment, bool) {
	out := &deployment{
		ended: d,
		DeploymentStatus: types.DeploymentStatus{
			ID:        d.ID,
			Started:   types.NewChangeInfo(d.StartedAt, d.By),
			Status:    core.Status(d.Result),
			Ended:     d.EndedAt,
			Reason:    d.Reason,
			Successor: d.Successor,
		},
	}

	// The reason for a rollback describes the app that has failed, and may name it.
	if d.Failure != nil && !r.CanView(d.Failure.Spec) {
		out.Reason = ""
	}
	return out, r.setVisibleChanges(out, d.Specs, group)
}

// deploymentsIn returns the running and finished deployments that affect a group, newest first.
func (r *Reader) deploymentsIn(group core.PathID) (all []*deployment) {
	for d := range r.View.Deployments() {
		if out, ok := r.runningDeployment(d, group); ok {
			all = append(all, out)
		}
	}
	for d := range r.View.EndedDeployments() {
		if out, ok := r.finishedDeployment(d, group); ok {
			all = append(all, out)
		}
	}

	slices.SortFunc(all, func(a, b *deployment) int {
		return cmp.Or(cmp.Compare(b.Started.At, a.Started.At), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// Deployments returns a page of all deployments, with the stuck ones first and the finished ones last.
func (r *Reader) Deployments() *types.DeploymentList {
	var stuck, progressing, ended []*deployment
	for _, d := range r.deploymentsIn(core.Root) {
		r.setStatus(d)
		switch {
		case d.ended != nil:
			ended = append(ended, d)
		case d.Status.NeedsAttention():
			stuck = append(stuck, d)
		default:
			progressing = append(progressing, d)
		}
	}

	found, p := paginate(r, slices.Concat(stuck, progressing, ended))
	list := &types.DeploymentList{Page: p, Rows: []types.DeploymentStatus{}, Running: len(stuck) + len(progressing)}
	for _, d := range found {
		r.setProgress(d)
		list.Rows = append(list.Rows, d.DeploymentStatus)
	}
	return list
}

// Deployment returns the details of the deployment with the given ID or unique ID prefix. It returns a NotFound error
// unless exactly one deployment matches. If app is one of the deployment's specs, the diagnosis describes that spec, and
// the steps include it.
func (r *Reader) Deployment(id string, app core.PathID) (*types.DeploymentStatus, error) {
	found := slices.DeleteFunc(r.deploymentsIn(core.Root), func(d *deployment) bool {
		return !strings.HasPrefix(d.ID, id)
	})
	if len(found) != 1 {
		return nil, notFound("Deployment " + id + " was not found, or the ID prefix is ambiguous. " +
			"Only the most recently finished deployments are kept.")
	}

	d := found[0]
	r.addStepsWithDifferences(d, app)
	d.Events = r.deploymentEvents(d)
	return &d.DeploymentStatus, nil
}

// addStepsWithDifferences is like addSteps, and also adds the changed fields of each step.
func (r *Reader) addStepsWithDifferences(d *deployment, app core.PathID) {
	r.addSteps(d, app)
	for n := range d.Steps {
		r.addDifferences(d, &d.Steps[n])
	}
}

// addSteps sets the status, the progress and the steps of a deployment. See Deployment for app.
func (r *Reader) addSteps(d *deployment, app core.PathID) {
	r.setStatus(d)
	if d.running != nil && slices.ContainsFunc(d.changes, func(c core.SpecChange) bool { return c.ID == app }) {
		d.WaitsOn = app
	}
	r.setProgress(d)
	d.Steps = r.deploymentSteps(d)
	d.UnconfirmedStops = r.unconfirmedStops(d)
}

// unconfirmedStops returns the value of types.DeploymentStatus.UnconfirmedStops.
func (r *Reader) unconfirmedStops(d *deployment) map[core.PathID]string {
	stops := map[core.PathID]string{}
	for _, c := range d.changes {
		if len(stops) == MaxSteps {
			break
		}
		if r.latestDeploymentOf(c.ID) != d.ID {
			continue
		}

		if text := explain.DescribeUnconfirmedStops(r.View, c.ID, r.Now); text != "" {
			stops[c.ID] = text
		}
	}
	return stops
}

// latestDeploymentOf returns the ID of the running or last finished deployment of a spec, or "" if there is none.
func (r *Reader) latestDeploymentOf(id core.PathID) string {
	if d, isRunning := r.View.DeploymentOf(id); isRunning {
		return d.ID
	}
	for d := range r.View.EndedDeploymentsOf(id) {
		return d.ID
	}
	return ""
}

// lastKnownSpec returns the current definition of an app or pod, or its last definition if it is being deleted.
func (r *Reader) lastKnownSpec(id core.PathID) (core.RunSpec, bool) {
	if spec, ok := r.View.Spec(id); ok {
		return spec, true
	}
	if versions := r.View.SpecVersions(id); len(versions) > 0 {
		return versions[len(versions)-1], true
	}
	return nil, false
}

// setStatus sets the status of a running deployment from the worst status among the specs in its current step.
func (r *Reader) setStatus(d *deployment) {
	if d.running == nil {
		return
	}

	var worst core.Status
	unavailable := 0
	for _, a := range d.running.CurrentActions() {
		spec, ok := r.lastKnownSpec(a.Spec)
		if !ok || !r.CanView(a.Spec) || r.View.HasFinished(d.running, a.Spec) {
			continue
		}

		status, tally := explain.StatusOf(r.View, &r.Offers, spec, r.Now)
		n := tally.Total() - tally.Serving
		isWorse := cmp.Or(severity(status)-severity(worst), unavailable-n) < 0
		if isWorse {
			worst = status
			unavailable = n
			d.WaitsOn = a.Spec
		}
	}

	if _, isStalled := r.View.Stall(d.ID); isStalled && worst == "" {
		worst = core.StatusBlocked // by an app that the client may not view
	}
	if stall, ok := r.View.Stall(d.ID); ok && unavailable == 0 && r.CanView(stall.Spec) {
		d.WaitsOn = stall.Spec
	}
	d.Status = explain.DeploymentStatusOf(worst)
}

// setProgress fills in a deployment's description and, if it is running, its instance counts and diagnosis.
func (r *Reader) setProgress(d *deployment) {
	d.Text = format.Count(d.Apps, "app")
	if d.Apps == 1 {
		d.Text = r.describeChange(r.releasedChange(d, d.changes[0]))
	} else if !slices.ContainsFunc(d.changes, func(c core.SpecChange) bool { return c.To != 0 }) {
		d.Text = "delete " + d.Text
	}
	if d.running == nil {
		d.Failure = r.failureOf(d.ended)
		return
	}

	for _, c := range d.changes {
		s := r.countStep(d, c)
		d.Ready += min(s.New.Serving, s.Desired)
		d.Desired += s.Desired

		deadline := r.View.ReleaseDeadline(c.ID)
		if deadline.At != 0 && (d.Deadline.At == 0 || deadline.At < d.Deadline.At) {
			d.Deadline = deadline
		}
	}

	var names []string
	for _, spec := range observed.Candidates(r.View, d.running, "") {
		if r.CanView(spec.SpecID()) {
			d.Candidates = append(d.Candidates, spec.SpecID())
			names = append(names, string(spec.SpecID()))
		}
	}
	d.Held = slices.DeleteFunc(observed.HeldByCanaries(r.View, d.running), func(id core.PathID) bool { return !r.CanView(id) })
	if d.Apps > 1 && len(names) > 0 {
		d.Text += ", with canaries of " + format.List(names, MaxSteps)
	}

	if spec, ok := r.lastKnownSpec(d.WaitsOn); ok {
		d.Diagnosis = r.diagnose(spec)
	}
}

// releasedChange returns the change to display for a spec. During a release, it leads from the stable version to the
// current one, because the release includes the changes of the candidates in between.
func (r *Reader) releasedChange(d *deployment, c core.SpecChange) core.SpecChange {
	spec, _ := r.View.Spec(c.ID)
	if release := r.View.Release(c.ID); release != nil && d.running != nil {
		c.From = release.Fallback
		c.To = spec.SpecVersion()
	}
	return c
}

// countStep returns the DeploymentStep for a change, with the counts of its new and old instances.
func (r *Reader) countStep(d *deployment, c core.SpecChange) types.DeploymentStep {
	s := types.DeploymentStep{Spec: c.ID}
	to, exists := r.View.SpecAt(c.ID, c.To)
	if current, isDefined := r.View.Spec(c.ID); exists && isDefined && d.running != nil {
		to = current
		s.Responses = r.releaseResponses(current)
		if release := r.View.Release(c.ID); release.NeedsPromotion() {
			s.Canary = &types.CanaryStatus{Desired: deployments.PlannedCanaries(to, release), Weight: release.Canary.Weight}
		}
	}

	if exists {
		s.Desired = to.InstanceCount()
	}

	// A deployment of a halted app only scales it, and replaces no instance.
	keepsAll := d.running != nil && r.View.HaltOf(c.ID) != nil

	classifier := explain.NewClassifier(r.View, &r.Offers, c.ID, r.Now)
	for i := range r.View.InstancesOf(c.ID) {
		if exists && (keepsAll || to.SpecVersionInfo().IsUpToDate(i.Version)) {
			s.New.Count(classifier.Status(i))
		} else {
			s.Old.Count(classifier.Status(i))
		}
	}
	return s
}

// describeChange describes a change in a few words.
func (r *Reader) describeChange(c core.SpecChange) string {
	from, hasFrom := r.View.SpecAt(c.ID, c.From)
	to, hasTo := r.View.SpecAt(c.ID, c.To)

	isMissingFrom := c.From != 0 && !hasFrom
	if c.To != 0 && (!hasTo || isMissingFrom) {
		return "changed" // The versions are no longer stored.
	}
	return describeTransition(from, to)
}

// describeTransition describes the change from one definition to another. If from is nil, the spec is created. If to is
// nil, the spec is deleted.
func describeTransition(from, to core.RunSpec) string {
	switch {
	case to == nil:
		return "delete"
	case from == nil:
		return "create"
	case !from.SameConfig(to) && to.SpecVersionInfo().RestoredFrom != 0:
		return fmt.Sprintf("%s → %s, a copy of %s", format.Version(from), format.Version(to),
			format.VersionNumber(to.SpecVersionInfo().RestoredFrom))
	case from.SameConfig(to) && from.SpecVersionInfo().Engine != to.SpecVersionInfo().Engine:
		return "move to " + explain.DescribeStoredEngine(to)
	case !from.SameConfig(to):
		return format.Version(from) + " → " + format.Version(to)
	case from.InstanceCount() != to.InstanceCount():
		return fmt.Sprintf("%d → %s", from.InstanceCount(), format.Count(to.InstanceCount(), "instance"))
	case from.SpecVersionInfo().RestartedAt != to.SpecVersionInfo().RestartedAt:
		return "restart"
	}
	return format.Version(to)
}

// describeDeployment returns the text of a deployment's history entry.
func (r *Reader) describeDeployment(d *deployment) string {
	isRollback := d.ended != nil && d.ended.IsRollback
	if d.running != nil {
		isRollback = d.running.Kind.RejectsCurrent()
	}

	allAre := func(is func(core.SpecChange) bool) bool {
		return !slices.ContainsFunc(d.changes, func(c core.SpecChange) bool { return !is(c) })
	}
	apps := fmt.Sprintf("%s in %s", format.Count(d.Apps, "app"), d.Title)

	var text string
	switch {
	case d.Apps == 1:
		text = r.describeSpecChange(d.changes[0])
	case isRollback && allAre(func(c core.SpecChange) bool { return c.From == 0 }):
		text = "restored " + apps
	case isRollback:
		text = "rolled back " + apps
	case allAre(core.SpecChange.HasRemoved):
		text = "deleted " + apps
	default:
		text = r.findCommonVerb(d.changes) + " " + apps
	}

	if d.ended != nil && d.ended.Result != core.ResultDone {
		text += " (" + describeResult(d.ended) + ")"
	}
	return text
}

// describeResult returns the result of a deployment as a verb, such as "rolled back". A failed restart has restored nothing.
func describeResult(d *core.EndedDeployment) string {
	if d.Result == core.ResultRolledBack && len(d.Specs) == 1 && explain.IsFailedRestart(d, d.Specs[0].ID) {
		return "stopped"
	}
	return strings.ToLower(string(d.Result))
}

// findCommonVerb returns a verb such as "scaled" if it describes all changes, and otherwise "deployed".
func (r *Reader) findCommonVerb(changes []core.SpecChange) (verb string) {
	for _, c := range changes {
		from, hasFrom := r.View.SpecAt(c.ID, c.From)
		to, hasTo := r.View.SpecAt(c.ID, c.To)
		if !hasFrom || !hasTo {
			return "deployed"
		}

		own := explain.DescribeVersion(from, to).Verb
		if own == "updated" || own != cmp.Or(verb, own) {
			return "deployed"
		}
		verb = own
	}
	return verb
}

// deploymentSteps returns one DeploymentStep per spec. The specs are ordered by the last step of the deployment that
// acts on them. The result has at most MaxSteps entries, centered on the spec that the deployment is waiting for.
func (r *Reader) deploymentSteps(d *deployment) (steps []types.DeploymentStep) {
	stepOf := map[core.PathID]int{}
	current := 0
	if d.running != nil {
		current = d.running.CurrentStep
		for n, step := range d.running.Steps {
			for _, a := range step.Actions {
				stepOf[a.Spec] = n + 1
			}
		}
	}

	changes := slices.SortedStableFunc(slices.Values(d.changes), func(a, b core.SpecChange) int {
		return stepOf[a.ID] - stepOf[b.ID]
	})
	middle := slices.IndexFunc(changes, func(c core.SpecChange) bool { return c.ID == d.WaitsOn })
	first := max(0, min(middle-MaxSteps/2, len(changes)-MaxSteps))

	for _, c := range changes[first:min(len(changes), first+MaxSteps)] {
		state := string(d.Status)
		if d.running != nil {
			state = []string{"Done", "Now", "Next"}[cmp.Compare(stepOf[c.ID], current)+1]
		}
		steps = append(steps, r.describeStep(d, c, state))
	}
	return steps
}

// describeStep returns the step for a change. It has the given state, unless a running deployment has finished the change.
func (r *Reader) describeStep(d *deployment, c core.SpecChange, state string) types.DeploymentStep {
	s := r.countStep(d, c)
	s.Text = r.describeChange(r.releasedChange(d, c))
	s.State = state
	if d.running != nil && r.View.HasFinished(d.running, c.ID) {
		s.State = "Done"
	}
	return s
}

// addDifferences adds the changed fields and the limits of an upgrade to a step.
func (r *Reader) addDifferences(d *deployment, s *types.DeploymentStep) {
	n := slices.IndexFunc(d.changes, func(c core.SpecChange) bool { return c.ID == s.Spec })
	c := r.releasedChange(d, d.changes[n])
	from, hasFrom := r.View.SpecAt(c.ID, c.From)
	to, hasTo := r.View.SpecAt(c.ID, c.To)
	if !hasFrom || !hasTo {
		return
	}

	s.Fields = r.changedFields(from, to, summaryLines)
	minimum, maximum := deployments.UpgradeLimits(to)
	if d.running != nil && d.running.Move != nil {
		minimum, maximum = deployments.MoveLimits(to)
	}
	if s.Old.Total() > 0 && s.Canary == nil {
		s.Bounds = fmt.Sprintf("Keeps at least %d available and at most %d running.", minimum, maximum)
	}
}

// deploymentEvents returns the stored events that occurred during a deployment, newest first.
func (r *Reader) deploymentEvents(d *deployment) (events []types.HistoryEvent) {
	during := func(t core.Timestamp) bool { return d.Started.At <= t && (d.Ended == 0 || t <= d.Ended) }
	if d.ended != nil {
		events = append(events, r.deploymentEndEvent(d.ended, "the deployment"))
	}

	for _, s := range d.Steps {
		for _, e := range r.canaryEvents(s.Spec) {
			if during(e.At) {
				events = append(events, e)
			}
		}
		for _, e := range r.View.EndedInstances(s.Spec) {
			if during(e.EndedAt) {
				events = append(events, terminationEvent(e))
			}
		}
		for i := range r.View.InstancesOf(s.Spec) {
			if i.Condition == core.Running && during(i.ActiveSince) {
				events = append(events, eventAt(i.ActiveSince, format.ShortID(i.ID)+" started on "+i.Agent.Host))
			}
		}
	}

	latest := sortNewestFirst(events)[:min(len(events), types.DefaultLimit)]
	return append(latest, types.HistoryEvent{ChangeInfo: d.Started, Text: r.describeDeployment(d)})
}

// deploymentEndEvent describes the result of a deployment. The noun refers to it in a phrase such as "stopped the deployment".
func (r *Reader) deploymentEndEvent(d *core.EndedDeployment, noun string) types.HistoryEvent {
	if d.Result == core.ResultDone {
		return eventAt(d.EndedAt, "finished after "+format.Duration(d.EndedAt.Sub(d.StartedAt)))
	}

	event := types.HistoryEvent{ChangeInfo: types.NewChangeInfo(d.EndedAt, d.EndedBy)}
	reason := d.Reason
	if f := r.failureOf(d); f != nil {
		reason, event.Task = f.Cause, f.Task
	}
	event.Text = strings.TrimSuffix(describeResult(d)+" "+noun+": "+reason, ": ")
	if d.Result == core.ResultRolledBack && d.By.User == core.SecretsUser {
		event.Text += "; the next task still gets the new value of the secret"
	}
	return event
}
