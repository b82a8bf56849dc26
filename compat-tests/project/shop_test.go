package project

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	vipZone        = ".marathon.l4lb.thisdcos.directory"
	scriptTimeout  = 8 * time.Minute // includes the time to pull images
	requestTimeout = 30 * time.Second
	cleanupTimeout = 2 * time.Minute
)

var (
	serverURL  = flag.String("project.server", "", "URL of the server; by default, the test starts stadion dev")
	gatewayURL = flag.String("project.gateway", "http://127.0.0.1:8090", "URL of a gateway of the group external")
	webImage   = flag.String("project.image", "shop-web:1.0", "NAME:TAG of the web app's image, for use with -project.server")
)

// shop is a copy of the example with an environment of its own.
type shop struct {
	dir    string
	stage  string   // name of the environment, and of its top-level group
	env    []string // variables of the scripts
	orders int      // number of orders placed
	day    string   // name of the last dump
	guide  *guide   // the steps that remain
	laptop *laptop  // nil on an existing cluster
}

func newShop(t *testing.T) *shop {
	if *serverURL == "" && os.Getenv("DOCKER_TESTS") != "required" {
		t.Skip("set -project.server, or run make test-e2e E2E=docker")
	}

	bin := t.TempDir()
	binary, err := filepath.Abs(harness.Binary(t))
	harness.NoError(t, err)
	harness.NoError(t, os.Symlink(binary, filepath.Join(bin, "stadion")))

	s := &shop{dir: t.TempDir(), stage: "shoptest" + strings.ToLower(rand.Text()[:6])}
	s.env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "STAGE="+s.stage, "FIRST_PASSWORD="+rand.Text())
	s.guide, _ = readGuide(t)

	server, image := *serverURL, *webImage
	if server == "" {
		image = s.stage + ":1.0"
		loadImages(t)
		s.follow(t, "stadion init", "shop-web:1.0", image)
		t.Cleanup(func() { harness.Run(t, "", "docker", "rmi", "--force", image, s.stage+":next") })

		s.laptop = startLaptop(t)
		server = s.laptop.process.Ready()
	} else {
		// The caller has provided the image, and this machine may have no Docker.
		s.follow(t, "stadion init", "docker build", "# docker build")
	}
	s.dir = filepath.Join(s.dir, "shop")

	parts := requireOutput(t, image, `^(.+):([\w.-]+)$`)
	s.env = append(s.env, "STADION_URL="+server, "IMAGE="+parts[1], "TAG="+parts[2])
	s.run(t, `sed "s/staging/$STAGE/; s|^image:.*|image: $IMAGE|" environments/staging.yaml >environments/$STAGE.yaml`)

	// A scheduled dump during the test would replace the dump that the test restores.
	distantHour := (time.Now().UTC().Hour() + 12) % 24
	s.run(t, fmt.Sprintf(`sed -i 's/cron: "0 2 /cron: "0 %d /' apps/dump.yaml`, distantHour))

	t.Cleanup(func() { s.cleanUpAfterFailure(t) })
	return s
}

// cleanUpAfterFailure logs the state of the shop and deletes it. Any of its parts may be missing.
func (s *shop) cleanUpAfterFailure(t *testing.T) {
	if !t.Failed() {
		return
	}

	output, _ := s.try(`set +e
		for name in db backup redis web worker nginx dump restore; do
			stadion why /$STAGE/shop/$name && stadion logs /$STAGE/shop/$name --tail 15
		done
		stadion delete /$STAGE --yes --force
		for name in db db-next backup redis; do stadion secret delete $STAGE/shop/$name --yes --force; done`)
	t.Log(output)
}

// try runs a shell script in the shop's directory, and returns its stdout and stderr.
func (s *shop) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()

	cmd := exec.CommandContext(ctx, "sh", "-euc", script)
	cmd.Dir, cmd.Env = s.dir, s.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// run is like try, but logs the output and requires success.
func (s *shop) run(t *testing.T, script string) string {
	t.Helper()
	output, err := s.try(script)
	t.Logf("$ %s\n%s", script, output)
	harness.NoError(t, err)
	return output
}

// follow runs the page's next block, which must contain the phrase. It checks and returns the output.
func (s *shop) follow(t *testing.T, phrase string, replacements ...string) string {
	t.Helper()
	b := s.guide.next(t, phrase)
	output := s.run(t, s.adapt(b, replacements...))
	b.checkOutput(t, output)
	return output
}

// adapt returns the script of a block with the test's environment, tag and gateway in place of those on the page.
func (s *shop) adapt(b block, replacements ...string) string {
	return b.replace(append(replacements, "staging", s.stage, " 1.0", " $TAG",
		"http://staging.shop.localhost:8090", "-sS -H Host:$STAGE.shop.localhost "+strings.TrimSuffix(*gatewayURL, "/"))...)
}

// expect sends a request such as "GET /" through the gateway, and matches the response against a regular expression. It does not
// retry, because users must be served as soon as a command has reported success.
func (s *shop) expect(t *testing.T, request, pattern string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, strings.TrimSuffix(*gatewayURL, "/")+path, nil)
	harness.NoError(t, err)
	r.Host, r.Close = s.stage+".shop.localhost", true

	response, err := (&http.Client{Timeout: requestTimeout}).Do(r)
	harness.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	harness.NoError(t, err)

	requireOutput(t, fmt.Sprintf("%s: %d %s", request, response.StatusCode, body), ": 200 "+pattern+`\n$`)
}
