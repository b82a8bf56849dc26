package marathonapi

import (
	"net/http"
	"slices"

	"github.com/labstack/echo/v4"
	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/events"
)

// Publish hands the events of a batch to the streams. It does not wait for any of them.
func (s *Server) Publish(seq uint64, batch []core.Event) {
	term := int64(0)
	if snap := s.loop.Snapshot(); snap != nil {
		term = snap.Term
		s.samples.note(snap, core.At(s.now()))
	}
	if err := s.streams.Publish(term, seq, batch); err != nil {
		s.log.Error("events lost", zap.Error(err))
	}
}

// events is GET /v2/events. An Accept line must be exactly text/event-stream (http-api.md 11.1); there may be more of
// them, because event stream libraries repeat theirs when a standby sends them to the leader.
func (s *Server) events(r *request) error {
	req := r.Request()
	if !slices.Contains(req.Header.Values("Accept"), typeEvent) || req.Method == http.MethodHead {
		return echo.NewHTTPError(http.StatusMethodNotAllowed)
	}
	types := r.QueryParams()["event_type"]
	if len(types) == 0 && req.URL.Path == jobEventsPath {
		types = core.JobEventTypes
	}
	return s.streams.Serve(req.Context(), s.eventWriter(r), events.Subscription{
		Types: types, LastID: req.Header.Get("Last-Event-ID"), Actor: r.actor,
		Remote: clientIP(req), Term: r.snap.Term, Master: r.snap.Connection(s.cfg.Engine).MasterURL})
}
