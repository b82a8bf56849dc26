package ui

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"html/template"
	"slices"
	"strings"

	"stadion/core/format"
	"stadion/marathonapi/types"
)

// This file selects what a confirmation dialog shows. A dialog with a plan shows its numbers and one consequence, and folds the
// sentences that only repeat them. A dialog without a plan has only Effects, and shows them all.

const (
	maxDialogApps  = 10
	maxDialogCells = 6
)

// deploymentProgress counts the instances of a running deployment.
type deploymentProgress struct {
	New, Old int
	Release  string // the versions that a promotion replaces and releases; empty for a stop
}

// hasPlan reports whether the server has simulated the action.
func (q *dialog) hasPlan() bool { return q.Summary != "" }

// addCaution adds a sentence to a plan that is never folded.
func (q *dialog) addCaution(sentence string) {
	q.Effects, q.Cautions = append(q.Effects, sentence), append(q.Cautions, sentence)
}

// replaceNoChanges corrects an empty plan of an action that ends a deployment, which is a change even if no instance is affected.
func (q *dialog) replaceNoChanges() {
	if q.Summary != types.NoChanges {
		return
	}

	isNoChanges := func(sentence string) bool { return sentence == types.NoChanges }
	q.Effects, q.Cautions = slices.DeleteFunc(q.Effects, isNoChanges), slices.DeleteFunc(q.Cautions, isNoChanges)
	q.addCaution("Ends the deployment without stopping or starting an instance.")
}

func (q *dialog) setRollbackHeading() {
	switch app := q.OnlyApp(); {
	case app == nil:
		q.Heading = "Roll back " + cmp.Or(q.Title, q.targetNames()) + "?"
	case app.Restores == "":
		q.Heading = fmt.Sprintf("Roll back %s?", app.ID)
	default:
		q.Heading = fmt.Sprintf("Roll back %s to %s?", app.ID, app.Restores)
	}
}

// addDataCaution warns that a rollback leaves the volumes of an existing app as they are.
func (q *dialog) addDataCaution() {
	keepsData := func(a types.PlannedApp) bool {
		return a.Workload == types.WorkloadDatabase && a.From != "" && a.Restores != ""
	}
	if slices.ContainsFunc(q.Apps, keepsData) {
		q.addCaution("Data is not rolled back.")
	}
}

// Fingerprint identifies the plan that the dialog shows. A confirmation is valid only for the same fingerprint. The counts of
// available instances are left out, because a crash loop changes them faster than a user can confirm.
func (q *dialog) Fingerprint() string {
	facts := []string{q.Digest, q.Heading}
	if !q.hasPlan() && q.Digest == "" {
		facts = append(facts, q.Effects...)
	}
	for _, app := range q.Apps {
		if app.IsDown && app.Available >= app.InstancesBefore {
			facts = append(facts, "down "+string(app.ID))
		}
	}
	for _, w := range q.NewWarnings() {
		facts = append(facts, fmt.Sprint(w.ID, " ", w.Kind, " ", w.Field))
	}
	for _, item := range q.Assessed {
		facts = append(facts, fmt.Sprint(item.ID, " ", item.Verdict, " ", len(item.Findings)))
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(append(facts, q.ErasedData...), "\n"))))
}

// NewWarnings returns the warnings that the action causes.
func (q *dialog) NewWarnings() []types.Warning {
	return slices.DeleteFunc(slices.Clone(q.Warnings), func(w types.Warning) bool { return w.IsExisting })
}

// OnlyApp returns the app of a plan that has exactly one, and otherwise nil.
func (q *dialog) OnlyApp() *plannedApp {
	if len(q.Apps) != 1 {
		return nil
	}
	return &plannedApp{PlannedApp: q.Apps[0]}
}

// TableApps returns the rows for a plan with several apps. Their names omit the group that the heading shows.
func (q *dialog) TableApps() (rows []plannedApp) {
	if len(q.Apps) < 2 {
		return nil
	}

	_, group, _ := strings.Cut(q.Title, " in ")
	for _, app := range q.Apps[:min(len(q.Apps), maxDialogApps)] {
		name := string(app.ID)
		if strings.HasSuffix(q.Heading, " "+group+"?") {
			name = strings.TrimPrefix(name, group+"/")
		}
		rows = append(rows, plannedApp{PlannedApp: app, Name: name})
	}
	return rows
}

// OmittedApps returns the number of apps that TableApps leaves out.
func (q *dialog) OmittedApps() int { return max(0, len(q.Apps)-maxDialogApps) }

// Outage returns the sentences about the apps that go down, or "". It also names those that the table leaves out.
func (q *dialog) Outage() string {
	var sentences, names []string
	for _, app := range q.Apps {
		if app.StaysDown {
			sentences = append(sentences, app.ID.Name()+" loses the majority of its members and stays down.")
		} else if app.IsDown {
			names = append(names, app.ID.Name())
		}
	}

	if len(names) == 1 {
		sentences = append(sentences, names[0]+" stops before its replacement starts.")
	} else if len(names) > 1 {
		sentences = append(sentences, format.Count(len(names), "app")+" stop before their replacements start.")
	}
	return strings.Join(sentences, " ")
}

// Consequences returns the sentences that are never folded.
func (q *dialog) Consequences() []string {
	if !q.hasPlan() {
		return q.Effects
	}

	// A stop changes no number in the plan, so only the sentence shows its effect.
	isRedundant := len(q.Cautions) > 0 || q.Outage() != ""
	if q.Movement == "" || isRedundant && q.Progress == nil {
		return q.Cautions
	}
	return append([]string{q.Movement}, q.Cautions...)
}

// FoldedEffects returns the sentences that Consequences leaves out.
func (q *dialog) FoldedEffects() []string {
	shown := strings.Join(q.Consequences(), " ")
	return slices.DeleteFunc(slices.Clone(q.Effects), func(sentence string) bool { return strings.Contains(shown, sentence) })
}

// FoldedDifferences returns the changed fields of the first apps, unless the dialog shows them elsewhere.
func (q *dialog) FoldedDifferences() []types.Difference {
	if slices.Contains([]string{"scale", "suspend", "resume", "promote"}, q.Verb) {
		return nil
	}
	return q.Differences[:min(len(q.Differences), maxDialogApps)]
}

// plannedApp is an app of a plan, prepared for display.
type plannedApp struct {
	types.PlannedApp
	Name string // in a table
}

// Release returns the versions before and after the change. A rollback shows the version that it restores instead of its own.
func (a plannedApp) Release() transition {
	// The name of a version, such as the tag of its image, is among the changed fields.
	t := transition{From: versionNumber(a.From), To: cmp.Or(a.Restores, versionNumber(a.To))}
	if a.From == "" && a.Restores != "" {
		t.From = "Deleted"
	}
	if a.From != "" && a.To == "" {
		t.To = "Deleted"
	}
	return t
}

// Counts returns the desired numbers of instances before and after the change.
func (a plannedApp) Counts() transition {
	return transition{From: format.Number(float64(a.InstancesBefore)), To: format.Number(float64(a.Instances))}
}

// Cells draws the instances that stay available, and the others that are meant to run afterwards.
func (a plannedApp) Cells(class string) template.HTML {
	others := segment{a.Instances - a.Minimum, "new", "starting"}
	if a.IsDown {
		others = segment{a.Instances, "down", "down"}
	}
	if a.Minimum+a.Instances == 0 {
		return ""
	}
	return drawBar(class, maxDialogCells, segment{a.Minimum, "ok", "available"}, others)
}

// transition is a value before and after a change. The template "transition" shows it as "old → new", or as one value.
type transition struct{ From, To string }
