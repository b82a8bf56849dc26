package handlers

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzhttp"
	"github.com/klauspost/compress/gzip"
	"github.com/labstack/echo/v4"

	"stadion/marathonapi/types"
)

// middleware returns the middleware chain, outermost first.
func (s *Server) middleware() []echo.MiddlewareFunc {
	chain := []echo.MiddlewareFunc{s.stats.middleware}
	if s.cfg.MaxConcurrent > 0 {
		chain = append(chain, s.limitConcurrency)
	}
	chain = append(chain, s.setHeaders, s.takeTurns, s.limitBody, s.limitMemory)
	if !s.cfg.NoCompression {
		chain = append(chain, compress)
	}
	return chain
}

// withGzip compresses the responses of a handler. It is faster than compress/gzip, which echo's middleware uses. NewWrapper
// fails only for invalid options.
var withGzip, _ = gzhttp.NewWrapper(gzhttp.CompressionLevel(gzip.BestSpeed), gzhttp.MinSize(compressionMinLength),
	gzhttp.EnableZstd(false), gzhttp.ContentTypeFilter(gzhttp.CompressAllContentTypeFilter))

// compress compresses a response with gzip if the client accepts that.
func compress(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) (err error) {
		if skipsCompression(c) {
			return next(c)
		}

		// The response for an error is written after this function has returned, when the compressor is already closed.
		response := c.Response()
		plain := response.Writer
		defer func() { response.Writer = plain }()

		withGzip(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			response.Writer = w
			err = next(c)
		}))(plain, c.Request())
		return err
	}
}

// skipsCompression reports whether a response must be sent uncompressed. As in Marathon, only responses to reads are
// compressed. Streams are never compressed, and neither are the responses of the job APIs, because the go-metronome
// client cannot read compressed responses.
func skipsCompression(c echo.Context) bool {
	r := c.Request()
	isJobAPI := dialectOf(r.URL.Path) != ""
	return !types.IsRead(r.Method, r.URL.Path) || types.IsStreamPath(r.URL.Path) || isJobAPI
}

// limitConcurrency limits the number of requests in progress and rejects additional requests with 503. Streams are
// long-lived, so they are not counted here and have separate limits.
func (s *Server) limitConcurrency(next echo.HandlerFunc) echo.HandlerFunc {
	limit := int64(s.cfg.MaxConcurrent)
	return func(c echo.Context) error {
		if types.IsStreamPath(c.Request().URL.Path) {
			return next(c)
		}

		defer s.inflight.Add(-1)
		if s.inflight.Add(1) > limit {
			return c.String(http.StatusServiceUnavailable,
				fmt.Sprintf("Too many concurrent requests! Allowed: %d.", limit))
		}
		return next(c)
	}
}

// setHeaders sets the headers that every response carries.
func (s *Server) setHeaders(next echo.HandlerFunc) echo.HandlerFunc {
	leader := s.cfg.Scheme + "://" + s.cfg.HostPort
	return func(c echo.Context) error {
		h := c.Response().Header()
		h.Set("Cache-Control", "no-cache, no-store, must-revalidate")
		h.Set("Pragma", "no-cache")
		h.Set("Expires", "0")
		h.Set("X-Marathon-Leader", leader)
		if alias, hasAlias := leaderAlias(c.Request()); hasAlias {
			h.Set("X-Marathon-Leader", s.cfg.Scheme+"://"+alias)
		}
		h.Set("X-Frame-Options", "DENY")
		h.Set("X-XSS-Protection", "1; mode=block")
		s.setCORSHeaders(c.Request(), h)
		return next(c)
	}
}

// setCORSHeaders sets the CORS headers if the request's origin is allowed.
func (s *Server) setCORSHeaders(r *http.Request, h http.Header) {
	if len(s.cfg.AllowOrigins) == 0 {
		return
	}

	origin := r.Header.Get("Origin")
	h.Add("Vary", "Origin")
	switch {
	case slices.Contains(s.cfg.AllowOrigins, "*"):
		h.Set("Access-Control-Allow-Origin", "*")
	case origin != "" && slices.Contains(s.cfg.AllowOrigins, origin):
		h.Set("Access-Control-Allow-Origin", origin)
	default:
		return
	}

	if requested := r.Header.Values("Access-Control-Request-Headers"); len(requested) > 0 {
		h.Set("Access-Control-Allow-Headers", strings.Join(requested, ", "))
	}
	h.Set("Access-Control-Allow-Methods", "GET, HEAD, OPTIONS")
	h.Set("Access-Control-Max-Age", "86400")
}

// limitBody limits the size of request bodies. A request whose body exceeds the limit fails with 413. As in Marathon,
// Content-Encoding is ignored. A body is never decompressed, so a compressed body is rejected as invalid JSON.
func (s *Server) limitBody(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		if r.ContentLength > s.cfg.MaxBody {
			return &http.MaxBytesError{Limit: s.cfg.MaxBody}
		}
		r.Body = http.MaxBytesReader(c.Response(), r.Body, s.cfg.MaxBody)
		return next(c)
	}
}
