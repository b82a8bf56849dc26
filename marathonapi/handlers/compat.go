package handlers

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/render"
	"stadion/marathonapi/types"
)

// versionFor returns the compatibility version that a request selects with types.CompatVersionHeader. If the request
// does not have that header, versionFor returns the cluster's compatibility version.
func versionFor(req *http.Request, snap *state.Snapshot) (core.CompatVersion, error) {
	switch selected := req.Header.Get(types.CompatVersionHeader); selected {
	case "":
		return snap.CompatVersion(), nil
	case types.NewestCompatVersion:
		return core.CompatNewest, nil
	default:
		version, err := core.ParseCompatVersion(selected)
		if err != nil {
			return version, badRequest(fmt.Sprintf("Invalid header %s: %v", types.CompatVersionHeader, err))
		}
		return version, nil
	}
}

// handleTranslated calls a route's handler. If the compatibility version of the client or of the cluster is an older
// Marathon release, package compat translates the request and the response.
func (s *Server) handleTranslated(route *Route, r *request) error {
	version, err := versionFor(r.Request(), r.snap)
	if err != nil {
		return err
	}

	r.definitions = &s.definitions
	if version == core.CompatNewest && r.snap.CompatVersion() == core.CompatNewest {
		return route.handle(s, r)
	}

	id, _ := r.id() // A route may have no ID, and the handler reports an invalid ID.
	r.translator = &compat.Translator{
		Version:     version,
		View:        &r.snap.View,
		Route:       route.Method + " " + route.Pattern,
		ID:          id,
		Query:       r.QueryParams(),
		DefaultRole: s.definitions.MesosRole,
	}
	r.definitions = s.definitions.ForVersion(r.translator.OldestVersion(), r.snap)

	response := r.Response()
	w := r.translator.WrapWriter(response.Writer)
	if w == nil || r.dryRun {
		// The response needs no translation. Marathon has no equivalent of a dry run's response.
		return r.translator.TranslateError(route.handle(s, r))
	}

	response.Writer = w
	defer func() {
		w.Close() // Stops the translation coroutine if the handler panics.
		response.Writer = w.ResponseWriter
	}()

	err = route.handle(s, r)
	closeErr := w.Close()
	return r.translator.TranslateError(cmp.Or(err, closeErr))
}

// release returns the Marathon release whose format the client expects.
func (r *request) release() compat.Release {
	if r.translator == nil {
		return compat.Release(core.CompatNewest)
	}
	return compat.Release(r.translator.Version)
}

// translation returns the conversion of apps and tasks to the client's format, or nil if the client expects the newest one.
func (r *request) translation() render.Translation {
	if r.release().Version() == core.CompatNewest {
		return nil
	}
	return r.release()
}

// eventWriter returns the writer for an event stream. The writer translates events whenever the client's compatibility
// version is older than the newest.
func (s *Server) eventWriter(r *request) http.ResponseWriter {
	req := r.Request()
	version, _ := versionFor(req, r.snap) // handleTranslated has already rejected an invalid header.
	followsCluster := req.Header.Get(types.CompatVersionHeader) == ""

	// The cluster's version may change while the stream is open, so the writer looks it up again through this function.
	current := func() (core.CompatVersion, *state.View) {
		snap := s.loop.Snapshot()
		if snap == nil {
			return version, nil
		}
		if followsCluster {
			version = snap.CompatVersion()
		}
		return version, &snap.View
	}

	return &compat.EventWriter{
		ResponseWriter: r.Response(),
		Current:        current,
		Actor:          r.actor,
		Light:          r.QueryParam("plan-format") == "light",
		Cache:          &s.translatedSpecs,
	}
}

// unknownRoute returns the error for a path that matches no route. If the path belongs to a Marathon 1.4 feature that
// Stadion does not support, unknownRoute also logs a warning, once per feature.
func (s *Server) unknownRoute(req *http.Request) error {
	snap := s.loop.Snapshot()
	if snap == nil {
		return errNoRoute
	}

	version, _ := versionFor(req, snap)
	err := compat.RemovedRouteError(version, req.URL.Path)
	if err == nil {
		return errNoRoute
	}

	if _, logged := s.removedRoutesLogged.LoadOrStore(err.Error(), true); !logged {
		s.log.Warn("a client uses an unsupported feature of Marathon 1.4", zap.String("client", clientIP(req)),
			zap.Error(err))
	}
	return err
}

// compatibilityOf returns the response body of /v2/compatibility. Warnings is not nil, so that it is encoded as [].
func compatibilityOf(version core.CompatVersion) types.Compatibility {
	return types.Compatibility{Version: version, Newest: core.CompatNewest, Warnings: []string{}}
}

// getCompatibility serves GET /v2/compatibility.
func (s *Server) getCompatibility(r *request) error {
	return r.respond(http.StatusOK, compatibilityOf(r.snap.CompatVersion()))
}

// putCompatibility serves PUT /v2/compatibility. A dry run returns the same response as a real request but changes
// nothing.
func (s *Server) putCompatibility(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	var requested struct {
		Version string `json:"version"`
	}
	if err := decodeBody(body, &requested); err != nil {
		return err
	}
	version, err := core.ParseCompatVersion(requested.Version)
	if err != nil {
		return core.NewValidationError("/version", err.Error())
	}

	cmd := machine.SetCompatVersion{Version: version, Force: r.boolParam("force")}
	previous := r.snap.CompatVersion()
	if r.dryRun {
		err = cmd.Check(previous)
	} else {
		auth.AuditRecordFrom(r.Request().Context()).Add(auth.Entry{
			ID:     core.Root,
			Change: "compatibility-version",
			Diff:   map[string]auth.FieldChange{"version": {From: versionJSON(previous), To: versionJSON(version)}},
		})
		previous, err = submit[core.CompatVersion](s, r, cmd)
	}
	if err != nil {
		return err
	}

	result := compatibilityOf(version)
	result.Warnings = append(result.Warnings, compat.ChangeWarnings(&r.snap.View, previous, version)...)
	return r.respond(http.StatusOK, result)
}

// versionJSON encodes a version as a JSON string for the audit log.
func versionJSON(version core.CompatVersion) json.RawMessage { return fmt.Appendf(nil, "%q", version) }
