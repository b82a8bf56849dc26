package types

import (
	"fmt"
	"strings"

	"stadion/core"
	"stadion/core/format"
)

// ReleaseList is the response of GET /v2/status/releases/{id}. Its rows are the events of an app's history that have an outcome,
// newest first.
type ReleaseList struct {
	Page
	Rows []HistoryEvent `json:"rows"`
}

// Outcome says what has become of a release.
type Outcome string

// The values of Outcome.
const (
	OutcomeWaiting    Outcome = "Waiting"     // a dependency or an earlier step is unfinished
	OutcomeCanary     Outcome = "Canary"      // it runs only on canaries until it is promoted
	OutcomeDeploying  Outcome = "Deploying"   // it is replacing the other instances
	OutcomeLive       Outcome = "Live"        // it has proved to work, and is in use
	OutcomeUnproven   Outcome = "Unproven"    // it is the current version and nothing deploys it, but it has not proved to work
	OutcomeStopped    Outcome = "Stopped"     // a user has stopped it halfway
	OutcomeHalted     Outcome = "Halted"      // it has failed, and the server has neither continued nor restored anything
	OutcomeFailed     Outcome = "Failed"      // it has failed, and the server has withdrawn it
	OutcomeRolledBack Outcome = "Rolled back" // a user or the failure of another app has undone it
	OutcomeReplaced   Outcome = "Replaced"    // a later release has taken its place
	OutcomeDeleted    Outcome = "Deleted"     // its app or pod was deleted
)

// Tone returns the color in which the outcome is shown, or "" for a release that no longer matters.
func (o Outcome) Tone() core.Tone {
	switch o {
	case OutcomeLive:
		return core.ToneGood
	case OutcomeDeploying, OutcomeWaiting:
		return core.ToneProgress
	case OutcomeCanary, OutcomeUnproven, OutcomeStopped, OutcomeFailed:
		return core.ToneHeld
	case OutcomeHalted:
		return core.ToneBroken
	}
	return ""
}

// ReleaseResult is the part of a HistoryEvent that describes a release.
type ReleaseResult struct {
	Outcome Outcome `json:"outcome,omitempty"`
	// Cause says why the server has ended the release, without a final period. It is empty if the record of the deployment has been
	// dropped, or if the client may not view the app or pod that failed.
	Cause      string         `json:"cause,omitempty"`
	FailedAt   core.Timestamp `json:"failedAt,omitzero"`
	FailedTask core.TaskID    `json:"failedTask,omitempty"` // never the task of another app or pod
	// Steps is set for the newest release while it is unfinished.
	Steps []ReleaseStep `json:"steps,omitempty"`
	// Restores and Undoes are set for a rollback. Restores is the number of the restored version, such as "v3".
	Restores string        `json:"restores,omitempty"`
	Undoes   UndoneChanges `json:"undoes,omitzero"`
}

// Notes returns a line each for the cause, the steps and the undone changes, as far as the release has them.
func (r ReleaseResult) Notes() (lines []string) {
	if r.Cause != "" {
		lines = append(lines, "cause: "+r.Cause)
	}

	var steps []string
	for _, s := range r.Steps {
		steps = append(steps, fmt.Sprintf("%s %d of %d", s.Name, s.Done, s.Total))
	}
	if len(steps) > 0 {
		lines = append(lines, strings.Join(steps, ", "))
	}

	if undone := r.Undoes.String(); undone != "" {
		lines = append(lines, "undoes "+undone)
	}
	return lines
}

// ReleaseStep counts the instances that have completed one step of a release.
type ReleaseStep struct {
	Name  string `json:"name"` // one of the constants below
	Done  int    `json:"done"`
	Total int    `json:"total"`
}

// The names of the steps of a release. A release has only the steps that apply to it.
const (
	StepStart       = "start"
	StepPassChecks  = "pass checks"
	StepStayHealthy = "stay healthy"
	StepPromote     = "promote" // counts the one promotion instead of instances
	StepStopOld     = "stop old"
)

// UndoneChanges lists the changes of an app or pod that a rollback undoes, oldest first.
type UndoneChanges struct {
	Changes []UndoneChange `json:"changes,omitempty"`
	// IsPartial is set if the rollback also undoes changes whose versions are no longer stored.
	IsPartial bool `json:"partial,omitempty"`
}

// UndoneChange is a change that a rollback undoes, completely or in part.
type UndoneChange struct {
	ChangeInfo
	Version string   `json:"version"` // number of the version that has the change, such as "v3"
	Fields  []string `json:"fields"`  // names of the changed fields that the rollback changes again; at most MaxUndoneFields
}

// MaxUndoneFields is the number of names in UndoneChange.Fields.
const MaxUndoneFields = 12

// String returns a phrase such as "v2 by ana (image) and v3 by ben (env.PRICE)", or "" if nothing is undone.
func (u UndoneChanges) String() string {
	var phrases []string
	if u.IsPartial {
		phrases = append(phrases, "changes that are no longer stored")
	}
	for _, c := range u.Changes {
		phrases = append(phrases, c.String())
	}

	if last := len(phrases) - 1; last > 0 {
		return strings.Join(phrases[:last], ", ") + " and " + phrases[last]
	}
	return strings.Join(phrases, "")
}

// String returns a phrase such as "v3 by ben (env.PRICE)".
func (c UndoneChange) String() string {
	fields := format.List(c.Fields, 3)
	if len(c.Fields) == MaxUndoneFields { // The number of the other fields is not known.
		fields = strings.Join(c.Fields[:3], ", ") + " and more"
	}
	return c.Version + c.ByAuthor() + " (" + fields + ")"
}
