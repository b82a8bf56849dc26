// Package agentfeed implements both ends of the WebSocket between the leader and the gateway of a Mesos agent.
//
// The leader sends the names, addresses and ports of all apps, and then their changes. It derives each update from a
// snapshot and encodes it once for all agents. An agent reports which update its routes reflect, and whether its names work.
// http-api.md specifies the messages.
package agentfeed

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

const (
	// ReportInterval is the longest time between two reports of an agent.
	ReportInterval = 5 * time.Second
	// MaxReportedInstances limits the entries in Report.Responses.
	MaxReportedInstances = 200

	maxReportBytes    = 128 << 10
	heartbeatInterval = 2 * time.Second
)

// Cluster names the scheduler and its Mesos master.
type Cluster struct {
	Framework string `json:"framework,omitempty"`
	LeaderURL string `json:"leader,omitempty"`
	MasterURL string `json:"master,omitempty"`
}

// Update is a message from the leader. An update without changes serves as a heartbeat.
type Update struct {
	Cluster
	// Position is the ID of the last instance_stopping_event that the update reflects.
	Position string `json:"position,omitempty"`
	// IsFull is set in the first update of a connection. Its changes list all apps and tasks, except as IsResumed describes.
	IsFull bool `json:"full,omitempty"`
	// IsResumed is set if a full update omits the buckets for which the agent has sent the current digests. See Update.Keeps.
	IsResumed bool `json:"resumed,omitempty"`
	// Digests holds the new digest of each bucket that the update changes.
	Digests map[int]uint64 `json:"digests,omitempty"`
	// Agents is the number of registered agents. The fewer there are, the more often each may look for a new leader.
	Agents int `json:"agents,omitempty"`
	// Releasing lists the apps whose connections the agent must report.
	Releasing []core.PathID `json:"releasing,omitempty"`
	// IsAwaited requests a report as soon as the routes reflect all earlier updates. Such a message has no other content.
	IsAwaited bool `json:"awaited,omitempty"`

	changes []byte // compressed
}

// Change adds, changes or removes an app or pod.
type Change struct {
	// App is the new state, but has only the tasks that are new or have changed. It is nil if Removed is set.
	App          *routing.AppState `json:"app,omitempty"`
	RemovedTasks []string          `json:"removedTasks,omitempty"` // sorted
	Removed      core.PathID       `json:"removed,omitempty"`
}

// Report is a message from an agent.
type Report struct {
	Names core.AgentNames `json:"names"`
	// Applied is the ID of the last event that the agent's routes reflect.
	Applied   string                                   `json:"applied,omitempty"`
	SampledAt core.Timestamp                           `json:"sampledAt,omitzero"`
	Responses map[core.PathID][]core.InstanceResponses `json:"responses,omitempty"`
}

// compressors holds writers for reuse, because each has a megabyte of tables.
var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // The level is valid.
	return w
}}

// encode returns the message for an update with the given changes. These types always encode, and a buffer accepts all writes.
func (u Update) encode(changes []Change) []byte {
	var message bytes.Buffer
	_ = json.NewEncoder(&message).Encode(u)
	if len(changes) == 0 {
		return message.Bytes()
	}

	compressor := compressors.Get().(*flate.Writer)
	defer compressors.Put(compressor)
	compressor.Reset(&message)

	encoder := json.NewEncoder(compressor)
	for _, change := range changes {
		_ = encoder.Encode(change)
	}
	_ = compressor.Close()
	return message.Bytes()
}

func decodeUpdate(message []byte) (*Update, error) {
	header, changes, _ := bytes.Cut(message, []byte("\n"))
	u := &Update{changes: changes}
	if err := json.Unmarshal(header, u); err != nil {
		return nil, fmt.Errorf("decode an update: %w", err)
	}
	return u, nil
}

// Keeps reports whether a full update confirms the agent's state of an app without listing it. That includes the app's absence.
func (u *Update) Keeps(id core.PathID) bool {
	_, isListed := u.Digests[bucketOf(id)]
	return u.IsResumed && !isListed
}

// Changes decodes the changes of a received update.
func (u *Update) Changes() (changes []Change, _ error) {
	if len(u.changes) == 0 {
		return nil, nil
	}

	decoder := json.NewDecoder(flate.NewReader(bytes.NewReader(u.changes)))
	for {
		var change Change
		err := decoder.Decode(&change)
		switch {
		case errors.Is(err, io.EOF):
			return changes, nil
		case err != nil:
			return nil, fmt.Errorf("decode a change: %w", err)
		case change.App != nil && change.App.Definition == nil:
			return nil, fmt.Errorf("the change of %s has no definition", change.App.ID)
		}
		changes = append(changes, change)
	}
}

// Apply returns the complete state of c.App, given the app's tasks before the change.
func (c Change) Apply(previous []routing.TaskState) *routing.AppState {
	app := c.App.Clone()
	for _, task := range previous {
		if !c.replacesTask(task.ID) {
			app.Tasks = append(app.Tasks, task)
		}
	}

	slices.SortFunc(app.Tasks, func(a, b routing.TaskState) int { return strings.Compare(a.ID, b.ID) })
	return app.Clone() // The copy has no spare capacity.
}
