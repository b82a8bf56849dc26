package cli

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"testing"

	"stadion/compat-tests/harness"
)

var extension = regexp.MustCompile(`^/v2/(status|changes|agents|jobs)|explain|/(logs|exec|files|pause|resume|promote)|dryRun`)

// startMarathonOnlyProxy starts a proxy that hides all extensions to Marathon's API. Apart from the initial feature detection, a
// request for an extension fails the test, because a real Marathon would execute a dry run as a real change.
func startMarathonOnlyProxy(t *testing.T, server string) string {
	target, _ := url.Parse(server)
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !extension.MatchString(r.RequestURI) {
			proxy.ServeHTTP(w, r)
			return
		}
		http.NotFound(w, r)
		// "stadion cluster" begins with the second route, which works without a leader.
		if r.RequestURI != "/v2/status" && r.RequestURI != "/v2/status/installation" {
			t.Errorf("unexpected request %s %s to Marathon, want only the feature detection", r.Method, r.RequestURI)
		}
	}))
	t.Cleanup(front.Close)
	return front.URL
}

// U-33: commands that need only Marathon's API work against Marathon. The other commands report that they need Stadion.
func TestMarathon(t *testing.T) {
	t.Parallel()
	s := newShell(t, startMarathonOnlyProxy(t, harness.Dev(t).URL))
	s.write("web.json", app("/shop/web", `,"labels":{"STADION_VERSION":"v1"}`))
	s.write("pod.yaml", pod)
	s.run("stadion deploy web.json --dry-run", 1, "`--dry-run` requires Stadion, but the server is Marathon 1.11")
	s.run("stadion deploy web.json"+wait+" && stadion scale /shop 2x"+wait, 0, `^127.0.0.1:\d+$`)
	s.run("stadion deploy pod.yaml"+wait+" && stadion scale /shop/pod +1"+wait, 0)
	s.run("stadion deploy web.json"+wait+" && stadion deploy pod.yaml"+wait+" && stadion list shop", 0,
		`^/shop/pod +- +2 of 2`, `^/shop/web +- +2 of 2 +v1`)
	s.run("stadion set /shop/web labels.STADION_VERSION=v2"+wait+" && stadion show web", 0, `TASK_RUNNING +v2`, `v1 → v2`)
	s.run("stadion show web@v1 --diff web", 1, `v1 → v2`)
	s.run("stadion rollback /shop/web", 2, `stadion history /shop/web`)
	s.run("stadion rollback /shop/web v1"+wait+" && stadion restart /shop/web"+wait+" && stadion list web", 0, `2 of 2 +v1`)
	s.until("stadion task list web -o name | wc -l", `^ *2$`)
	s.run("stadion task kill --scale $(stadion task list web -o name | head -1)"+wait, 0, `1 instance of`)
	s.run("stadion task kill /shop/pod && stadion cluster && stadion show web --web", 0, `Marathon 1.11`, `#/apps/%2Fshop%2Fweb`)

	s.run("stadion set /shop/web mem=9999999 --wait --timeout 1s", 3, `step 1 of`)
	s.until("stadion why web", `InsufficientMemory`)
	s.run("stadion why web", 1, "`why` requires Stadion, but the server is Marathon 1.11", "stadion takeover --help")
	s.run("stadion scale /shop/web 2", 5, `--force`)
	s.run("stadion task retry /shop/web && stadion rollback $(stadion deployment list -o name)"+wait, 0)
	s.run("stadion set /shop/web cmd=false --rollback", 1, `requires Stadion`)
	for _, line := range []string{"logs web", "task exec /shop/web", "agent list", "list is:failing", "move /shop --to x",
		"list --watch"} {
		s.run("stadion "+line, 1, `requires Stadion`)
	}
	s.run("stadion delete /shop/pod -y --wait && stadion delete /shop -y --wait && stadion list", 0, `no apps yet`)
}
