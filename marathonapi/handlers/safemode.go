package handlers

import (
	"fmt"
	"net/http"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
)

// safeMode is the response of /v2/safemode (extension).
type safeMode struct {
	Active bool            `json:"active"`
	Reason string          `json:"reason,omitempty"` // describes all causes
	Since  core.Timestamp  `json:"since,omitzero"`   // start of the oldest cause
	Causes []safeModeCause `json:"causes,omitempty"`
}

// safeModeCause is one cause that keeps one engine in safe mode.
type safeModeCause struct {
	Engine string              `json:"engine"`
	Cause  state.SafeModeCause `json:"cause"`
	Since  core.Timestamp      `json:"since"`
	Until  core.Timestamp      `json:"until,omitzero"` // when safe mode ends; absent if an operator must end it
}

// getSafeMode reports which engines are in safe mode, and why.
func (s *Server) getSafeMode(r *request) error {
	var out safeMode
	var reasons []string
	for _, mode := range r.snap.SafeModes() {
		if !out.Active || mode.Since < out.Since {
			out.Active = true
			out.Since = mode.Since
		}
		out.Causes = append(out.Causes, safeModeCause{mode.Engine.String(), mode.Cause, mode.Since, mode.Until})
		reasons = append(reasons, mode.Describe(core.NewTimestamp(s.now())))
	}

	out.Reason = strings.Join(reasons, "; ")
	return r.respond(http.StatusOK, out)
}

// leaveSafeMode ends safe mode on the engine that the query names, or on all engines. It changes nothing on an engine
// that is not in safe mode.
func (s *Server) leaveSafeMode(r *request) error {
	var command machine.LeaveSafeMode
	if name := r.QueryParam("engine"); name != "" {
		if !s.cfg.Offers.HasEngine(core.ParseEngine(name)) {
			return badRequest(fmt.Sprintf("Unknown engine %q. Valid engines are: %s.", name,
				strings.Join(s.cfg.Offers.EngineNames(), ", ")))
		}
		command.Engines = []core.Engine{core.ParseEngine(name)}
	}

	if len(r.snap.SafeModes()) > 0 {
		if _, err := submit[any](s, r, command); err != nil {
			return err
		}
	}
	return s.getSafeMode(r)
}
