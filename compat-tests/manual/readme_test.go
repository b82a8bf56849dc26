package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"stadion/compat-tests/harness"
)

const repositoryDir = "../.."

// checkout is a directory in which "make run" starts the binary under test.
type checkout struct {
	t       *testing.T
	dir     string
	url     string // the server
	gateway string // ":PORT"
	args    string
	sh      *shell
	make    *harness.Process
}

func newCheckout(t *testing.T) *checkout {
	for _, program := range []string{"bash", "curl", "make"} {
		harness.RequireProgram(t, program)
	}
	ports := harness.NewPorts(t)
	port := strconv.Itoa(ports.Next(t))
	c := &checkout{t: t, dir: t.TempDir(), url: "http://127.0.0.1:" + port, gateway: fmt.Sprint(":", ports.Next(t))}
	c.args = fmt.Sprintf("--http_port %s --gateway_http 127.0.0.1%s --gateway_dns 127.0.0.1:0 --resources '%s'",
		port, c.gateway, ports.Resources())

	harness.NoError(t, os.Mkdir(filepath.Join(c.dir, "bin"), 0o755))
	for name, target := range map[string]string{"bin/stadion": harness.Binary(t), "Makefile": repositoryDir + "/Makefile",
		"cmd": repositoryDir + "/cmd"} {
		target, err := filepath.Abs(target)
		harness.NoError(t, err)
		harness.NoError(t, os.Symlink(target, filepath.Join(c.dir, name)))
	}

	c.sh = startShell(t, c.dir, c.url, ":8090", c.gateway)
	return c
}

// run starts "make run" without its build, and returns the standard output as soon as it contains lastWords.
func (c *checkout) run(lastWords string) (output string) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "stdout")
	env := []string{"XDG_STATE_HOME=" + c.dir, "STADION_URL=" + c.url, "MAKEFLAGS="}
	c.make = harness.StartBinary(c.t, "/bin/sh", env, "-c", `exec make --no-print-directory -C "$0" -o build run ARGS="$1" >"$2"`,
		c.dir, c.args, file)

	harness.Await(c.t, harness.ReadyTimeout, "make run prints "+lastWords, func() (bool, string) {
		data, _ := os.ReadFile(file) // The shell may not have created the file yet.
		output = string(data)
		return strings.Contains(output, lastWords), output
	})
	return output
}

// interrupt presses Ctrl-C and checks that no process remains.
func (c *checkout) interrupt() {
	c.t.Helper()
	harness.NoError(c.t, syscall.Kill(-c.make.Pid(), syscall.SIGINT))
	c.make.Wait()
	harness.AwaitNoProcesses(c.t, filepath.Join(c.dir, "stadion"), harness.StopTimeout)
}

func TestReadmeQuickStart(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile(repositoryDir + "/README.md")
	harness.NoError(t, err)
	p, err := parsePage(string(readme))
	harness.NoError(t, err)

	c := newCheckout(t)
	output := c.run("what went wrong\n")
	if want := fmt.Sprintf("Web UI:  %s\nShop:    http://web-shop.localhost%s\n", c.url, c.gateway); !strings.HasPrefix(output, want) {
		t.Errorf("make run printed:\n%s\nwant it to start with:\n%s", output, want)
	}
	if log := c.make.Stderr(); strings.Contains(log, "\tinfo\t") {
		t.Errorf("make run logged more than warnings:\n%s", log)
	}

	suggestions := regexp.MustCompile(`(?m)^  (bin/stadion .*?) +#`).FindAllStringSubmatch(output, -1)
	if len(suggestions) != 3 {
		t.Errorf("make run suggested %d commands, want 3:\n%s", len(suggestions), output)
	}
	for _, suggestion := range suggestions {
		if !strings.Contains(string(readme), "$ "+suggestion[1]) {
			t.Errorf("the README lacks the suggested command %q", suggestion[1])
		}
	}

	runConsole(t, c.sh, "$ curl -s http://web-shop.localhost:8090", `costs \$12\.`, `Tickets sold: [1-9]`)
	for _, s := range p.steps {
		harness.NoError(t, runBlock(c.sh, s))
	}
	runConsole(t, c.sh, "$ curl -s http://web-shop.localhost:8090", `costs \$9\.`)
	runConsole(t, c.sh, "$ curl -s 127.0.0.1:8080/ui/apps/shop/web", `(?s)>v4</a> <span>Live<.*rolled back to v2.*PRICE must be a number`,
		`data-key="requests"`)
	runConsole(t, c.sh, "$ stadion why http://web-shop.localhost:8090/", `is served by /shop/web\.`, `PRICE must be a number`)
	runConsole(t, c.sh, "$ stadion why http://nope.localhost:8090   # exits with 2", `no app or pod with a route for http://nope`)
	runConsole(t, c.sh, "$ stadion history /shop", `created the job /shop/report`)
	runConsole(t, c.sh, "$ curl -s http://db-shop.localhost:8090", `the shop's database`)
	runConsole(t, c.sh, "$ curl -sX POST 127.0.0.1:8080/v1/jobs/shop.report/runs\n$ stadion logs shop.report", `Tickets sold: [1-9]`)
	c.interrupt()
}

func TestMakeRunKeepsChanges_Slow(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.run("what went wrong\n")
	runConsole(t, c.sh, "$ curl -s http://web-shop.localhost:8090", `Tickets sold: [1-9]`)
	runConsole(t, c.sh, "$ stadion set /shop/web env.PRICE=7 --steady 0s")
	c.interrupt()

	c.args += " --agents 2"
	c.run("what went wrong\n")
	runConsole(t, c.sh, "$ curl -s http://web-shop.localhost:8090", `costs \$7\.`, `Tickets sold`)
	runConsole(t, c.sh, "$ stadion logs /shop/db", `Found [1-9]\d* orders`)
	runConsole(t, c.sh, "$ stadion delete /shop --yes --force") // The job runs every minute, so it may be active.
	c.interrupt()

	c.run("was deleted")
	runConsole(t, c.sh, "$ curl -s 127.0.0.1:8080/v2/apps", `"apps":\[\]`)
	c.interrupt()

	if _, err := os.Stat(filepath.Join(c.dir, "stadion", "dev")); err == nil {
		t.Error("make run used the data directory of a plain stadion dev")
	}
}
