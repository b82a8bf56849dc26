package types

import "stadion/core"

// The paths of the requests that create and restore a backup.
const (
	BackupPath  = "/v2/backup"
	RestorePath = "/v2/restore"
)

// BackupContentType is the media type of a backup in POST /v2/backup and POST /v2/restore.
const BackupContentType = "application/gzip"

// RestoreResult is the response of POST /v2/restore. It compares the backup with the state at the time of the request.
type RestoreResult struct {
	Created core.Timestamp `json:"created"` // when the backup was taken
	// LastChange is the time of the newest change to an app, pod or group that the restore replaces. It is omitted if there is none.
	LastChange core.Timestamp  `json:"lastChange,omitzero"`
	Changes    []RestoreChange `json:"changes"` // sorted by kind and ID
	// Plan describes the effects on instances and volumes. It is set in a dry run that changes an app or pod.
	Plan *Plan `json:"plan,omitempty"`
	// OrphanedVolumes counts the persistent volumes of the apps and pods that the restore removes.
	OrphanedVolumes int      `json:"orphanedVolumes"`
	Warnings        []string `json:"warnings"`
	Restored        bool     `json:"restored"`               // false for a dry run
	Deployment      string   `json:"deploymentId,omitempty"` // the deployment that the restore has started
}

// RestoreChange is the effect of a restore on one definition.
type RestoreChange struct {
	Kind   string   `json:"kind"`             // app, pod, group or job
	ID     string   `json:"id"`               // for a job, its dialect and name, such as metronome/report
	Action string   `json:"action"`           // create, update or remove
	Fields []string `json:"fields,omitempty"` // the fields of an app or pod that an update changes
}
