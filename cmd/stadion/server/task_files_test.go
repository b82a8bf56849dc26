package server

import (
	"errors"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/taskfiles"
	"stadion/offers"
	"stadion/offers/inspect"
)

// A new leader has not issued the URLs, so it must recognize a failed download by the definition and the fetcher's log.
func TestOnlyFailedDownloadsFromTheServerAreExcused(t *testing.T) {
	const ours, theirs = "Failed to fetch 'https://old/task-files/a/b': Error", "Failed to fetch 'https://example.com/a': Error"
	fetchFailure := offers.StatusUpdate{Message: "Failed to launch container: Failed to fetch all URIs for container"}
	reconciliation := offers.StatusUpdate{Reason: "RECONCILIATION"}

	for name, c := range map[string]struct {
		update    offers.StatusUpdate
		log       string // empty if it cannot be read
		artifacts int
		want      core.TaskState
	}{
		"file":                       {fetchFailure, ours, 1, core.TaskDropped},
		"artifact":                   {fetchFailure, theirs, 1, core.TaskFailed},
		"no log and no artifact":     {fetchFailure, "", 0, core.TaskDropped},
		"no log but an artifact":     {fetchFailure, "", 1, core.TaskFailed},
		"reconciliation":             {reconciliation, ours, 0, core.TaskDropped},
		"reconciliation without log": {reconciliation, "", 0, core.TaskFailed},
		"crash":                      {offers.StatusUpdate{Message: "Container exited with status 1"}, ours, 0, core.TaskFailed},
	} {
		st := state.New()
		app := &core.App{ID: "/web", Fetch: make([]core.Artifact, c.artifacts),
			Container: &core.Container{Type: "DOCKER", Docker: &core.Docker{}, Volumes: []core.AppVolume{{Content: new("")}}}}
		st.PutSpec(app.WithVersion(1, core.VersionInfo{}))
		id := core.NewInstanceID("/web", "7c1e4b52-0000-11ef-8000-000000000001")
		st.PutInstance(&core.Instance{ID: id, Spec: "/web", Version: 1})

		reported := make(chan offers.StatusUpdate, 1)
		d := &fileDelivery{
			files:    taskfiles.NewServer("https://new", nil),
			snapshot: func() *state.Snapshot { return st.Snapshot(1, 1, 0) },
			report:   func(u offers.StatusUpdate) { reported <- u },
			reads:    make(chan struct{}, 1),
			readLog: func(inspect.Task) (string, error) {
				if c.log == "" {
					return "", errors.New("unreachable")
				}
				return c.log, nil
			},
		}

		u := c.update
		u.TaskID, u.State = core.TaskID(id+"._app.1"), core.TaskFailed
		if d.intercept(u) {
			u = <-reported
		}
		if u.State != c.want {
			t.Errorf("%s: state = %s, want %s", name, u.State, c.want)
		}
	}
}
