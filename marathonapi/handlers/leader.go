package handlers

import (
	"net/http"
	"net/url"

	"stadion/core"
	"stadion/core/redact"
)

func (s *Server) getLeader(r *request) error {
	leader, ok := s.leader.Leader()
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

	abdication := Abdication{Backup: backup, Restore: restore, Deploy: func(b *VerifiedBackup) error {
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
