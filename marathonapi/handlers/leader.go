package handlers

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strconv"

	"stadion/core"
	"stadion/core/redact"
	"stadion/marathonapi/restoration"
)

type leaderAliasKey struct{}

// WithLeaderAlias returns a context in which the responses in Marathon's format name the leader by another host:port.
func WithLeaderAlias(ctx context.Context, address string) context.Context {
	return context.WithValue(ctx, leaderAliasKey{}, address)
}

// leaderAlias returns the address from WithLeaderAlias, and whether the request has one.
func leaderAlias(r *http.Request) (string, bool) {
	alias, hasAlias := r.Context().Value(leaderAliasKey{}).(string)
	return alias, hasAlias
}

// reportedLeader returns the host:port by which a client knows the leader, and whether there is a leader.
func (s *Server) reportedLeader(r *request) (string, bool) {
	if alias, hasAlias := leaderAlias(r.Request()); hasAlias {
		return alias, true
	}
	return s.leader.Leader()
}

// reportedPorts returns the leader's HTTP and HTTPS ports. The one that belongs to its name agrees with reportedLeader.
func (s *Server) reportedPorts(r *request) (httpPort, httpsPort int) {
	alias, _ := leaderAlias(r.Request())
	_, digits, _ := net.SplitHostPort(alias)
	port, err := strconv.Atoi(digits)
	switch {
	case err != nil:
		return s.cfg.HTTPPort, s.cfg.HTTPSPort
	case s.cfg.Scheme == "https":
		return s.cfg.HTTPPort, port
	}
	return port, s.cfg.HTTPSPort
}

func (s *Server) getLeader(r *request) error {
	leader, ok := s.reportedLeader(r)
	if !ok {
		return noLeaderError()
	}
	return r.respond(http.StatusOK, map[string]string{"leader": leader})
}

func noLeaderError() error {
	return notFoundDirect("There is no leader")
}

// abdicate handles DELETE /v2/leader.
func (s *Server) abdicate(r *request) error {
	if !s.leader.Leading() {
		return noLeaderError()
	}

	backup, restore := r.QueryParam("backup"), r.QueryParam("restore")
	if backup != "" || restore != "" {
		if err := r.authorize(needAdministrator); err != nil {
			return err
		}
	}

	for _, uri := range []string{backup, restore} {
		if err := validateBackupURI(uri); err != nil {
			return err
		}
	}

	abdication := Abdication{Backup: backup, Restore: restore, Deploy: func(b *restoration.VerifiedBackup) error {
		_, err := s.restore(r, b, false)
		return err
	}}
	if err := s.leader.Abdicate(r.Request().Context(), abdication); err != nil {
		return err
	}
	return r.respond(http.StatusOK, map[string]any{"message": "Leadership abdicated", "details": []string{}})
}

// validateBackupURI validates the location of a backup, which must have the form file:///path or s3://bucket/key.
func validateBackupURI(uri string) error {
	if uri == "" {
		return nil
	}

	u, err := url.Parse(uri)
	if err != nil {
		return core.NewValidationError("/", "URI has invalid syntax.")
	}

	isLocal := u.Host == "" || u.Host == "localhost"
	hasPath := len(u.Path) >= len("/x")
	isFile := u.Scheme == "file" && isLocal
	isObject := u.Scheme == "s3" && u.Host != ""
	if !hasPath || (!isFile && !isObject) {
		return core.NewValidationError("/", "Invalid URI or unsupported scheme: "+redact.String(uri))
	}
	return nil
}
