package systemtest

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"
)

// getAs sends a GET request as the given user and returns the status and body.
func (s *subprocess) getAs(user, path string) (int, string) {
	s.t.Helper()
	req, err := http.NewRequest(http.MethodGet, "http://"+s.addr+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	req.SetBasicAuth(user, user)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, err.Error()
	}
	return res.StatusCode, string(b)
}

// Removing a password or permission from its file revokes it, even for open streams. An invalid file is logged and
// changes nothing.
func TestUsersAndPermissionsAreReloaded(t *testing.T) { // S1, S5
	line := func(user string) string {
		h, err := bcrypt.GenerateFromPassword([]byte(user), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%s:%s\n", user, h)
	}
	users, rights := writeTempFile(t, line("alice")+line("bob")), writeTempFile(t, "alice * /\nbob * /\n")
	rewrite := func(file, text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := newCluster(t, 60, 1, "--http_credentials_file", users, "--http_permissions_file", rights).servers[0]
	becomes := func(what, user, path string, want int) {
		t.Helper()
		eventually(t, atMost, what, func() bool { status, _ := s.getAs(user, path); return status == want })
	}
	becomes("alice enters", "alice", "/v2/apps", 200)
	req, err := http.NewRequest(http.MethodGet, "http://"+s.addr+"/v2/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth("alice", "alice")
	req.Header.Set("Accept", "text/event-stream")
	stream, err := http.DefaultClient.Do(req)
	if err != nil || stream.StatusCode != http.StatusOK {
		t.Fatalf("stream: %v %v", stream, err)
	}
	defer func() { _ = stream.Body.Close() }()

	rewrite(users, line("bob"))
	becomes("the revoked password is refused", "alice", "/v2/apps", 401)
	if end, err := io.ReadAll(stream.Body); err != nil || !strings.Contains(string(end), "users have changed") {
		t.Errorf("the open stream ends with %q %v", end, err)
	}
	rewrite(rights, "bob system\n")
	becomes("the revoked right is refused", "bob", "/v2/groups", 403)

	refused := func(n string) func() bool {
		return func() bool {
			_, text := s.getAs("bob", "/metrics/prometheus")
			return strings.Contains(text, "\nmarathon_stadion_files_refused_gauge "+n+"\n")
		}
	}
	rewrite(rights, "bob everything /\n")
	rewrite(users, "bob:no hash\n")
	eventually(t, atMost, "both files are reported", refused("2"))
	if text := s.log(); !strings.Contains(text, "unknown permission") || !strings.Contains(text, "not a bcrypt hash") {
		t.Errorf("the log does not report the unknown permission and the invalid hash: %s", text)
	}
	rewrite(users, line("bob")+line("carol"))
	rewrite(rights, "* view /\nbob system\n")
	eventually(t, atMost, "the corrected files are in force", refused("0"))
	becomes("a new user enters", "carol", "/v2/apps", 200)
}
