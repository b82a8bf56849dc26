package handlers

import (
	"net/http"
	"slices"

	"github.com/labstack/echo/v4"
	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/events"
	"stadion/marathonapi/types"
)

// Publish passes the events of a batch to the event streams. It never waits for a subscriber.
func (s *Server) Publish(term int64, seq uint64, batch []core.Event) {
	if err := s.eventHub.Publish(term, seq, batch); err != nil {
		s.log.Error("failed to publish events", zap.Error(err))
	}
}

// streamEvents handles GET /v2/events. One of the Accept headers must be exactly text/event-stream. A request may have
// several Accept headers, because event stream libraries repeat the header when a standby redirects them to the leader.
func (s *Server) streamEvents(r *request) error {
	req := r.Request()
	if !slices.Contains(req.Header.Values("Accept"), typeEventStream) || req.Method == http.MethodHead {
		return echo.NewHTTPError(http.StatusMethodNotAllowed)
	}

	eventTypes := r.QueryParams()["event_type"]
	if len(eventTypes) == 0 && req.URL.Path == types.JobEventsPath {
		eventTypes = core.JobEventTypes
	}

	return s.eventHub.Serve(req.Context(), s.eventWriter(r), events.Subscription{
		Types:  eventTypes,
		LastID: req.Header.Get("Last-Event-ID"),
		Actor:  r.actor,
		Remote: clientIP(req),
		Term:   r.snap.Term,
		Master: r.snap.Connection(s.cfg.Engine).MasterURL,
	})
}
