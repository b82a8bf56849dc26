package handlers

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/metrics/profiles"
	"stadion/marathonapi/types"
)

// blockedWriteTime is how long a write to the client may take before the request gives up its turn. Most writes only fill a
// buffer, and a long response would otherwise wait for a new turn after each of its chunks.
const blockedWriteTime = time.Millisecond

// pathsWithoutTurn lists the paths that never wait for a turn. Load balancers must get a prompt response from the first four, which
// compute almost nothing. The others mostly wait for etcd, and already run one at a time.
var pathsWithoutTurn = []string{"/ping", "/v2/leader", "/v2/health", types.InstallationPath, types.BackupPath, types.RestorePath}

// requestTurn connects a request to its limits.Turn. It also wraps the body, because a slow client must not hold a turn.
type requestTurn struct {
	io.ReadCloser // the body

	ctx  context.Context
	turn *limits.Turn
	// afterBody takes or resumes the turn when the body has arrived. It is nil unless the request is waiting for its body.
	afterBody func() error
}

// requestTurnKey is the key of the requestTurn in echo's context.
const requestTurnKey = "turn"

// takeTurns lets only a few requests compute at a time. A request takes its turn in awaitTurn, when its route is known.
func (s *Server) takeTurns(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		r := c.Request()
		ctx := r.Context()

		// A controller is part of the leader, and may hold a lock that other requests are waiting for.
		if actor := auth.ActorFromContext(ctx); actor != nil && actor.Identity.Method == auth.MethodController {
			return next(c)
		}

		// If this is an internal request of a UI page, the page must not keep the turn that this request needs.
		defer limits.Pause(ctx)()

		// As in Marathon, a write is carried out even if its sender has left.
		if types.IsWrite(r) {
			ctx = context.WithoutCancel(ctx)
		}
		ctx, turn := s.turns.NewTurn(ctx)
		defer turn.End()
		r = r.WithContext(ctx)
		c.SetRequest(r)
		if !needsTurn(r.URL.Path) {
			return next(c)
		}

		t := &requestTurn{ReadCloser: r.Body, ctx: ctx, turn: turn}
		if r.ContentLength != 0 {
			r.Body = t
		}
		c.Set(requestTurnKey, t)
		c.Response().Writer = &turnWriter{ResponseWriter: c.Response().Writer, request: t}
		return next(c)
	}
}

// needsTurn reports whether the requests for a path take turns. Streams and profiles mostly wait, and have their own limits.
func needsTurn(path string) bool {
	return !slices.Contains(pathsWithoutTurn, path) && !types.IsStreamPath(path) && !strings.HasPrefix(path, profiles.Path)
}

// awaitTurn waits for the request's first turn. If the route has a body, the handler waits when it has read that body instead, so
// that it can still reject a request without receiving it.
func (r *request) awaitTurn(route *Route) error {
	t, takesTurns := r.Get(requestTurnKey).(*requestTurn)
	if !takesTurns {
		return nil
	}

	lane := r.lane(route)
	readsBody := route.Body != nil || route.HasRawBody
	if !readsBody || r.Request().ContentLength == 0 {
		return t.turn.Take(t.ctx, lane)
	}
	t.afterBody = func() error { return t.turn.Take(t.ctx, lane) }
	return nil
}

// isCanceled lets other requests compute if it is their turn, and reports whether the client has left.
func (r *request) isCanceled() bool { return limits.Yield(r.ctx) != nil }

// lane returns the request's lane, which has the form /kind/user/route. The kind comes first, so that the previews of many users
// together delay neither reads nor writes. The route keeps the clients apart that share a user or an address.
func (r *request) lane(route *Route) core.PathID {
	kind := "read"
	if r.dryRun {
		kind = "preview"
	} else if types.IsWrite(r.Request()) {
		kind = "write"
	}

	user := clientIP(r.Request())
	if r.actor != nil && r.actor.Name != "" {
		user = r.actor.Name
	}

	segment := func(name string) string { return strings.ReplaceAll(name, "/", " ") }
	return core.PathID("/" + kind + "/" + segment(user) + "/" + route.Method + segment(route.Pattern))
}

// Read reads the body without a turn, and waits for one at the end of the body.
func (t *requestTurn) Read(p []byte) (int, error) {
	if t.afterBody == nil {
		resume := limits.Pause(t.ctx)
		t.afterBody = func() error {
			resume()
			return nil
		}
	}

	n, err := t.ReadCloser.Read(p)
	if err == nil {
		return n, nil
	}

	afterBody := t.afterBody
	t.afterBody = nil
	if turnErr := afterBody(); turnErr != nil {
		return n, turnErr
	}
	return n, err
}

// turnWriter gives up a request's turn while the client is not ready for the response.
type turnWriter struct {
	http.ResponseWriter
	request *requestTurn
}

func (w *turnWriter) Write(p []byte) (int, error) {
	// A response with a known length has been computed completely.
	if w.Header().Get(echo.HeaderContentLength) != "" {
		w.request.turn.End()
		return w.ResponseWriter.Write(p)
	}

	ctx := w.request.ctx
	_ = limits.Yield(ctx) // If the client has left, the write fails. Otherwise, the response must not be truncated.

	paused := make(chan func(), 1)
	timer := time.AfterFunc(blockedWriteTime, func() { paused <- limits.Pause(ctx) })
	n, err := w.ResponseWriter.Write(p)
	if !timer.Stop() {
		resume := <-paused
		resume()
	}
	return n, err
}

// Unwrap lets http.ResponseController reach the connection.
func (w *turnWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// pausingLoop is a Loop whose callers give up their turn while they wait for the scheduler.
type pausingLoop struct{ Loop }

func (l pausingLoop) Submit(ctx context.Context, cmd machine.Command) (any, error) {
	defer limits.Pause(ctx)()
	return l.Loop.Submit(ctx, cmd)
}
