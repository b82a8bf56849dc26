package manual

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

// runConsole runs a console block, which may be followed by expectations.
func runConsole(t *testing.T, sh *shell, commands string, expectations ...string) {
	t.Helper()
	markdown := "```console\n" + commands + "\n```\n"
	for _, expectation := range expectations {
		markdown += "<!-- expect: " + expectation + " -->\n"
	}
	p, err := parsePage(markdown)
	harness.NoError(t, err)
	harness.NoError(t, runBlock(sh, p.steps[0]))
}

func TestCommandsLinkToTheManual(t *testing.T) {
	t.Parallel()
	permissions := filepath.Join(t.TempDir(), "permissions")
	harness.NoError(t, os.WriteFile(permissions, []byte("ana * /team\nana view /\n"), 0o600))
	server := harness.Dev(t, "--http_credentials", "ana:secret", "--http_permissions_file", permissions)
	sh := startShell(t, t.TempDir(), server.URL)
	link := "^Manual: " + server.URL + "/docs/"
	runConsole(t, sh, `$ export STADION_USER=ana STADION_PASSWORD=secret
$ echo '{"id": "/team/big", "cmd": "sleep 1000", "cpus": 500}' | stadion cluster api POST /v2/apps -
$ stadion why /team/big`, link+"reference-reasons#resources$")
	runConsole(t, sh, `$ echo '{"id": "/team/crash", "cmd": "exit 1", "cpus": 0.1}' | stadion cluster api POST /v2/apps -
$ stadion why /team/crash`, link+"reference-reasons#delay$")
	// A deployment that includes another app always blocks the change. One that only waits for this app is replaced.
	runConsole(t, sh, `$ echo '{"id": "/team/pair", "apps": [{"id": "a", "cmd": "sleep 1000", "cpus": 500},' \
  '{"id": "b", "cmd": "sleep 1000", "cpus": 500}]}' | stadion cluster api POST /v2/groups -
$ stadion scale /team/pair/a 2 # exits with 5`, link+"reference-reasons#deployment$")
	runConsole(t, sh, "$ stadion init /other | stadion deploy - # exits with 4", link+"reference-permissions$")
	runConsole(t, sh, "$ curl -su ana:secret 127.0.0.1:8080/ui/apps/team/big",
		`href="\.\./\.\./\.\./docs/reference-reasons#resources"`)
	runConsole(t, sh, `$ curl -so /dev/null -w '%{http_code}' 127.0.0.1:8080/docs/`, "^401$")
}

func TestManualIsServedWithoutALeader(t *testing.T) {
	t.Parallel()
	etcd, ports, dir := harness.StartEtcdCluster(t, 1), harness.NewPorts(t), t.TempDir()
	_, master := harness.Minimesos(t, dir)
	startServer := func(port string) *harness.Process {
		return harness.Start(t, "server", "--etcd_endpoints", etcd.Endpoints[0], "--master", master, "--hostname",
			"127.0.0.1", "--http_address", "127.0.0.1", "--http_port", port)
	}
	leader := startServer(strconv.Itoa(ports.Next(t)))
	leader.Ready()
	port := strconv.Itoa(ports.Next(t))
	startServer(port)
	standby := harness.NewAPI(t, "http://127.0.0.1:"+port)
	harness.Await(t, harness.ReadyTimeout, "the standby knows the leader", func() (bool, string) {
		response, err := standby.Try(http.MethodGet, "/v2/leader", nil)
		return err == nil && strings.Contains(string(response.Body), `"leader"`),
			fmt.Sprint(string(response.Body), err)
	})
	etcd.Stop(0)
	leader.Kill()
	for path, want := range map[string]string{"/docs/reference-reasons": "Reasons for waiting",
		"/docs/?q=safe+mode": `href="faults#safe-mode"`, "/docs/static/stadion.css": "--link",
		"/docs/packaging/chart/alerts.yaml": "alert:"} {
		response, err := standby.Try(http.MethodGet, path, nil)
		if err != nil || !strings.Contains(string(response.Body), want) {
			t.Errorf("GET %s = %.200s, %v, want a body with %q", path, response.Body, err, want)
		}
	}
}
