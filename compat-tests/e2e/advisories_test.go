package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/core"
)

// TestFaultsThatPeersHavePublished checks the kinds in advisories.md that need a whole server and have no other test.
func TestFaultsThatPeersHavePublished(t *testing.T) {
	permissions := filepath.Join(t.TempDir(), "permissions")
	permit := func(rules string) {
		if err := os.WriteFile(permissions, []byte(rules), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	permit("ana * /\n")

	s := harness.Dev(t, "--http_credentials", "ana:secret", "--http_permissions_file", permissions, "--task_exec")
	ana := withPassword(t, s.URL)
	ana.Must("POST", "/v2/apps", `{"id": "/shop-eu/web", "cmd": "sleep 1000", "cpus": 0.1, "mem": 32, "labels": {
		"link": "javascript:attack()", "note": "<script>attack()</script>", "HAPROXY_0_VHOST": "javascript:attack()"}}`)
	task := ana.RunningTasks(t, "/shop-eu/web", 1)[0]

	t.Run("a hidden app looks like a missing one", func(t *testing.T) {
		c := withToken(t, s.URL, createToken(t, ana, "* /shop")) // This ID is a prefix of the app's group.
		for _, request := range []string{"GET /v2/apps/%s", "GET /v2/apps/%s/tasks", "GET /v2/apps/%s/versions", "GET /v2/status/apps/%s",
			"GET /v2/groups/%s", "DELETE /v2/apps/%s", "POST /v2/apps/%s/restart", "DELETE /v2/apps/%s/tasks",
			"DELETE /v2/queue/%s/delay"} {
			send := func(id string) string {
				method, path, _ := strings.Cut(fmt.Sprintf(request, id), " ")
				res, err := c.Send(t.Context(), method, path, nil)
				if err != nil {
					t.Fatal(err)
				}
				return fmt.Sprint(res.Status, strings.ReplaceAll(string(res.Body), id, "ID"))
			}

			if hidden, missing := send("shop-eu/web"), send("shop-eu/wet"); hidden != missing {
				t.Errorf("%s returns %s for a hidden app, but %s for a missing one", request, hidden, missing)
			}
		}
	})

	t.Run("a label runs no script", func(t *testing.T) {
		pages := ""
		for _, path := range []string{"/ui/apps", "/ui/apps/shop-eu/web", "/ui/apps/shop-eu/web?tab=configuration",
			"/ui/edit/shop-eu/web"} {
			pages += string(withPassword(t, s.URL).Must("GET", path, nil).Body)
		}

		if !strings.Contains(pages, "attack()") {
			t.Error("no page shows the labels")
		}
		if strings.Contains(pages, `href="javascript:`) || strings.Contains(pages, "<script>attack") {
			t.Error("a page contains the script of a label")
		}
	})

	t.Run("a redirect stays on the server", func(t *testing.T) {
		for _, path := range []string{"//other.example/..", "//other.example/%2e%2e/ui", "/%5Cother.example/../docs", "/ui//other.example/",
			"/docs//other.example/", "/docs/https:other.example.md", "/docs/https:other.example/"} {
			location := withPassword(t, s.URL).Do("GET", path, nil).Header.Get("Location")
			if u, err := url.Parse(strings.ReplaceAll(location, `\`, "/")); err != nil || u.Scheme+u.Host != "" {
				t.Errorf("GET %s redirects to %s", path, location)
			}
		}
	})

	t.Run("an anonymous body is not read", func(t *testing.T) {
		for _, path := range []string{"/v2/apps", "/v1/jobs", "/ping", "/task-files/a/b"} {
			conn, err := net.Dial("tcp", strings.TrimPrefix(s.URL, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()

			_ = conn.SetDeadline(time.Now().Add(9 * time.Second)) // The server would wait 30 seconds for a body.
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 9000000000\r\n\r\n", path)
			if res, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || res.StatusCode < http.StatusBadRequest {
				t.Errorf("POST %s = %v, %v, want a rejection before the body", path, res, err)
			}
		}
	})

	t.Run("a shell closes when its permission is removed", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), tokenTimeout)
		defer cancel()
		output, stdout := io.Pipe()
		go func() {
			_, err := ana.Client().Exec(ctx, task, core.Process{Command: []string{"sh", "-c", "echo; exec sleep 1000"}, Stdout: stdout})
			stdout.CloseWithError(err)
		}()
		if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
			t.Fatal(err)
		}

		permit("ana view /\n")
		if _, err := io.ReadAll(output); err == nil || !strings.Contains(err.Error(), "permissions have changed") {
			t.Errorf("the shell ended with %v, want an error about the permissions", err)
		}
	})
}
