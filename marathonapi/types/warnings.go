package types

import (
	"cmp"
	"strings"

	"stadion/core"
)

// These kinds of warnings are also created outside the table of the package checks, which defines the other kinds.
const (
	WarningDependency      = "dependency"
	WarningPlacement       = "placement"
	WarningRemainingSecret = "remaining-secret"
)

// Warning describes a likely mistake that does not prevent the server from accepting a definition.
type Warning struct {
	ID      core.PathID `json:"id"`               // ID of the app, pod, group or job
	Kind    string      `json:"kind"`             // the check that has found the mistake, such as "scratch-volume"
	Field   string      `json:"field,omitempty"`  // the responsible field, such as "mem" or "labels.HAPROXY_0_AUTH"
	Message string      `json:"message"`          // starts with the ID and has no final period
	Remedy  string      `json:"remedy,omitempty"` // a clause in lower case; empty if a quoted error has the remedy

	// Problem is the message without its subject. It is empty if no other definition can have the same warning.
	Problem string `json:"problem,omitempty"`

	// IsExisting is set in a dry run if the stored definition has the same mistake, unless the change edits the responsible label.
	IsExisting bool `json:"existing,omitempty"`
	// AffectsAccess is set if a label closes a route, takes traffic from another app, or is meant to restrict access and has no effect.
	AffectsAccess bool `json:"affectsAccess,omitempty"`
	// LosesData is set if the definition would lose the data that its tasks write.
	LosesData bool `json:"losesData,omitempty"`
	// IsNote is set if the finding may be intended, or if only a server could decide that. A note does not count for --strict.
	IsNote bool `json:"note,omitempty"`

	// Dependency is set if the warning is about a missing dependency. It is the ID that does not exist.
	Dependency core.PathID `json:"dependency,omitempty"`
	// MissingName is set if the warning is about a DNS name that no app has. It is that name without its domain, or /NAME for a VIP.
	// It is /NAME:PORT if only the port of a VIP is missing.
	MissingName string `json:"missingName,omitempty"`
	// Reference is set if the warning is about an unexpanded variable. It has the form ${var.NAME}.
	Reference string `json:"reference,omitempty"`
	// CannotRun is set if no engine can run the definition.
	CannotRun bool `json:"cannotRun,omitempty"`
	// Unplaced is the number of instances that would not fit on the agents.
	Unplaced int `json:"unplaced,omitempty"`
}

// WithMessage returns the warning with a message that consists of a subject, such as "/web" or "/web:", and its problem.
func (w Warning) WithMessage(subject, problem string) Warning {
	w.Message, w.Problem = subject+" "+problem, problem
	return w
}

// String returns the message and the remedy, without a final period.
func (w Warning) String() string {
	if w.Remedy == "" {
		return w.Message
	}
	return w.Message + "; " + w.Remedy
}

// Sentence is like String, but ends with a period or a question mark.
func (w Warning) Sentence() string {
	if strings.HasSuffix(w.Remedy, "?") {
		return w.String()
	}
	return w.String() + "."
}

// Key returns a string that is equal for the same mistake in different definitions.
func (w Warning) Key() string { return cmp.Or(w.Problem, w.Message) + "; " + w.Remedy }

// MissingDependency returns the warning for an app or group that depends on an ID that does not exist.
func MissingDependency(id, dependency core.PathID) Warning {
	return Warning{
		ID:         id,
		Kind:       WarningDependency,
		Field:      "dependencies",
		Dependency: dependency,
		Remedy:     "deploy it, or correct the ID",
	}.WithMessage(string(id), "depends on "+string(dependency)+", which does not exist")
}

// Objection is the reason for which the command line and the web UI reject an edit until the user confirms it. The API accepts
// such an edit, as Marathon does.
type Objection struct {
	Reason string   // a sentence
	Remedy string   // an imperative without a period, such as "Correct the label"
	Fields []string // the responsible fields
}

// FindObjection returns the objection to an edit with the given warnings and misspelled fields, or nil if the edit needs no
// confirmation. A mistake that is already stored does not count, so that the app can still be changed. If there are several
// mistakes, the reason names the worst.
func FindObjection(warnings []Warning, misspelledFields []string) *Objection {
	var affectsAccess, losesData bool
	var fields []string
	for _, w := range warnings {
		isSerious := w.AffectsAccess || w.LosesData
		if !isSerious || w.IsExisting {
			continue
		}

		affectsAccess = affectsAccess || w.AffectsAccess
		losesData = losesData || w.LosesData
		fields = append(fields, w.Field)
	}
	fields = append(fields, misspelledFields...)

	switch {
	case affectsAccess:
		return &Objection{"This change would close a route, leave it unprotected or take traffic from another app.",
			"Correct the label", fields}
	case losesData:
		return &Objection{"This definition would lose the data that its tasks write.", "Correct the volume", fields}
	case len(fields) > 0:
		return &Objection{"A misspelled or repeated field would have no effect.", "Correct the field", fields}
	}
	return nil
}

// Unrunnable returns the warning for a definition that no engine can run. The name is the ID, or the display name of a job.
func Unrunnable(id core.PathID, name, reason string) Warning {
	return Warning{ID: id, Kind: WarningPlacement, CannotRun: true}.WithMessage(name, "cannot run: "+reason)
}
