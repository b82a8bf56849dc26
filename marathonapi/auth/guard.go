package auth

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/rebinding"
)

const (
	// revalidationInterval is the time between checks of the credentials of an open stream or a slow request.
	revalidationInterval = time.Second
	// maxUnverifiedBytes limits each value that an anonymous client can write to the audit log.
	maxUnverifiedBytes = 300
)

// Guard is the outermost HTTP handler on both leaders and standbys. It rejects cross-site writes, authenticates the
// user, and writes the audit log. Permissions are checked later by the API, per ID.
type Guard struct {
	// Authenticator returns the current authenticator. A nil result disables authentication.
	Authenticator func() Authenticator
	Rules         func() *Rules // returns the current permissions; a nil result allows everything
	Audit         *zap.Logger
	Mask          *regexp.Regexp // matches the keys whose values are masked in the audit log; may be nil
	// IsLeader reports whether this server is the leader. A standby does not audit the requests that it forwards,
	// because the leader audits them.
	IsLeader func() bool
	// PublicPaths lists the paths that need no authentication.
	PublicPaths map[string]bool
	// Origins holds the values of --access_control_allow_origin. Pages from these origins may send write requests with
	// their user's credentials.
	Origins []string
	// AllowedHost protects a server without authentication against DNS rebinding. In this attack, a site points its own
	// name to 127.0.0.1, so that its pages pass the same-origin check. If AllowedHost is set, a page may send write
	// requests only if the page's host is AllowedHost, localhost or an IP address. All requests must also have a Host
	// header that no other site can own.
	AllowedHost string
	Next        http.Handler
	// ForwardUnverified forwards a request to the leader. It is called for credentials that only the leader can verify.
	// If this server becomes the leader first, it passes the request to the retry handler instead. If the request
	// cannot be forwarded, it returns false and writes no response.
	ForwardUnverified func(w http.ResponseWriter, r *http.Request, retry http.Handler) bool
	OnRejected        func() // optional: called for each request with invalid credentials
	// HandleUnauthorized may replace the response to a request without valid credentials, for example with a redirect to
	// a login page. It reports whether it has responded. It is optional.
	HandleUnauthorized func(w http.ResponseWriter, r *http.Request) bool

	crossOrigin http.CrossOriginProtection
}

var errCrossOrigin = errors.New("cross-origin write request")

func (g *Guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.isCrossSiteWrite(r) {
		w.Header().Set("X-Frame-Options", "DENY")
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprint(w, `{"message":"Cross-origin write requests are not allowed"}`)
		g.writeAudit(r, Identity{}, http.StatusForbidden, "", &AuditRecord{rejection: errCrossOrigin})
		return
	}

	if g.hasForeignHost(r) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprint(w, `{"message":"Unknown host name. Use localhost or an IP address, or pass this name to --hostname."}`)
		return
	}

	identity, ok := g.authenticate(w, r)
	if !ok {
		return
	}

	if identity.Method == MethodAgent && !isForAgents(r) {
		g.rejectAgent(w, r, identity)
		return
	}

	// Only read requests need this check, because every stream is opened with GET.
	if identity.IsValid != nil && !isWriteMethod(r.Method) {
		ctx, stop := cancelWhenInvalid(r.Context(), identity.IsValid)
		defer stop()
		r = r.WithContext(ctx)
	}

	actor := g.Rules().ActorOf(identity)
	if !IsWebSocket(r) && !isWriteMethod(r.Method) {
		g.Next.ServeHTTP(w, r.WithContext(NewContext(r.Context(), actor, nil)))
		return
	}

	record := &AuditRecord{mask: g.Mask}
	sw := &statusWriter{ResponseWriter: w}
	wasLeading := g.IsLeader()
	sw.writeAudit = sync.OnceFunc(func() {
		if record.isRoutine {
			return
		}
		// If this server became the leader while the request was waiting for an election, it served the request itself
		// and must audit it.
		if wasLeading || g.IsLeader() || sw.status == http.StatusSwitchingProtocols {
			g.writeAudit(r, identity, sw.code(), w.Header().Get("Marathon-Deployment-Id"), record)
		}
	})
	defer sw.writeAudit()

	audited := r.WithContext(NewContext(r.Context(), actor, record))
	audited.Body = g.revalidateBody(r, actor)
	g.Next.ServeHTTP(sw, audited)

	// Flush the response, so that the client does not wait for the audit entry. This needs a Content-Length, because
	// flushing would otherwise switch to chunked encoding.
	if w.Header().Get("Content-Length") != "" {
		_ = http.NewResponseController(w).Flush()
	}
}

// authenticate returns the sender's identity. If it returns false, the request has been rejected or forwarded.
func (g *Guard) authenticate(w http.ResponseWriter, r *http.Request) (Identity, bool) {
	authenticator := g.Authenticator()
	if authenticator == nil || g.PublicPaths[r.URL.Path] {
		return Identity{}, true
	}

	identity, err := authenticator.Authenticate(r)
	if err == nil {
		return identity, true
	}

	isForwarded := errors.Is(err, ErrLeaderOnly) && g.ForwardUnverified != nil && g.ForwardUnverified(w, r, g)
	if !isForwarded {
		g.rejectUnauthorized(w, r, identity, err, authenticator.Challenges())
	}
	return Identity{}, false
}

// cancelWhenInvalid returns a context that is canceled when isValid returns false. The caller must call stop.
func cancelWhenInvalid(parent context.Context, isValid func() bool) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	// Start the goroutine with a timer, because most requests finish before the first check.
	timer := time.AfterFunc(revalidationInterval, func() {
		for isValid() {
			if !ctxtime.Sleep(ctx, revalidationInterval) {
				return
			}
		}
		cancel(core.Errorf(core.Unauthorized, "The server closed the stream, because the token is no longer valid or "+
			"its owner's groups have changed."))
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// isCrossSiteWrite reports whether a browser sent a write request on behalf of another site's page. Such a request is
// dangerous, because the browser attaches its saved password to it. Over plain HTTP, only the Origin header identifies
// the page, so that header must match the host that the browser contacted. Behind a proxy, requestedHost supplies that
// host.
func (g *Guard) isCrossSiteWrite(r *http.Request) bool {
	// Browsers let any page open a WebSocket, and a WebSocket gives shell access to a task. Treat the request as a
	// write, and make no exception for the origins in g.Origins.
	if IsWebSocket(r) {
		r = r.Clone(r.Context())
		r.Method = http.MethodPost
	} else if slices.Contains(g.Origins, "*") || slices.Contains(g.Origins, r.Header.Get("Origin")) {
		return false
	}

	if g.isDNSRebinding(r) {
		return true
	}
	if g.crossOrigin.Check(r) == nil {
		return false
	}

	forwarded := *r
	forwarded.Host = requestedHost(r)
	return forwarded.Host == "" || g.crossOrigin.Check(&forwarded) != nil
}

// requestedHost returns the host that the client of a forwarded request contacted, or "" if it is unknown. A Marathon
// standby does not set X-Forwarded-Host, but it puts its own address in X-Marathon-Via. Both headers can be trusted
// here, because browsers do not let pages of other sites send them.
func requestedHost(r *http.Request) string {
	hosts := r.Header.Get("X-Forwarded-Host")
	if hosts == "" {
		hosts = strings.TrimPrefix(r.Header.Get("X-Marathon-Via"), "1.1 ")
	}
	first, _, _ := strings.Cut(hosts, ",")
	return strings.TrimSpace(first)
}

// isDNSRebinding reports whether a write request comes from a page whose host is not AllowedHost, localhost or an IP
// address.
func (g *Guard) isDNSRebinding(r *http.Request) bool {
	isProtectionOn := g.AllowedHost != "" && g.Authenticator() == nil
	isWriteFromPage := isWriteMethod(r.Method) && r.Header.Get("Origin") != ""
	if !isProtectionOn || !isWriteFromPage {
		return false
	}

	origin, err := url.Parse(r.Header.Get("Origin"))
	if err != nil {
		return true
	}
	host := origin.Hostname()
	isTrusted := net.ParseIP(host) != nil || host == "localhost" || host == g.AllowedHost
	return !isTrusted
}

// hasForeignHost reports whether a request to a server without authentication uses a name that another site could own.
func (g *Guard) hasForeignHost(r *http.Request) bool {
	return g.AllowedHost != "" && g.Authenticator() == nil && rebinding.IsForeignHost(r.Host, g.AllowedHost)
}

// rejectUnauthorized responds with 401. The response is the same for every cause, and only the audit log records the
// cause. A read request without credentials is not audited, because browsers send such a request before they prompt for
// a password.
func (g *Guard) rejectUnauthorized(w http.ResponseWriter, r *http.Request, claimed Identity, cause error,
	challenges []string) {
	w.Header().Set("X-Frame-Options", "DENY")
	if g.HandleUnauthorized == nil || !g.HandleUnauthorized(w, r) {
		for _, challenge := range challenges {
			w.Header().Add("WWW-Authenticate", challenge)
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = fmt.Fprint(w, `{"message":"Unauthorized"}`)
	}

	hasCredentials := !errors.Is(cause, ErrNoCredentials) || r.Header.Get("Authorization") != ""
	if hasCredentials && g.OnRejected != nil {
		g.OnRejected()
	}
	if hasCredentials || isWriteMethod(r.Method) || IsWebSocket(r) {
		g.writeAudit(r, claimed, http.StatusUnauthorized, "", &AuditRecord{rejection: cause})
	}
}

// writeAudit writes the audit log entry for one request. It omits the body and the query, which may contain secrets.
func (g *Guard) writeAudit(r *http.Request, sender Identity, status int, deployment string, record *AuditRecord) {
	user, path := MaskTokens(sender.Name), MaskTokens(r.URL.Path)
	if sender.Method == MethodAgent {
		user = "agent:" + user // An agent may have chosen the name of a user.
	}
	if record.rejection != nil {
		user, path = truncateUnverified(user), truncateUnverified(path)
	}

	fields := []zap.Field{
		zap.String("user", user),
		zap.String("from", r.RemoteAddr),
		zap.String("method", truncateUnverified(r.Method)),
		zap.String("path", path),
		zap.Int("status", status),
	}
	if sender.Token != nil {
		fields = append(fields, zap.String("token", sender.Token.ID))
	}
	if record.rejection != nil {
		fields = append(fields, zap.String("rejected", record.rejection.Error()))
	}
	if via := ForwardedFor(r); len(via) > 0 {
		fields = append(fields, zap.Strings("for", via))
	}
	if reason := Reason(r); reason != "" {
		fields = append(fields, zap.String("reason", reason))
	}
	if deployment != "" {
		fields = append(fields, zap.String("deployment", deployment))
	}
	if record.call != "" {
		fields = append(fields, zap.String("call", MaskTokens(record.call)))
	}
	if record.dryRun {
		fields = append(fields, zap.Bool("dryRun", true))
	}

	entries, omitted := record.Collect()
	if omitted > 0 {
		fields = append(fields, zap.Int("moreChanges", omitted))
	}
	if len(entries) == 0 {
		g.Audit.Info("change", fields...)
	}

	// Each further line repeats the fields of the request, so that a filter for a user or a path finds all of them.
	for n, part := range slices.Collect(slices.Chunk(entries, maxEntries)) {
		line := append(slices.Clone(fields), zap.Reflect("changes", part))
		if n > 0 {
			line = append(line, zap.Int("continued", n))
		}
		g.Audit.Info("change", line...)
	}
}

// truncateUnverified shortens a value that an anonymous client controls, so that such clients cannot quickly fill the
// disk with audit entries.
func truncateUnverified(s string) string {
	if len(s) <= maxUnverifiedBytes {
		return s
	}
	return strings.ToValidUTF8(s[:maxUnverifiedBytes], "") + "…"
}

// ForwardedFor returns the values of X-Forwarded-For for the audit log. If the list is long, it keeps only the end. The
// end is the most reliable part, because proxies append the real address to any addresses that the client has sent.
func ForwardedFor(r *http.Request) []string {
	values := r.Header.Values("X-Forwarded-For")
	if all := strings.Join(values, ", "); len(all) > maxUnverifiedBytes {
		return []string{"…" + strings.ToValidUTF8(all[len(all)-maxUnverifiedBytes:], "")}
	}
	return values
}

// IsWebSocket reports whether r requests a WebSocket. Such a request uses GET, but it must be treated as a write
// because it can run arbitrary commands.
func IsWebSocket(r *http.Request) bool {
	return strings.Contains(strings.ToLower(r.Header.Get("Upgrade")), "websocket")
}

// isWriteMethod reports whether an HTTP method may modify state.
func isWriteMethod(method string) bool {
	return method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions
}

// statusWriter records the status code of a response.
type statusWriter struct {
	http.ResponseWriter
	status     int
	writeAudit func() // writes the audit entry at most once
}

func (w *statusWriter) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
	// Write the audit entry now, because the server may exit before the WebSocket session ends.
	if status == http.StatusSwitchingProtocols {
		w.status = status
		w.writeAudit()
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) code() int {
	if w.status == 0 {
		return http.StatusOK
	}
	return w.status
}

// Unwrap lets http.ResponseController reach the connection.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
