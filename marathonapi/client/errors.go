package client

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"stadion/core"
)

// kindOf is the inverse of what the server makes of kinds. Other statuses are core.BadRequest below 500, else
// core.Internal. A 409 that names deployments is core.Locked. A 403 may also stand for core.LimitReached, which only
// its message tells.
var kindOf = map[int]core.ErrorKind{
	http.StatusUnauthorized:          core.Unauthorized,
	http.StatusForbidden:             core.Forbidden,
	http.StatusNotFound:              core.NotFound,
	http.StatusConflict:              core.Conflict,
	http.StatusRequestEntityTooLarge: core.TooLarge,
	http.StatusUnprocessableEntity:   core.Invalid,
	http.StatusNotImplemented:        core.NotImplemented,
	http.StatusBadGateway:            core.Unavailable, // of a standby that does not reach the leader
	http.StatusServiceUnavailable:    core.Unavailable,
	http.StatusInsufficientStorage:   core.NoStorage,
	http.StatusGatewayTimeout:        core.Unavailable,
}

const maxMessage = 200 // bytes of an answer that is not the API's own, such as a proxy's page

// Err is nil for a success, and else a *core.Error with what the server said.
func (r *Response) Err() error {
	if r.Status/100 == 2 {
		return nil
	}
	var body struct {
		Message     string          `json:"message"`
		Details     json.RawMessage `json:"details"` // a list, or the text of a JSON parser
		Deployments []struct {
			ID string `json:"id"`
		} `json:"deployments"`
	}
	e := &core.Error{Kind: r.kind()}
	if json.Unmarshal(r.Body, &body) != nil || body.Message == "" {
		text := strings.TrimSpace(string(r.Body[:min(len(r.Body), maxMessage)]))
		e.Message = strings.TrimSuffix(fmt.Sprintf("%d %s: %s", r.Status, http.StatusText(r.Status), text), ": ")
		return e
	}
	e.Message = body.Message
	if json.Unmarshal(body.Details, &e.Details) != nil {
		_ = json.Unmarshal(body.Details, &e.DetailText)
	}
	for _, d := range body.Deployments {
		e.Kind, e.Deployments = core.Locked, append(e.Deployments, d.ID)
	}
	return e
}

func (r *Response) kind() core.ErrorKind {
	kind, ok := kindOf[r.Status]
	switch {
	case ok:
		return kind
	case r.Status >= http.StatusInternalServerError:
		return core.Internal
	}
	return core.BadRequest
}
