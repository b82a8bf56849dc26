package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const tokenTimeout = 2 * time.Minute

// withPassword returns a client for the user ana.
func withPassword(t *testing.T, url string) *harness.API {
	return harness.NewAPI(t, strings.Replace(url, "//", "//ana:secret@", 1))
}

func withToken(t *testing.T, url string, token types.Token) *client.Client {
	t.Helper()
	c, err := client.New([]string{url}, client.Options{Token: client.StaticToken(token.Secret), StreamTimeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func createToken(t *testing.T, api *harness.API, permissions ...string) types.Token {
	t.Helper()
	token, err := api.Client().CreateToken(t.Context(), types.TokenRequest{Name: "ci", Permissions: permissions})
	if err != nil {
		t.Fatalf("CreateToken(%q) = %v, want no error", permissions, err)
	}
	return token
}

func wantStatus(t *testing.T, c *client.Client, want int, method, path string, body any) {
	t.Helper()
	if got, err := c.Send(t.Context(), method, path, body); err != nil || got.Status != want {
		t.Fatalf("%s %s with a token = %v, %v; want %d", method, path, got, err, want)
	}
}

// S6: a standby forwards tokens, a revocation closes forwarded streams, and tokens survive a failover.
func TestTokensOnStandby(t *testing.T) {
	ports := harness.NewPorts(t)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	args := []string{"server", "--master", master, "--etcd_endpoints", harness.StartEtcd(t, ports).Endpoint,
		"--http_address", "127.0.0.1", "--hostname", "127.0.0.1", "--http_credentials", "ana:secret", "--http_port"}
	leader := harness.Start(t, append(args, fmt.Sprint(ports.Next(t)))...)
	leaderURL, port := leader.Ready(), fmt.Sprint(ports.Next(t))
	harness.Start(t, append(args, port)...)
	url := "http://127.0.0.1:" + port
	ana := withPassword(t, url)
	harness.Await(t, tokenTimeout, "the standby forwards requests", func() (bool, string) {
		res, err := ana.Try("GET", "/v2/leader", nil)
		return err == nil && res.Status == 200, fmt.Sprint(err)
	})
	revoked, kept := createToken(t, ana, "view,create /shop", "system"), createToken(t, ana, "view /")
	c := withToken(t, url, revoked)
	wantStatus(t, c, 201, "POST", "/v2/apps", `{"id": "/shop/web", "cmd": "true", "instances": 0}`)
	wantStatus(t, c, 403, "POST", "/v2/apps", `{"id": "/bank/web", "cmd": "true", "instances": 0}`)
	wantStatus(t, c, 200, "GET", "/ping", nil)
	wantStatus(t, c, 200, "GET", "/docs/security", nil)
	wantStatus(t, c, 401, "GET", "/metrics?local=true", nil)
	wantStatus(t, withToken(t, leaderURL, revoked), 200, "GET", "/metrics?local=true", nil)

	ctx, cancel := context.WithTimeout(t.Context(), tokenTimeout)
	defer cancel()
	stream, err := c.OpenStream(ctx, nil, nil)
	if err != nil {
		t.Fatalf("Events() = %v, want a stream", err)
	}
	defer stream.Close()
	ana.Must("DELETE", "/v2/tokens/"+revoked.ID, nil)
	for _, path := range []string{"/v2/apps", "/ping", "/docs/security", "/v2/events"} {
		wantStatus(t, c, 401, "GET", path, nil)
	}
	for err == nil {
		_, err = stream.Next()
	}
	if ctx.Err() != nil {
		t.Error("the event stream stayed open after the revocation")
	}
	if got := ana.Must("GET", "/metrics", nil).Body; !bytes.Contains(got, []byte(`auth.rejected.counter":{"count":4}`)) {
		t.Errorf("GET /metrics = %s, want 4 rejected requests", got)
	}

	leader.Kill()
	harness.Await(t, tokenTimeout, "the new leader accepts the token", func() (bool, string) {
		_, err := withToken(t, url, kept).WhoAmI(t.Context())
		if e, ok := errors.AsType[*core.Error](err); ok && e.Kind == core.Unauthorized {
			t.Fatal("WhoAmI() during the failover = 401, want the token to stay valid")
		}
		return err == nil, fmt.Sprint(err)
	})
	wantStatus(t, c, 401, "GET", "/v2/apps", nil)
}

// A revocation ends a running command and a followed log.
func TestRevocationEndsTaskStreams(t *testing.T) {
	s := harness.Dev(t, "--http_credentials", "ana:secret", "--task_exec")
	ana := withPassword(t, s.URL)
	ana.Must("POST", "/v2/apps", `{"id": "/web", "cmd": "echo started; exec sleep 1000", "cpus": 0.1, "mem": 32}`)
	task, token := ana.RunningTasks(t, "/web", 1)[0], createToken(t, ana, "view,exec /web")
	ctx, cancel := context.WithTimeout(t.Context(), tokenTimeout)
	defer cancel()
	c := withToken(t, s.URL, token)
	log, err := c.Logs(ctx, task, client.LogOptions{Follow: true})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	output, commandOutput := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer commandOutput.Close()
		_, err := c.Exec(ctx, task, core.Process{Command: []string{"sh", "-c", "printf x; exec sleep 1000"},
			Stdout: commandOutput})
		ended <- err
	}()
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatalf("Exec() = %v, want output", <-ended)
	}
	ana.Must("DELETE", "/v2/tokens/"+token.ID, nil)
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "no longer valid") {
		t.Errorf("Exec() = %v, want an error about the token", err)
	}
	if _, _ = io.Copy(io.Discard, log); ctx.Err() != nil {
		t.Error("the log stayed open after the revocation")
	}
}

// Every restore keeps the current tokens, and only a restore with tokens reactivates a revoked token.
func TestRestoreKeepsCurrentTokens(t *testing.T) {
	s := harness.Dev(t, "--http_credentials", "ana:secret")
	ana := withPassword(t, s.URL)
	old := createToken(t, ana, "* /")
	backup, err := withToken(t, s.URL, old).Backup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := withToken(t, s.URL, old).Restore(t.Context(), backup, client.RestoreOptions{WithTokens: true}); err == nil {
		t.Error("Restore() with tokens by an API token = nil, want an error")
	}
	ana.Must("DELETE", "/v2/tokens/"+old.ID, nil)
	for _, c := range []struct {
		withTokens bool
		status     int
		warning    string
	}{{false, 401, "Use --with-tokens to restore"}, {true, 200, "reactivates 1 token"}} {
		later := createToken(t, ana, "view /")
		result, err := ana.Client().Restore(t.Context(), backup, client.RestoreOptions{WithTokens: c.withTokens})
		if err != nil || !strings.Contains(fmt.Sprint(result.Warnings), c.warning) {
			t.Fatalf("Restore() with tokens %t = %q, %v; want the warning %q", c.withTokens, result.Warnings, err, c.warning)
		}
		wantStatus(t, withToken(t, s.URL, old), c.status, "GET", "/v2/apps", nil)
		wantStatus(t, withToken(t, s.URL, later), 200, "GET", "/v2/apps", nil)
	}
}

// A token's secret appears nowhere, even if a client sends it in the wrong place. Its changes are audited.
func TestTokensDoNotLeak(t *testing.T) {
	s := harness.Dev(t, "--http_credentials", "ana:secret", "--logging_level", "debug")
	ana := withPassword(t, s.URL)
	token := createToken(t, ana, "* /")
	c, secret := withToken(t, s.URL, token), token.Secret[len("stadion_")+len(token.ID)+1:][:64]
	if err := c.Do(client.WithReason(t.Context(), token.Secret), "POST", "/v2/apps",
		`{"id": "/web", "cmd": "true", "instances": 0}`, nil); err != nil {
		t.Fatal(err)
	}
	harness.NewAPI(t, strings.Replace(s.URL, "//", "//"+token.Secret+":@", 1)).Must("GET", "/v2/apps", nil, 401)
	harness.CheckAbsent(t, secret, "an error", ana.Must("DELETE", "/v2/tokens/"+token.Secret, nil, 404).Body)
	wantStatus(t, withToken(t, s.URL, types.Token{Secret: token.Secret + "0"}), 401, "GET", "/v2/apps", nil)

	var api struct{ Paths map[string]map[string]any }
	ana.Get("/v2/openapi.json", &api)
	api.Paths["/ui/tokens"] = api.Paths[types.TokensPath]
	for pattern, methods := range api.Paths {
		path := regexp.MustCompile(`\{[^}]+\}`).ReplaceAllString(pattern, "web")
		if methods["get"] != nil && !types.IsStreamPath(path) {
			res, err := c.Send(t.Context(), http.MethodGet, path, nil)
			if err != nil {
				t.Fatal(err)
			}
			harness.CheckAbsent(t, secret, "the response to GET "+path, fmt.Append(res.Body, res.Header))
		}
	}
	backup, err := gzip.NewReader(bytes.NewReader(ana.Must("POST", "/v2/backup", nil).Body))
	if err != nil {
		t.Fatal(err)
	}
	contents := harness.ReadAll(backup, nil)
	if harness.CheckAbsent(t, secret, "the backup", []byte(contents)); !strings.Contains(contents, token.ID) {
		t.Error("the backup does not contain the token's ID")
	}
	ana.Must("DELETE", "/v2/tokens/"+token.ID, nil)
	wantAudited(t, s, `"user":"ana".*"change":"create-token","token":\{"id":"`+token.ID+`".*"permissions":\["\* /"\]`)
	wantAudited(t, s, `"path":"/v2/apps","status":201,"token":"`+token.ID)
	wantAudited(t, s, `"status":401,"rejected":"the token is malformed"`)
	wantAudited(t, s, `"change":"revoke-token","token":\{"id":"`+token.ID)
	s.Stop()
	harness.CheckAbsent(t, secret, "the server's log", []byte(s.Stderr()))
	harness.CheckAbsentFromFiles(t, secret, filepath.Join(s.Dir, "data"))
}
