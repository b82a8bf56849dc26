package dialect

import (
	"bytes"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/jobs"
)

// DecodeOffline runs the handler of a POST request that creates a job, but needs no server. It returns the job, or the
// error that a server would report. It assumes that every job that the body refers to exists. The path must match a
// route that supports dry runs.
func DecodeOffline(routes []Route, path string, body []byte, rules *definitions.Config, now core.Timestamp) (*core.Job, error) {
	request, err := http.NewRequest(http.MethodPost, path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if len(body) > MaxBody {
		return nil, core.Errorf(core.TooLarge, "The definition is larger than %d bytes.", MaxBody)
	}
	request.Header.Set("Content-Type", "application/json")

	n := slices.IndexFunc(routes, func(r Route) bool { return r.Method == http.MethodPost && r.Pattern == path })
	call := &Call{
		Reader:        jobs.Reader{View: &state.New().View, Now: now},
		Request:       request,
		Response:      discardedResponse{},
		DryRun:        true,
		IsOffline:     true,
		Definitions:   rules,
		Body:          func() ([]byte, error) { return body, nil },
		ReserveMemory: func(any) error { return nil },
	}
	if err := routes[n].Handle(call); err != nil {
		return nil, err
	}
	return call.previewed.Put[0], nil
}

// discardedResponse is an http.ResponseWriter that discards the response.
type discardedResponse struct{}

func (discardedResponse) Header() http.Header         { return http.Header{} }
func (discardedResponse) Write(p []byte) (int, error) { return len(p), nil }
func (discardedResponse) WriteHeader(int)             {}
