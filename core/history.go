package core

import (
	"cmp"
	"slices"
	"time"
)

// Client is the kind of program by which a change was made.
type Client string

// The kinds of clients.
const (
	ClientBrowser Client = "browser"
	ClientCommand Client = "command" // Stadion's command line
	ClientOther   Client = "other"
	ClientServer  Client = "server" // nobody asked: an automatic rollback
)

// Author is who made a change (U-24). It is zero for what was imported, or stored before authors were.
type Author struct {
	User    string `json:"user,omitempty"` // empty on a server without users
	Address string `json:"address,omitempty"`
	Client  Client `json:"client,omitempty"`
}

// Name is the user, else the address; empty where the author is not known.
func (a Author) Name() string {
	if a.Client == ClientServer {
		return "Stadion"
	}
	return cmp.Or(a.User, a.Address)
}

// Result is how a deployment ended, in the words of U-19.
type Result string

// The results of deployments.
const (
	ResultDone       Result = "Done"
	ResultRolledBack Result = "Rolled back"
	ResultReplaced   Result = "Replaced" // by a forced change
	ResultStopped    Result = "Stopped"  // old and new were left as they were
)

// EndedDeployment is what is remembered of a deployment (U-24). The versions it names are dropped like all others
// (D-22), but for the last one of a spec that it removed.
type EndedDeployment struct {
	Number    int          `json:"number"` // counts the deployments that ended
	ID        string       `json:"id"`
	Version   Timestamp    `json:"version"`
	By        Author       `json:"by,omitzero"`
	StartedAt Timestamp    `json:"startedAt"`
	EndedAt   Timestamp    `json:"endedAt"`
	Result    Result       `json:"result"`
	EndedBy   Author       `json:"endedBy,omitzero"`    // of one that is not done
	Successor string       `json:"successor,omitempty"` // the deployment that replaced it or rolled it back
	Reason    string       `json:"reason,omitempty"`    // of an automatic rollback
	Revert    bool         `json:"revert,omitempty"`    // it was the rollback of another one
	Step      int          `json:"step"`                // in which it ended, from 1
	Steps     int          `json:"steps"`
	Specs     []SpecChange `json:"specs"` // in order of their ids
}

// ChangeOf is what the deployment did to a spec.
func (d *EndedDeployment) ChangeOf(id PathID) (SpecChange, bool) { return changeOf(d.Specs, id) }

// ChangeOf is what the deployment does to a spec.
func (d *Deployment) ChangeOf(id PathID) (SpecChange, bool) { return changeOf(d.Specs, id) }

// ChangeOf returns how the update of the tree changed a spec.
func (r *RootVersion) ChangeOf(id PathID) (SpecChange, bool) { return changeOf(r.Specs, id) }

func changeOf(sorted []SpecChange, id PathID) (SpecChange, bool) {
	n, found := slices.BinarySearchFunc(sorted, id, func(c SpecChange, id PathID) int { return cmp.Compare(c.ID, id) })
	if !found {
		return SpecChange{}, false
	}
	return sorted[n], true
}

// EndedInstance is what is remembered of one launch of an instance (U-24). The instance may have been launched again
// since, under the same id and with other tasks.
type EndedInstance struct {
	Number        int        `json:"number"` // counts the ends of the spec's instances
	ID            InstanceID `json:"id"`
	Spec          PathID     `json:"spec"`
	Version       Timestamp  `json:"version"`
	Configuration Timestamp  `json:"configuration"` // LastConfigChangeAt of that version
	Tasks         []TaskID   `json:"tasks"`         // first the one that caused the end
	Engine        Engine     `json:"engine,omitempty"`
	AgentID       string     `json:"agentId"`
	Host          string     `json:"host"`
	StagedAt      Timestamp  `json:"stagedAt"`
	StartedAt     Timestamp  `json:"startedAt,omitzero"` // zero: it never ran
	EndedAt       Timestamp  `json:"endedAt"`
	Condition     Condition  `json:"condition"`            // not terminal where it was given up without an answer
	Reason        string     `json:"reason,omitempty"`     // the engine's, as in TaskStatus
	Message       string     `json:"message,omitempty"`    // the engine's
	KillReason    string     `json:"killReason,omitempty"` // ours, as in Instance
	// Failures counts the failures in a row of its configuration up to this one, and is 0 for an end that is none.
	// FailingSince is when the first of them was.
	Failures     int       `json:"failures,omitempty"`
	FailingSince Timestamp `json:"failingSince,omitzero"`
}

// The kill reasons that stand for a failure.
const (
	KilledUnhealthy = "FailedHealthChecks"
	KilledOverdue   = "Overdue" // it did not start in time
)

// Requested reports whether Stadion asked for the end.
func (e *EndedInstance) Requested() bool { return e.KillReason != "" }

// Failed reports whether it ended by itself, or was killed because it did not start or was not healthy.
func (e *EndedInstance) Failed() bool { return e.Failures > 0 }

// RunTime is how long it ran; 0 if it never did.
func (e *EndedInstance) RunTime() time.Duration {
	if e.StartedAt == 0 {
		return 0
	}
	return e.EndedAt.Sub(e.StartedAt)
}
