package handlers

import (
	"context"
	"net/http"
	"net/http/httptest"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
)

// Offline renders the responses that a server would give for a state. It needs no listener, store or scheduler. The
// responses use the format of the compatibility version that is set in the state.
type Offline struct{ server *Server }

// NewOffline returns an Offline that serves a snapshot of st. The cfg argument affects only /v2/info and may be empty.
func NewOffline(cfg Config, st *state.State) *Offline {
	cfg.NoCompression = true
	fixed := fixedState{st.Snapshot(0, 0, core.NewTimestamp(time.Now())), cfg.HostPort}
	return &Offline{New(cfg, Deps{Loop: fixed, Leadership: fixed})}
}

// Get returns the status and the body of the JSON response to a GET request for a path such as
// "/v2/apps?embed=apps.tasks". It returns an error only if the path is not a valid URL.
func (o *Offline) Get(ctx context.Context, path string) (status int, body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, path, http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Accept", typeJSON)

	response := httptest.NewRecorder()
	o.server.Handler().ServeHTTP(response, req)
	return response.Code, response.Body.Bytes(), nil
}

// fixedState implements Loop and Leadership for a server whose state never changes.
type fixedState struct {
	snapshot *state.Snapshot
	address  string
}

var errOffline = &core.Error{Kind: core.Unavailable, Message: "this state is read-only"}

func (f fixedState) Snapshot() *state.Snapshot                          { return f.snapshot }
func (fixedState) Submit(context.Context, machine.Command) (any, error) { return nil, errOffline }
func (f fixedState) Leader() (string, bool)                             { return f.address, true }
func (fixedState) Changed() <-chan struct{}                             { return nil }
func (fixedState) Leading() bool                                        { return true }
func (fixedState) Abdicate(context.Context, Abdication) error           { return errOffline }

func (fixedState) AwaitChange(ctx context.Context, _ *state.Snapshot) bool {
	<-ctx.Done()
	return false
}
