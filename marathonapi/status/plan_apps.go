package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// This file has the parts of a plan that concern each app separately. A sum of minimums would hide the outage of one app.

// plannedApp returns the entry of an app or pod in a plan. The definition from is nil for a creation.
func (r *Reader) plannedApp(e Effect, from core.RunSpec, available, step int) types.PlannedApp {
	// An instance in a crash loop is available at times, but a plan does not rely on it.
	app := types.PlannedApp{ID: e.ID, Available: available, Minimum: min(e.Minimum, available), Step: step}
	if from != nil {
		app.InstancesBefore, app.From = from.InstanceCount(), format.Version(from)
	}
	if e.To != nil {
		app.Instances, app.To = e.To.InstanceCount(), format.Version(e.To)
	}
	app.IsDown = app.Available > 0 && app.Minimum == 0 && app.Instances > 0

	// Scaling does not update a program's list of peers, so the remaining members still need a majority of the earlier count.
	app.StaysDown = app.IsDown && core.HasMembers(e.To) && e.To.HasHealthChecks() && 2*app.Instances <= app.InstancesBefore

	if !r.CanView(e.ID) {
		app.From, app.To = "", ""
		return app
	}

	if e.To != nil {
		app.Workload = r.workloadOf(e.To)
	}

	// A kill has the current definition as its target, which an earlier rollback may have created.
	isNewVersion := e.To != nil && (from == nil || from.SpecVersion() != e.To.SpecVersion())
	isRollback := isNewVersion && e.To.SpecVersionInfo().RestoredFrom != 0
	if isRollback && app.From != app.To {
		app.Restores = format.VersionNumber(e.To.SpecVersionInfo().RestoredFrom)
	}
	if isRollback && from != nil {
		app.Undoes = findUndoneChanges(r.View.SpecVersions(e.ID), e.To)
	}

	switch {
	case e.Release == nil || from == nil || e.HasNoWayBack:
	case e.Release.HaltPolicy.IsEnabled():
		app.OnFailure = types.Halts
	case e.Release.Policy.IsEnabled():
		app.OnFailure = types.RollsBack
	}
	return app
}

// sortPlannedApps returns the values of the fields Apps and Steps of a plan.
func sortPlannedApps(apps []types.PlannedApp) (sorted []types.PlannedApp, steps int) {
	for _, app := range apps {
		steps = max(steps, app.Step)
	}

	return slices.SortedFunc(slices.Values(apps), func(a, b types.PlannedApp) int {
		switch {
		case a.IsDown == b.IsDown:
			return cmp.Or(cmp.Compare(a.Step, b.Step), cmp.Compare(a.ID, b.ID))
		case a.IsDown:
			return -1
		}
		return 1
	}), steps
}

// describeReplacement returns the end of the sentence about the replaced instances. It has the minimum only in a plan for one app.
func (t *planTotals) describeReplacement() (clause string) {
	state := "available"
	switch {
	case t.unchecked == t.replaced:
		clause, state = ", without a health check", "running"
	case t.unchecked > 0:
		clause = fmt.Sprintf(", %d of them without a health check", t.unchecked)
	}

	if len(t.apps) == 1 && t.apps[0].Minimum > 0 {
		clause += fmt.Sprintf(", keeping at least %s %s", format.Number(float64(t.apps[0].Minimum)), state)
	}
	return clause
}

// describeAvailability returns sentences about the outages, the minimums and the order of the apps.
func (t *planTotals) describeAvailability() (sentences []string) {
	var down, stayingDown, stillDown []string
	for _, app := range t.apps {
		if app.StaysDown {
			stayingDown = append(stayingDown, string(app.ID))
		} else if app.IsDown {
			down = append(down, string(app.ID))
		}
	}

	var serving []types.PlannedApp
	for _, app := range t.replacing {
		if app.Available == 0 {
			stillDown = append(stillDown, string(app.ID))
		} else if app.Minimum > 0 {
			serving = append(serving, app)
		}
	}

	if len(stayingDown) > 0 {
		sentences = append(sentences, format.List(stayingDown, maxOthersListed)+
			" will be down during and after the change, because the remaining members are not a majority.")
	}
	if len(down) > 0 {
		sentences = append(sentences, format.List(down, maxOthersListed)+" will be down during the change.")
	}
	if n := len(stillDown); n > 0 {
		sentences = append(sentences, format.List(stillDown, maxListed)+" "+format.IsAre(n)+" down already.")
	}
	if len(serving) > 0 && len(t.apps) > 1 {
		sentences = append(sentences, describeMinimums(serving))
	}

	// The plan does not know when the deployment that is already running will reach an app.
	hasUnknownStep := slices.ContainsFunc(t.replacing, func(app types.PlannedApp) bool { return app.Step == 0 })
	if len(t.replacing) > 1 && !hasUnknownStep {
		sentences = append(sentences, describeOrder(t.replacing, len(t.apps)))
	}
	return sentences
}

// describeMinimums returns a sentence that names the apps with the lowest minimums, and gives a limit for each of the others.
func describeMinimums(apps []types.PlannedApp) string {
	slices.SortStableFunc(apps, func(a, b types.PlannedApp) int { return cmp.Compare(a.Minimum, b.Minimum) })

	named := len(apps)
	if named > maxListed {
		named = maxListed - 1
	}

	phrases := []string{fmt.Sprintf("%d available in %s", apps[0].Minimum, apps[0].ID)}
	for _, app := range apps[1:named] {
		phrases = append(phrases, fmt.Sprintf("%d in %s", app.Minimum, app.ID))
	}
	if others := apps[named:]; len(others) > 0 {
		phrases = append(phrases, fmt.Sprintf("%d in each of %s", others[0].Minimum, format.Count(len(others), "other app")))
	}
	return "Keeps at least " + strings.Join(phrases, ", ") + "."
}

// describeOrder returns a sentence that says whether several apps change together or one step after another. The plan has
// total apps, including those that it only creates, scales or deletes.
func describeOrder(apps []types.PlannedApp, total int) string {
	byStep := map[int][]string{}
	for _, app := range apps {
		byStep[app.Step] = append(byStep[app.Step], string(app.ID))
	}
	if len(byStep) == 1 && len(apps) < total {
		return format.List(byStep[apps[0].Step], maxListed) + " change at the same time."
	}
	if len(byStep) == 1 {
		return "The " + format.Count(len(apps), "app") + " change at the same time."
	}

	var steps []string
	for _, step := range slices.Sorted(maps.Keys(byStep)) {
		ids := byStep[step]
		switch {
		case len(ids) == 1:
			steps = append(steps, ids[0])
		case len(ids) <= maxListed:
			steps = append(steps, strings.Join(ids, " and ")+" together")
		default:
			steps = append(steps, format.Count(len(ids), "app")+" together")
		}
	}

	if len(steps) > maxListed+1 {
		steps = append(steps[:maxListed], format.Count(len(steps)-maxListed, "more step"))
	}
	return "The apps change in order: " + strings.Join(steps, ", then ") + "."
}

// describeUndone returns a sentence that names the changes that a rollback undoes, with their authors. It returns nil if there are none.
func describeUndone(apps []types.PlannedApp) []string {
	if len(apps) == 1 {
		if undone := apps[0].Undoes.String(); undone != "" {
			return []string{"Undoes " + undone + "."}
		}
		return nil
	}

	// One request can change a thousand apps, and is named once. All of its versions have the same timestamp.
	type request struct {
		types.UndoneChange
		ids []core.PathID
	}
	requests := map[core.Timestamp]*request{}
	var phrases []string
	for _, app := range apps {
		if app.Undoes.IsPartial {
			phrases = []string{"changes that are no longer stored"}
		}
		for _, c := range app.Undoes.Changes {
			if requests[c.At] == nil {
				requests[c.At] = &request{UndoneChange: c}
			}
			requests[c.At].ids = append(requests[c.At].ids, app.ID)
		}
	}

	for _, at := range slices.Sorted(maps.Keys(requests)) {
		switch q := requests[at]; {
		case len(q.ids) == 1:
			phrases = append(phrases, string(q.ids[0])+" "+q.String())
		case len(q.ids) == len(apps) && q.By != "":
			phrases = append(phrases, q.By+"'s change")
		default:
			phrases = append(phrases, "a change of "+format.Count(len(q.ids), "app")+q.ByAuthor())
		}
	}
	if len(phrases) == 0 {
		return nil
	}
	return []string{"Undoes " + format.List(phrases, maxOthersListed) + "."}
}
