package status

// This file decides which problems an app or pod has. Its status, its diagnosis and its place in a list all derive from them.

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// problems returns the sorted problems of an app or pod, given a row with the status of its instances. It runs for all apps of a
// list, so it leaves the expensive messages to describeProblems.
func (r *Reader) problems(spec core.RunSpec, row *types.Row) (problems []types.Problem) {
	id := row.ID
	add := func(p types.Problem) {
		p.Subject = id
		problems = append(problems, p)
	}

	if row.Status.NeedsAttention() || (row.Status == core.StatusDeploying && explain.KeepsFailingCheck(r.View, id, r.Now)) {
		add(types.Problem{Kind: types.ProblemInstances, Status: row.Status, HarmsUsers: r.lacksInstances(row)})
	}

	// A suspended app is not meant to serve anybody.
	if row.Desired > 0 {
		for _, p := range r.servingProblems(spec, row.Status) {
			add(p)
		}
	}

	if r.hasFailedSecret() {
		for _, message := range explain.DescribeMissingSecrets(r.View, observed.SecretUsesOf(spec, r.Offers.Secrets)) {
			add(types.Problem{Kind: types.ProblemSecret, Message: message})
		}
	}
	if volumes := r.View.OrphanedVolumes(id); len(volumes) > 0 {
		add(types.Problem{Kind: types.ProblemVolume, Message: explain.DescribeOrphanedVolumes(len(volumes))})
	}

	// The app is usually healthy again, so nothing else reveals that its release has failed.
	if _, wasRolledBack := explain.RecentRollback(r.View, spec, r.Now); wasRolledBack {
		add(types.Problem{Kind: types.ProblemRolledBack})
	}

	slices.SortStableFunc(problems, types.CompareProblems)
	return problems
}

// servingProblems returns the problems that the clients of an app or pod can have even if its instances run.
func (r *Reader) servingProblems(spec core.RunSpec, status core.Status) (problems []types.Problem) {
	if outage := r.GatewayOutages[spec.SpecID()].Sentences; outage != "" {
		problems = append(problems,
			types.Problem{Kind: types.ProblemGatewayOutage, Status: core.StatusUnhealthy, HarmsUsers: true, Message: outage})
	}
	if verdict := r.verdict(spec); verdict.Degradation != nil {
		problems = append(problems, types.Problem{Kind: types.ProblemRequests, Status: core.StatusUnhealthy, HarmsUsers: true})
	} else if verdict.HasUsualErrors {
		problems = append(problems, types.Problem{Kind: types.ProblemRequests})
	}

	if r.isUnobserved(spec) {
		p := types.Problem{Kind: types.ProblemUnobserved, Message: explain.SilentGateways}
		if status == core.StatusRunning { // Only this status claims that the clients are served.
			p.Status = core.StatusUnknown
		}
		return append(problems, p)
	}

	if r.Reach != nil && r.Reach.IsUnserved(spec) {
		problems = append(problems, types.Problem{Kind: types.ProblemUnserved})
	}
	return problems
}

func (r *Reader) isUnobserved(spec core.RunSpec) bool {
	return r.AreGatewaysSilent && observed.MayGetRequests(r.View, spec)
}

// hasFailedSecret keeps the result of View.HasFailedSecret, which reads the status of every secret.
func (r *Reader) hasFailedSecret() bool {
	if r.isAnySecretFailing == nil {
		r.isAnySecretFailing = new(r.View.HasFailedSecret())
	}
	return *r.isAnySecretFailing
}

// lacksInstances reports whether a problem leaves the users of an app or pod without the instances that they need.
func (r *Reader) lacksInstances(row *types.Row) bool {
	// The instances of an app whose status is unknown may still be serving.
	if row.Serving >= row.Desired || !row.Status.NeedsAttention() || row.Status == core.StatusUnknown {
		return false
	}
	if row.Status.Tone() == core.ToneBroken {
		return true
	}

	// An app that waits for its first start has no users yet.
	_, hasWorked := r.View.StableSpec(row.ID)
	return row.Serving == 0 && hasWorked
}

// decidingProblem returns the problem that sets the status and the diagnosis, or the zero value if there is none.
func decidingProblem(problems []types.Problem) types.Problem {
	for _, p := range problems {
		if p.Status != "" {
			return p
		}
	}
	return types.Problem{}
}

// describeProblems completes the problems of a row with their messages. The diagnosis is that of the instances, and may be nil.
func (r *Reader) describeProblems(spec core.RunSpec, row *types.Row, instances *core.Diagnosis) {
	var described []types.Problem
	for _, p := range row.Problems {
		switch p.Kind {
		case types.ProblemUnserved:
			continue
		case types.ProblemInstances:
			p.Message = cmp.Or(instances, &core.Diagnosis{Sentence: "Its status is " + string(p.Status) + "."}).Sentence
		case types.ProblemRequests:
			p.Message = explain.DescribeRequests(spec, r.verdict(spec))
		case types.ProblemRolledBack:
			d, _ := explain.RecentRollback(r.View, spec, r.Now)
			p.Message = format.Sentence(explain.DescribeRecentRollback(d, row.ID, r.Now, r.CanView))
		}
		described = append(described, p)
	}

	// IsUnserved may be late, but a row that is shown must be current.
	if r.Reach != nil && row.Desired > 0 && !r.isUnobserved(spec) {
		for _, message := range r.Reach.Describe(spec) {
			described = append(described, types.Problem{Kind: types.ProblemUnserved, Subject: row.ID, Message: message})
		}
	}

	slices.SortStableFunc(described, types.CompareProblems)
	row.Problems = described
}

// explainRow returns the explanation of a spec with all of its problems, and describes the problems in its row. If a more urgent
// problem has displaced the diagnosis of the instances, explainRow also returns that diagnosis.
func (r *Reader) explainRow(spec core.RunSpec, row *types.Row, canView func(core.PathID) bool) (*explain.Explanation, *core.Diagnosis) {
	e := r.explain(spec, canView)
	e.Diagnosis = r.diagnosisOf(e)
	e.AddRequestNotes(r.verdict(spec))
	r.describeProblems(spec, row, e.Diagnosis)

	var displaced *core.Diagnosis
	deciding := decidingProblem(row.Problems)
	for _, p := range row.Problems {
		switch {
		case hasOwnNote(p.Kind, e):
		case p != deciding:
			e.Notes = append(e.Notes, p.Message)
		case p.Kind == types.ProblemRequests:
			displaced = e.Diagnosis
			e.Displace(e.DiagnoseDegradation(r.verdict(spec).Degradation))
		default:
			displaced = e.Diagnosis
			e.Displace(explain.DiagnoseGateways(p.Message, p.HarmsUsers))
		}
	}

	// The advice above depends on the status of the instances, so this step must come last.
	e.Status = row.Status
	return e, displaced
}

// hasOwnNote reports whether an explanation or the findings about the definition already describe a problem of the given kind.
func hasOwnNote(kind types.ProblemKind, e *explain.Explanation) bool {
	switch kind {
	case types.ProblemInstances, types.ProblemUnserved, types.ProblemVolume, types.ProblemRolledBack:
		return true
	case types.ProblemSecret:
		return e.WaitingFor == "secret"
	}
	return false
}

// compareUrgency orders entries by their first problem. Those without a problem follow, by their status.
func compareUrgency(a, b *listEntry) int {
	switch {
	case a.firstProblem != nil && b.firstProblem != nil:
		return types.CompareProblems(*a.firstProblem, *b.firstProblem)
	case a.firstProblem != nil:
		return -1
	case b.firstProblem != nil:
		return 1
	}
	return severity(a.Status) - severity(b.Status)
}

// addChangeAndRemedy completes the summary of an alert about an incident with the latest change before it, and with the command that
// the diagnosis advises. The additions do not change with time, because each new summary is stored.
func (r *Reader) addChangeAndRemedy(c *types.AlertCondition, spec core.RunSpec) {
	isIncident := c.Name == core.AlertAppDegraded || c.Name == core.AlertAppRestarting
	if !isIncident || r.describedIncidents >= maxDescribedIncidents {
		return
	}
	r.describedIncidents++

	// The receivers may not be allowed to view another app.
	e, _ := r.explainRow(spec, new(r.specRow(spec)), func(other core.PathID) bool { return other == spec.SpecID() })
	e.AddPrecedingChanges()
	if e.Diagnosis == nil {
		return
	}

	var addition string
	if o := e.Diagnosis.Onset; o != nil && len(o.Changes) > 0 {
		addition = " Just before: " + o.Changes[len(o.Changes)-1]
	}

	// A change of another app can be the reason not to roll back, so the remedy needs the whole view.
	e, _ = r.explainRow(spec, new(r.specRow(spec)), r.CanView)
	if remedy := describeRemedy(e.Diagnosis, spec.SpecID()); remedy != "" {
		addition += " " + remedy
	}
	c.Summary += addition
}

// maxDescribedIncidents limits the conditions in one response that get a change and a remedy, because each reads all definitions.
const maxDescribedIncidents = 50

// describeRemedy returns the first advice of a diagnosis that changes the given app or pod, as a sentence with its command. It returns
// "" if there is none.
func describeRemedy(d *core.Diagnosis, id core.PathID) string {
	for _, a := range cmp.Or(d, &core.Diagnosis{}).Advice {
		isChange := a.Verb == core.AdviceRollback || a.Verb == core.AdviceSet
		if isChange && a.Target == string(id) {
			return a.Label + ": stadion " + format.AdviceArguments(a)
		}
	}
	return ""
}
