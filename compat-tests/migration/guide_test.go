package migration

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"stadion/compat-tests/harness"
)

// guide runs the shell commands of one section of the migration guide in order.
type guide struct {
	*cluster
	dir, marathonURL string
	port             int      // port of the server that the guide starts
	blocks           []string // code blocks that have not been run yet
}

var shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")

// openGuide loads the commands of one section of the guide. The test fails if it finishes without running all of them.
func (c *cluster) openGuide(section, marathonURL string) *guide {
	for _, name := range []string{"bash", "curl", "jq"} {
		harness.RequireProgram(c.T, name)
	}
	page, err := os.ReadFile("../../cmd/stadion/docs/special-installations.md")
	harness.NoError(c, err)
	_, text, _ := strings.Cut(string(page), "\n## "+section+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	g := &guide{cluster: c, dir: c.TempDir(), marathonURL: marathonURL, port: c.ports.Next(c)}
	for _, block := range shellBlock.FindAllStringSubmatch(text, -1) {
		g.blocks = append(g.blocks, block[1])
	}
	harness.NoError(c, os.Symlink(harness.Binary(c), filepath.Join(g.dir, "stadion")))
	harness.NoError(c, os.WriteFile(filepath.Join(g.dir, "hostname"), []byte("#!/bin/sh\necho 127.0.0.1\n"), 0o755))
	harness.NoError(c, os.WriteFile(filepath.Join(g.dir, "sudo"), []byte("#!/bin/sh\nexec \"$@\"\n"), 0o755))
	c.Cleanup(func() {
		if len(g.blocks) > 0 && !c.Failed() {
			c.Errorf("these commands have not been run: %q", g.blocks)
		}
	})
	return g
}

// prependReadme makes the README's commands that only read a Marathon the next block.
func (g *guide) prependReadme() {
	page, err := os.ReadFile("../../README.md")
	harness.NoError(g, err)
	_, text, _ := strings.Cut(string(page), "\n## Migrate\n")
	block := shellBlock.FindStringSubmatch(text)
	if block == nil {
		g.Fatal("the README's section Migrate has no sh block")
	}
	g.blocks = slices.Insert(g.blocks, 0, block[1])
}

// next returns the next code block with the test's addresses substituted. The block must start with prefix.
func (g *guide) next(prefix string) string {
	g.Helper()
	if len(g.blocks) == 0 || !strings.HasPrefix(g.blocks[0], prefix) {
		g.Fatalf("the guide continues with %q, not with %q", g.blocks, prefix)
	}
	block := g.blocks[0]
	g.blocks = g.blocks[1:]
	return strings.NewReplacer("http://marathon:8080", g.marathonURL, "http://$(hostname -f):8080", g.marathonURL,
		"http://etcd1:2379", g.etcd.Endpoint,
		"http://stadion:8080", fmt.Sprint("http://127.0.0.1:", g.port),
		"zk://mesos1:2181/mesos", g.master).Replace(block)
}

func (g *guide) path() string { return "PATH=" + g.dir + ":" + os.Getenv("PATH") }

// run runs the next block and returns its output.
func (g *guide) run(prefix string) string {
	g.Helper()
	block := g.next(prefix)
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", block)
	cmd.Dir, cmd.Env = g.dir, append(os.Environ(), g.path())
	cmd.Stdin = strings.NewReader("yes\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		g.Fatalf("running %s: %v\n%s", block, err, out)
	}
	return string(out)
}

// start runs a shell command in the background. A server listens on the given port.
func (g *guide) start(command string, port int) *harness.Process {
	return harness.StartBinary(g, "/bin/bash", []string{g.path(), "MARATHON_HTTP_ADDRESS=127.0.0.1",
		fmt.Sprint("MARATHON_HTTP_PORT=", port)}, "-c", "exec "+command)
}

// changeDefinitions makes one change of every kind that a revert has to reapply. It stops as many tasks as it starts.
func changeDefinitions(t *testing.T, api *harness.API) {
	api.Must(http.MethodPut, "/v2/apps/alone", object{"instances": 2})
	api.Must(http.MethodPost, "/v2/pods", sleepingPod("/fresh/pod"))
	api.Must(http.MethodPost, "/v2/groups", object{"id": "/empty", "dependencies": []string{"/shop"}})
	api.Must(http.MethodDelete, "/v2/pods/pod", nil)
	api.Must(http.MethodDelete, "/v2/groups/shop/jobs", nil)
	api.AwaitDeployments(t, limit)
}

// survivors removes the tasks that changeDefinitions stops from pids.
func survivors(pids map[string][]int) map[string][]int {
	for id := range pids {
		if strings.HasPrefix(id, "pod.") || strings.HasPrefix(id, "shop_jobs_pod.") {
			delete(pids, id)
		}
	}
	return pids
}

// testGuideTakeOver follows the guide with two Marathons, and addresses the standby.
func testGuideTakeOver(c *cluster) {
	leader, standby := c.startMarathon(), c.startMarathon()
	deployFixtures(c.T, leader.API)
	before, defined := c.processes(furnishedTasks), definitions(c.T, leader.API)
	g := c.openGuide("Take over without setup", "http://"+standby.address)

	g.prependReadme()
	c.expectPhrases(g.run("sudo stadion takeover rehearse"), "Assessed 7 definitions", "found no problems")

	rehearsal := g.run("stadion takeover rehearse")
	c.expectPhrases(rehearsal, "5 apps, 2 pods, 7 tasks, 1 volume", "GET /v2/pods", "found no problems")
	details := c.expectExit(0, []string{"takeover", "rehearse", "--from", g.marathonURL, "--verbose"},
		"/shop/web", "/shop/jobs/pod", "resident#data#")
	for id := range before {
		if !regexp.MustCompile(`(?m)^task +` + regexp.QuoteMeta(id) + ` .* kept$`).MatchString(details) {
			c.Errorf("the rehearsal does not list %s as kept:\n%s", id, details)
		}
	}
	stored, err := c.etcd.Client.Get(c.Context(), "/marathon/", clientv3.WithPrefix())
	if harness.NoError(c, err); stored.Count > 0 || c.fence() != "" {
		c.Fatalf("the rehearsal stored %d keys and the fence %q", stored.Count, c.fence())
	}

	// The first server runs the command that the rehearsal printed, and the second one the example in the guide.
	printed := regexp.MustCompile(`(?s)stadion server.*?\n\n`).FindString(rehearsal)
	first := g.start(printed, g.port)
	firstAddress := strings.TrimPrefix(first.Ready(), "http://")
	second := g.start(g.next("stadion server"), c.ports.Next(c))
	c.awaitLeader(standby.API, firstAddress)
	if out := g.run("curl"); out != firstAddress+"\n[]" {
		c.Errorf("Marathon's address returns %s", out)
	}
	named := harness.NewAPI(c.T, g.marathonURL).Do(http.MethodGet, "/v2/leader", nil)
	if string(named.Body) != `{"leader":"`+leader.address+`"}` {
		c.Errorf("/v2/leader at Marathon's address returns %s", named.Body)
	}
	c.expectNoRestart(leader.API, before, furnishedTasks)
	c.expectDefinitions(leader.API, defined)

	first.Kill()
	secondAddress := strings.TrimPrefix(second.Ready(), "http://")
	c.awaitLeader(standby.API, secondAddress)
	if got := c.fence(); got != secondAddress {
		c.Errorf("after the failover the fence names %q, want %q", got, secondAddress)
	}
	changeDefinitions(c.T, standby.API)
	changed := definitions(c.T, standby.API)
	if n := leader.terms.Load() + standby.terms.Load(); n != 1 {
		c.Errorf("a Marathon has been the leader %d times, want only the term before the takeover", n)
	}

	c.expectPhrases(g.run("stadion takeover revert"), "delays its first reconciliation (2)", "app /alone",
		"pod /fresh/pod", "group /shop/jobs", "dry run")
	if second.HasExited() || c.fence() == "" {
		c.Fatal("the dry run has stopped the server or removed the fence")
	}
	c.expectPhrases(g.run("stadion takeover revert"), "app /shop/db (1 desired, 0 healthy", "Resume the paused",
		"Marathon is in charge again")
	second.AwaitExit(limit)
	if got := c.fence(); got != "" {
		c.Errorf("after the revert the fence names %q", got)
	}
	c.expectNoRestart(standby.API, survivors(before), furnishedTasks)
	c.expectDefinitions(standby.API, changed)

	restarted := g.start(printed, g.port)
	if code := restarted.AwaitExit(limit); code != exitFlag || c.fence() != "" {
		c.Errorf("a server that is restarted after the revert exits with %d, and the fence is %q", code, c.fence())
	}
}

// startPlainMarathon starts a Stadion server in place of a Marathon that needs no election.
func (c *cluster) startPlainMarathon(port int) (*harness.Process, *harness.API) {
	harness.NoError(c, c.resetStandInIdentity())
	p := harness.Start(c, c.serverArgs(port, "--etcd_prefix", "/marathons-state", "--mesos_leader_ui_url",
		"http://"+c.master, "--reconciliation_initial_delay", "100")...)
	address := p.Ready()
	go c.killUnknownTasks(p, address)
	return p, harness.NewAPI(c, address)
}

func TestGuideImportAndRecover(t *testing.T) {
	t.Parallel()
	c := (&cluster{T: t}).start()
	marathonPort := c.ports.Next(t)
	marathon, old := c.startPlainMarathon(marathonPort)
	deployFixtures(t, old)
	before, defined := c.processes(furnishedTasks), definitions(t, old)
	g := c.openGuide("Import and recover", old.URL)

	if out := g.run("stadion import"); strings.Contains(out, "not taken over") ||
		!strings.Contains(out, " 5 apps, 2 pods, 7 tasks") || !strings.Contains(out, "--mesos_authentication_principal "+principal) {
		t.Errorf("the import prints %s", out)
	}
	marathon.Stop()
	g.run("stadion recover")
	for flag, remedy := range map[string]string{"--mesos_role": "prod", "--framework_name": "marathon",
		"--mesos_authentication_principal": principal} {
		c.expectExit(exitFlag, c.serverArgs(g.port, flag, "other"), "set "+flag+" "+remedy)
	}
	server := g.start(g.next("stadion server"), g.port)
	api := harness.NewAPI(t, server.Ready())
	c.expectNoRestart(api, before, furnishedTasks)
	c.expectDefinitions(api, defined)

	changeDefinitions(t, api)
	changed := definitions(t, api)
	revert := g.start("<<<yes "+g.next("stadion takeover revert"), 0)
	server.AwaitExit(limit)
	_, old = c.startPlainMarathon(marathonPort)
	if code := revert.AwaitExit(limit); code != 0 {
		t.Fatalf("the revert exited with code %d", code)
	}
	c.expectNoRestart(old, survivors(before), furnishedTasks)
	c.expectDefinitions(old, changed)
}

func TestGuideSideBySide(t *testing.T) {
	t.Parallel()
	c := (&cluster{T: t}).start()
	_, old := c.startPlainMarathon(c.ports.Next(t))
	deployFixtures(t, old)
	residentPod := databasePod(0, ".*")
	residentPod["id"] = "/resident-pod"
	old.Must(http.MethodPost, "/v2/pods", residentPod)
	old.AwaitDeployments(t, limit)
	before := c.processes(furnishedTasks)
	g := c.openGuide("Run side by side", old.URL)

	api := harness.NewAPI(t, g.start(g.next("stadion server"), g.port).Ready())
	empty := definitions(t, api)
	g.run("curl -fsS")
	c.expectPhrases(g.run("curl -sS -X PUT"), `"/shop/web"`, `"/shop/db"`, `"/alone"`)
	c.expectDefinitions(api, empty)
	c.expectPhrases(g.run("curl -sS -X PUT"), "deploymentId")
	api.AwaitDeployments(t, limit)
	c.expectDefinitions(api, slices.DeleteFunc(definitions(t, old), func(line string) bool {
		return strings.Contains(line, "/resident")
	}))
	c.processes(2*furnishedTasks - 1)
	now := harness.TaskPids(t, c.workDir)
	for id, pids := range before {
		if !slices.Equal(now[id], pids) {
			t.Errorf("Marathon's task %s had the processes %v and now has %v", id, pids, now[id])
		}
	}
}
