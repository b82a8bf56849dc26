package handlers

import (
	"crypto/rand"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"
	"go.uber.org/zap"

	"stadion/marathonapi/ui"
)

// newUI returns the handler of the web UI, which calls the API routes in process.
func (s *Server) newUI() http.Handler {
	api := echo.New()
	api.HTTPErrorHandler = s.handleError
	api.Use(s.takeTurns)
	api.Any("/*", s.dispatch)

	return &ui.Handler{
		API:      api,
		Secret:   s.cfg.SecretPattern,
		Exec:     s.cfg.Exec,
		LogError: s.handlePageError,
	}
}

// handlePageError returns the HTTP status for an error in a UI page. For a server error, it also logs the error and
// returns a request ID with which an operator can find the log entry.
func (s *Server) handlePageError(r *http.Request, err error) (code int, id string) {
	code, _ = toHTTPError(err)
	if code >= http.StatusInternalServerError && r.Context().Err() == nil {
		id = rand.Text()[:8]
		s.log.Warn("failed to render a UI page", zap.String("request", id), zap.String("path", r.URL.Path),
			zap.Error(err))
	}
	return code, id
}

// redirectToUI redirects to the web UI with a relative URL, so that it works behind a proxy that adds a path prefix.
var redirectToUI = redirectTo("./ui/")

// redirectRoot redirects / to the web UI with an absolute URL, as Marathon does. Behind a proxy, it uses a relative URL
// instead, because the proxy may add a path prefix or terminate TLS.
func (s *Server) redirectRoot(r *request) error {
	for name := range r.Request().Header {
		if name == "Forwarded" || strings.HasPrefix(name, "X-Forwarded-") {
			return redirectToUI(s, r)
		}
	}
	s.setLocation(r, "/ui/")
	return r.NoContent(http.StatusFound)
}

// serveUI handles /ui and all paths below it.
func (s *Server) serveUI(r *request) error {
	if r.Request().URL.Path == "/ui" {
		return redirectToUI(s, r)
	}
	s.ui.ServeHTTP(r.Response(), r.Request())
	return nil
}

func fileNotFound(*Server, *request) error { return notFound("URI not found") }
