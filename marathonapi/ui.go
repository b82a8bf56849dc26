package marathonapi

import (
	"crypto/rand"
	"net/http"
	"strings"

	"github.com/labstack/echo/v4"
	"go.uber.org/zap"

	"stadion/marathonapi/ui"
)

// newUI makes the web UI, a client of the routes.
func (s *Server) newUI() http.Handler {
	api := echo.New()
	api.HTTPErrorHandler = s.onError
	api.Any("/*", s.dispatch)
	return &ui.Handler{API: api, Secret: s.cfg.Secret, Exec: s.cfg.Exec, Failed: s.pageFailed}
}

// pageFailed gives an error that is not the user's an id, by which an operator finds it in the log (U-18).
func (s *Server) pageFailed(r *http.Request, err error) (code int, id string) {
	if code, _ = toHTTP(err); code >= http.StatusInternalServerError && r.Context().Err() == nil {
		id = rand.Text()[:8]
		s.log.Warn("page failed", zap.String("request", id), zap.String("path", r.URL.Path), zap.Error(err))
	}
	return code, id
}

// toUI is relative, for proxies with a prefix (U-07).
var toUI = redirectTo("./ui/")

// rootToUI redirects / to the web UI with an absolute URL, as Marathon does. Behind a proxy, which may add a prefix
// or terminate TLS, the URL is relative.
func (s *Server) rootToUI(r *request) error {
	for name := range r.Request().Header {
		if name == "Forwarded" || strings.HasPrefix(name, "X-Forwarded-") {
			return toUI(s, r)
		}
	}
	s.located(r, "/ui/")
	return r.NoContent(http.StatusFound)
}

// page is everything below /ui (http-api.md 3.1).
func (s *Server) page(r *request) error {
	if r.Request().URL.Path == "/ui" {
		return toUI(s, r)
	}
	s.ui.ServeHTTP(r.Response(), r.Request())
	return nil
}

func noFile(*Server, *request) error { return notFound("URI not found") }
