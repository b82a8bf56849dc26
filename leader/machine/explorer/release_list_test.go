package explorer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// TestReleaseListMatchesTasks compares the list of releases, the history and the explanation of each app with the tasks on the agents
// and with the user's own record. It does so after every short sequence of events, and again once the apps have settled.
func TestReleaseListMatchesTasks(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			length := 1
			if s.hasWeb || slices.Contains([]string{"protected", "protected-resident", "halting", "routes"}, s.name) {
				length = 2
			}

			// The second sequence cancels a deployment whose rollback has nothing to change.
			todo := [][]string{nil}
			if s.name == "canary" {
				todo = append(todo, []string{"good", "original", "cancel"})
			}

			var faults []string
			for ; len(todo) > 0; todo = todo[1:] {
				r := newRun(&s)
				if !r.play(todo[0]) || r.violation != nil {
					continue
				}

				found := r.checkReleaseLists()
				r.runTicks(2 * waitTicks)
				for _, fault := range append(found, r.checkReleaseLists()...) {
					faults = append(faults, fmt.Sprintf("after %v: %s", todo[0], fault))
				}

				for event := range strings.FieldsSeq(s.events) {
					if len(todo[0]) < cmp.Or(*depth, length) {
						todo = append(todo, append(slices.Clone(todo[0]), event))
					}
				}
			}

			if n := len(faults); n > 0 {
				t.Errorf("%d faults:\n%s", n, strings.Join(faults[:min(n, *examples)], "\n"))
			}
		})
	}
}

func (r *run) checkReleaseLists() (faults []string) {
	canView := func(core.PathID) bool { return true }
	reader := &status.Reader{View: r.view(), Now: r.now, Limit: types.MaxLimit, CanView: canView, CanViewBelow: canView}

	for _, a := range r.apps {
		list, err := reader.Releases(a.id)
		if err != nil {
			return []string{err.Error()}
		}

		var rows []string
		for _, e := range list.Rows {
			rows = append(rows, fmt.Sprintf("%s %s %q", e.Version, e.Outcome, e.Notes()))
		}
		for _, fault := range slices.Concat(r.checkOutcomes(a, list.Rows), r.checkSteps(a, list.Rows[0]), r.checkOwnFailures(a, reader)) {
			faults = append(faults, fmt.Sprintf("%s: %s\n\t%s\n\t%s", a.id, fault, rows, r.describe()))
		}
	}
	return faults
}

func (r *run) checkOutcomes(a *app, rows []types.HistoryEvent) (faults []string) {
	report := func(e types.HistoryEvent, fault string) { faults = append(faults, e.Version+" "+fault) }
	commandOf := func(e types.HistoryEvent) version {
		spec, _ := r.view().SpecAt(a.id, e.Stamp)
		return versionOf(spec)
	}

	live := 0
	for n, e := range rows {
		if e.Outcome == types.OutcomeLive {
			live++
			if !slices.Contains(a.workedVersions, commandOf(e)) || live > 1 {
				report(e, "is wrongly live")
			}
		}
		if n == 0 {
			continue
		}

		next := rows[n-1]
		isWithdrawn := slices.ContainsFunc(r.rollbacks, func(s core.RunSpec) bool {
			return s.SpecID() == a.id && s.SpecVersion() == next.Stamp
		})
		if isWithdrawn && (e.Cause == "" || !slices.Contains([]types.Outcome{types.OutcomeFailed, types.OutcomeRolledBack}, e.Outcome)) {
			report(e, "was withdrawn, but does not say why")
		}
		if e.Outcome == types.OutcomeFailed && next.By != "Stadion" {
			report(e, "has failed without a withdrawal")
		}

		// Each release has a command of its own.
		isUndone := next.Restores != "" && commandOf(next) != commandOf(e)
		namesCommand := func(c types.UndoneChange) bool {
			spec, _ := r.view().SpecAt(a.id, c.At)
			return versionOf(spec) == commandOf(e)
		}
		if isUndone && !slices.ContainsFunc(next.Undoes.Changes, namesCommand) || next.Undoes.IsPartial {
			report(e, "is not among the undone changes")
		}
	}

	newest := rows[0]
	isHalted := newest.Outcome == types.OutcomeHalted
	if a.isHalted() && !isHalted && newest.Outcome != types.OutcomeStopped {
		report(newest, "has ended halfway, but does not say so")
	}
	if isHalted && (newest.Cause == "" || newest.FailedTask == "" || newest.Steps == nil) {
		report(newest, "is halted without a cause, a task or steps")
	}

	isProven := a.workingSince != 0 && r.now > a.workingSince+provenAfterMs && r.isConverged()
	isStoppedRestart := a.isRestart && newest.Outcome == types.OutcomeStopped // The tasks of both versions have the same command.
	if isProven && newest.Outcome != types.OutcomeLive && !isStoppedRestart {
		report(newest, "works, but is not live")
	}
	return faults
}

// checkSteps checks that the steps of the newest release count no more than the tasks have achieved.
func (r *run) checkSteps(a *app, newest types.HistoryEvent) (faults []string) {
	if isRunning := newest.Outcome == types.OutcomeDeploying || newest.Outcome == types.OutcomeCanary; isRunning && newest.Steps == nil {
		return []string{"the running release has no steps"}
	}

	started := r.countTasks(a.id, func(t *task) bool { return !a.isOutdated(t) && t.startedAt != 0 })
	healthy := r.countTasks(a.id, func(t *task) bool { return !a.isOutdated(t) && t.isHealthy() })
	for _, step := range newest.Steps {
		limit := map[string]int{types.StepStart: started, types.StepPassChecks: healthy, types.StepStayHealthy: healthy}
		if step.Name == types.StepStopOld {
			limit[step.Name] = step.Total - r.countTasks(a.id, a.isOutdated)
		}
		if step.Done < 0 || step.Done > limit[step.Name] {
			faults = append(faults, fmt.Sprintf("the step %q is ahead of the tasks", step.Name))
		}
	}
	return faults
}

// checkOwnFailures checks that an app shows no task of another app, and no rollback unless it has lost a version.
func (r *run) checkOwnFailures(a *app, reader *status.Reader) (faults []string) {
	history, historyErr := reader.History(a.id, 0)
	detail, detailErr := reader.Detail(a.id, "")
	if err := cmp.Or(historyErr, detailErr); err != nil {
		return []string{err.Error()}
	}

	// Every rollback gives the app a version.
	current, _ := r.view().Spec(a.id)
	tasks := []core.TaskID{detail.FailedTask, detail.RolledBackTask}
	for _, e := range history.Events {
		tasks = append(tasks, e.Task, e.FailedTask)
		if strings.HasPrefix(e.Text, "rolled back") && current.SpecVersion() < e.At {
			faults = append(faults, "has kept its version, but its history says: "+e.Text)
		}
	}

	for _, id := range tasks {
		if name, err := core.ParseTaskID(id); err == nil && name.Spec != a.id {
			faults = append(faults, "shows a task of "+string(name.Spec))
		}
	}

	wasRestored := slices.ContainsFunc(r.view().SpecVersions(a.id), func(s core.RunSpec) bool {
		return s.SpecVersionInfo().By.Client == core.ClientServer
	})
	for _, note := range detail.Notes {
		if strings.HasPrefix(note, "Stadion rolled back") && !wasRestored {
			faults = append(faults, "has kept its version, but has the note: "+note)
		}
	}
	return faults
}
