package types

import "stadion/core"

// RestartWarning is the sentence that follows the report of a failed restart. A restart downloads files, pulls images and reads
// secrets again, and no version of the definition records their contents.
const RestartWarning = "Nothing was restored, because the definition has not changed, so new instances may fail in the same way."

// Halt describes a release that has failed on persistent volumes or was stopped, and whose version is still the current one.
type Halt struct {
	At      core.Timestamp `json:"at"`
	Cause   string         `json:"cause"`          // sentences about who has ended the release, and why
	Outlook string         `json:"outlook"`        // sentences about the versions of further instances, and how to continue
	Task    core.TaskID    `json:"task,omitempty"` // a task of that version that had a fault; may be empty
}
