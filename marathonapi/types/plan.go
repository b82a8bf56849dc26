package types

import (
	"fmt"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/format"
)

// Plan describes the effects that a change would have. It is the "plan" field in the response to any dry run with
// embed=plan.
type Plan struct {
	Title string `json:"title"` // such as "/shop/web 2.41.0 → 2.42.0" or "3 apps in /shop"

	Summary  string   `json:"summary"`  // such as "Replaces 10 instances. Changes image, mem."
	Effects  []string `json:"effects"`  // all effects, one sentence each
	Stops    int      `json:"stops"`    // number of instances that would be stopped
	Destroys int      `json:"destroys"` // number of persistent volumes that would be destroyed
	// Cautions has the sentences of Effects that the numbers in Apps do not imply, such as a loss of data or an effect on other apps.
	// A client that abridges a plan must still show them.
	Cautions []string `json:"cautions,omitempty"`
	// Movement has sentences about the instances that start, stop and are replaced. Effects has the same facts.
	Movement string `json:"movement,omitempty"`
	// Address is the main URL or VIP after the change. It is set only if the change writes exactly one definition.
	Address string `json:"address,omitempty"`
	// Apps has an entry for each app and pod whose definition or instances change. The entries with IsDown come first, and the others
	// are ordered by step and ID.
	Apps []PlannedApp `json:"apps,omitempty"`
	// Steps is the highest step among Apps. It is 1 if they all change together.
	Steps int `json:"steps,omitempty"`
	// Subjects lists the apps, pods and groups that Summary names as created, restored or deleted, and the updated groups.
	Subjects []string `json:"subjects,omitempty"`
	// Digest is a hash of the affected apps and their versions. A client can compare the digests of two dry runs to
	// detect that the apps have changed between the preview and the user's confirmation.
	Digest      string       `json:"digest"`
	Differences []Difference `json:"differences,omitempty"`
	Conflicts   []Conflict   `json:"conflicts,omitempty"`
	// Warnings lists likely mistakes, such as missing dependencies and definitions that do not fit on any agent.
	Warnings []Warning `json:"warnings,omitempty"`
	// Unchecked lists the apps and pods whose effects are only estimated, for example because no agents are known or the change is
	// too large. A sentence in Effects gives the reason.
	Unchecked []core.PathID `json:"unchecked,omitempty"`
}

// PlannedApp is the effect of a change on one app or pod. Its counts are numbers of instances.
type PlannedApp struct {
	ID core.PathID `json:"id"`
	// From and To are the display names of the versions. From is empty for a creation, and To for a deletion. Both are empty if the
	// client may not view the app or pod.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Workload is empty for a deletion, and if the client may not view the app or pod.
	Workload Workload `json:"workload,omitempty"`
	// Restores is the number of the version of which To is a copy, such as "v12". It is set if the change is a rollback.
	Restores string `json:"restores,omitempty"`
	// OnFailure is RollsBack or Halts if the server ends a failed release by itself, and otherwise empty.
	OnFailure string `json:"onFailure,omitempty"`
	// InstancesBefore and Instances are the desired counts before and after the change.
	InstancesBefore int `json:"instancesBefore"`
	Instances       int `json:"instances"`
	// Available is the count that serves now. Minimum is the lowest count that serves during the change, if no instance fails.
	Available int `json:"available"`
	Minimum   int `json:"minimum"`
	// IsDown is set if the app or pod serves now and is meant to serve afterwards, but has a Minimum of 0.
	IsDown bool `json:"down,omitempty"`
	// StaysDown is set in addition to IsDown if the members that remain after the change are not a majority of the present ones.
	StaysDown bool `json:"staysDown,omitempty"`
	// Step counts from 1. The apps of one step change together, and after the apps of earlier steps that they depend on. It is 0
	// if the change needs no step for the app, as after a kill or if a running deployment carries it out.
	Step int `json:"step,omitempty"`
	// Undoes is set if the change is a rollback.
	Undoes UndoneChanges `json:"undoes,omitzero"`
}

// The values of PlannedApp.OnFailure.
const (
	RollsBack = "rollback"
	Halts     = "halt"
)

// DescribeVersions returns a string such as "v1 → v2", or "v1" if the version stays.
func (a PlannedApp) DescribeVersions() string {
	switch {
	case a.From == a.To, a.From == "":
		return a.To
	case a.To == "":
		return a.From + " → deleted"
	}
	return a.From + " → " + a.To
}

// DescribeInstances returns a string such as "2 → 4", or "2" if the count stays.
func (a PlannedApp) DescribeInstances() string {
	if a.InstancesBefore == a.Instances {
		return format.Number(float64(a.Instances))
	}
	return fmt.Sprintf("%s → %s", format.Number(float64(a.InstancesBefore)), format.Number(float64(a.Instances)))
}

// DescribeStep returns the number of the step, or "-" if there is none.
func (a PlannedApp) DescribeStep() string {
	if a.Step == 0 {
		return "-"
	}
	return strconv.Itoa(a.Step)
}

// DescribeMinimum returns a phrase such as "At least 2".
func (a PlannedApp) DescribeMinimum() string {
	switch {
	case a.StaysDown:
		return "Stays down"
	case a.IsDown:
		return "Down during the change"
	case a.Available == 0:
		return "None now"
	case a.Minimum == 0:
		return "None afterwards"
	}
	return "At least " + format.Number(float64(a.Minimum))
}

// maxShownApps is the number of rows in the table of a plan.
const maxShownApps = 10

// ShownApps returns the rows for the table of a plan. It returns nil unless the plan stops instances and has several apps, because
// the sentences then have all the numbers.
func (p *Plan) ShownApps() []PlannedApp {
	if len(p.Apps) < 2 || p.Stops == 0 {
		return nil
	}
	return p.Apps[:min(len(p.Apps), maxShownApps)]
}

// DescribeOmittedApps returns a phrase such as "and 990 more apps" for the rows that ShownApps omits, or "" if it omits none.
func (p *Plan) DescribeOmittedApps() string {
	if len(p.ShownApps()) == 0 || len(p.Apps) <= maxShownApps {
		return ""
	}
	return "and " + format.Count(len(p.Apps)-maxShownApps, "more app")
}

// NoChanges is the only sentence of a plan without any effect.
const NoChanges = "No changes."

// NeedsForce reports whether the change is rejected unless it is forced.
func (p *Plan) NeedsForce() bool {
	return slices.ContainsFunc(p.Conflicts, func(c Conflict) bool { return !c.RolledBack })
}

// Conflict is a running deployment that a change would cancel.
type Conflict struct {
	Deployment string `json:"deployment"`
	Sentence   string `json:"sentence"` // such as "ben is deploying /shop/web (7 of 10 ready)."
	// Replaceable is true if two conditions hold: the deployment is failing or waiting, and the change affects
	// every spec that the deployment affects.
	Replaceable bool `json:"replaceable"`
	// RolledBack is true if the change rolls this deployment back. A rollback replaces the deployment even if it is not
	// forced.
	RolledBack bool `json:"rolledBack,omitempty"`
}
