package marathonapi

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/machine"
	"stadion/marathonapi/chronos"
	"stadion/marathonapi/dialect"
	"stadion/marathonapi/jobs"
	"stadion/marathonapi/metronome"
	"stadion/marathonapi/workflows"
)

const jobEventsPath = "/v1/events"

// dialectOf tells whose manners a path is answered with: Chronos', Metronome's, or with "" Marathon's.
func dialectOf(path string) core.Dialect {
	switch {
	case slices.ContainsFunc(chronos.Prefixes, func(p string) bool { return strings.HasPrefix(path, p) }):
		return core.Chronos
	case strings.HasPrefix(path, "/v1/"), strings.HasPrefix(path, "/v0/"), path == "/info", path == "/leader":
		return core.Metronome
	}
	return ""
}

// dialectRoutes are those of the APIs of jobs. Their handlers judge rights by the job.
func dialectRoutes(cfg chronos.Config) []Route {
	all := []Route{
		{Method: "GET", Pattern: "/v1/metrics", Needs: needSystem, handle: (*Server).metronomeMetrics},
		{Method: "GET", Pattern: jobEventsPath, Needs: needAny, handle: (*Server).events},
	}
	for _, prefix := range append([]string{""}, chronos.Prefixes...) {
		all = append(all, Route{Method: "GET", Pattern: prefix + "/leader", Needs: needAny,
			handle: (*Server).getLeader})
	}
	for _, r := range slices.Concat(metronome.Routes(), chronos.Routes(cfg), workflows.Routes()) {
		all = append(all, Route{Method: r.Method, Pattern: r.Pattern, Query: r.Query, handle: asCall(r.Handle)})
	}
	return all
}

// asCall makes a handler of one that knows nothing of this package.
func asCall(handle func(*dialect.Call) error) func(*Server, *request) error {
	return func(s *Server, r *request) error {
		c := &dialect.Call{Request: r.Request(), Response: r.Response(), Vars: r.vars, Actor: r.actor, Dry: r.dry,
			Reader:      jobs.Reader{View: &r.snap.View, Offers: s.cfg.Offers, Now: core.At(s.now()), Sees: r.mayView},
			Definitions: &s.definitions, Body: r.body, Reserve: r.memory().reserveForEncoding,
			VolumeOwner: s.volumeOwner}
		c.Submit = func(cmd machine.Command) (any, error) {
			result, err := s.loop.Submit(c.Request.Context(), r.scoped(cmd))
			if snap := s.loop.Snapshot(); snap != nil && snap.Term == r.snap.Term {
				c.View = &snap.View
			}
			return result, err
		}
		return handle(c)
	}
}

// findRoute is router.find over all APIs. Metronome knows no 405 and no slash at the end.
func (s *Server) findRoute(r *http.Request) (*Route, map[string]string, []string) {
	switch dialectOf(r.URL.Path) {
	case core.Chronos:
		return s.dialects.find(r.Method, r.URL.Path)
	case core.Metronome:
		if strings.HasSuffix(r.URL.Path, "/") {
			return nil, nil, nil
		}
		route, vars, _ := s.dialects.find(r.Method, strings.ReplaceAll(r.URL.Path, "//", "/"))
		return route, vars, nil
	}
	return s.router.findURL(r.Method, r.URL)
}

var errNoRoute = notFound("URI not found")

// refusal is the answer to a request that has failed, in the form of the API that was asked.
func refusal(r *http.Request, err error) (int, any) {
	status, body := toHTTP(err)
	e := &core.Error{Message: body.Message}
	e.Details, _ = body.Details.([]core.Detail)
	var own *dialect.Refusal
	switch {
	case errors.As(err, &own):
		return own.Status, own.Body
	case errors.Is(err, dialect.ErrMediaType):
		status, e.Message = http.StatusUnsupportedMediaType, "Expecting text/json or application/json body"
	case errors.Is(err, errNoRoute):
		e.Message = "Unknown route."
	}
	switch dialectOf(r.URL.Path) {
	case core.Chronos:
		return chronos.Refuse(r, status, e)
	case core.Metronome:
		return metronome.Refuse(r, status, e)
	}
	return status, body
}

func (s *Server) metronomeMetrics(r *request) error {
	return r.answer(http.StatusOK, s.stats.to.JSONAs("metronome"))
}

// AsChronos lets pages of all sites read the answers of Chronos' routes, as Chronos does. That is for a port that was
// opened to stand in for Chronos: on others no page reads definitions unless the operator has allowed it (S10).
func AsChronos(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if dialectOf(r.URL.Path) == core.Chronos {
			w.Header().Set("Access-Control-Allow-Origin", "*")
		}
		next.ServeHTTP(w, r)
	})
}
