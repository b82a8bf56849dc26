// Package demo is the example shop of "stadion dev --demo". The shop has a web app, a database with a volume, a secret and a
// job. Its programs are part of the stadion binary, so that they need nothing else on the machine.
package demo

import (
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"stadion/cmd/stadion/polling"
	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/client"
)

const (
	secretPath = "shop/db-password"
	// The gateway derives these hosts from the IDs of the apps.
	webHost = "web-shop.localhost"
	dbHost  = "db-shop.localhost"

	startTimeout  = 15 * time.Second // time to wait for the apps before the instructions are printed anyway
	visitInterval = 200 * time.Millisecond
	visitsPerSale = 25
)

var (
	//go:embed apps.json
	appsJSON string
	//go:embed job.json
	jobJSON string
)

// Shop is the example shop in one data directory.
type Shop struct {
	Dir     string    // the data directory of stadion dev
	Gateway string    // host:port of the gateway's HTTP listener
	Out     io.Writer // receives the instructions for the user
}

func (s *Shop) launcher() string { return filepath.Join(s.Dir, "shop.sh") }

// Install writes the script with which the shop's tasks start. The script holds the paths and ports that may differ at each
// start, so that the stored definitions stay valid.
func (s *Shop) Install() error {
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the path of this executable: %w", err)
	}

	script := fmt.Sprintf("exec %s %s %s \"$@\"\n", format.ShellQuote(binary), Command, format.ShellQuote(s.Gateway))
	return os.WriteFile(s.launcher(), []byte(script), 0o600)
}

// Run deploys the shop at the first start, prints the instructions, and then sends visitors until ctx is canceled. The
// argument stadion is the start of a command line for the server at url.
func (s *Shop) Run(ctx context.Context, api *client.Client, url, stadion string) error {
	if err := s.deployOnce(ctx, api); err != nil {
		return fmt.Errorf("deploy the example shop: %w", err)
	}

	web, err := api.App(ctx, "/shop/web")
	if err != nil && !isKind(err, core.NotFound) {
		return fmt.Errorf("read the example shop: %w", err)
	}
	isDeleted := err != nil
	isOpen := !isDeleted && web.Instances > 0 && s.awaitApps(ctx, api)
	if ctx.Err() != nil {
		return ctx.Err()
	}

	fmt.Fprintf(s.Out, "Web UI:  %s\n", url)
	if isDeleted {
		fmt.Fprintf(s.Out, "\nThe app /shop/web was deleted. To start over, press Ctrl-C and delete %s.\n", s.Dir)
		<-ctx.Done()
		return ctx.Err()
	}

	_, port, _ := net.SplitHostPort(s.Gateway) // The gateway listens on this address, so it is valid.
	fmt.Fprintf(s.Out, "Shop:    http://%s:%s\n\n", webHost, port)
	if !isOpen {
		fmt.Fprintf(s.Out, "The shop is not running yet. Details: %s list /shop\n\n", stadion)
	}
	fmt.Fprintf(s.Out, suggestions, stadion)

	s.sendVisitors(ctx)
	return ctx.Err()
}

// suggestions lists the commands of the README's quick start. Its argument is the start of a command line.
const suggestions = `Try these commands in a second terminal. Ctrl-C stops everything.
  %[1]s set /shop/web env.PRICE=9      # release a new version
  %[1]s set /shop/web env.PRICE=free   # release a bad version, which is rolled back
  %[1]s why /shop/web                  # find out what went wrong
`

// deployOnce deploys the shop unless an earlier start has done so. A file records that fact, because a cluster without the
// shop may also be one in which the user has deleted it.
func (s *Shop) deployOnce(ctx context.Context, api *client.Client) error {
	marker := filepath.Join(s.Dir, "shop.deployed")
	if _, err := os.Stat(marker); !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	// If the group exists, it belongs to the user or to a start that was interrupted just before it wrote the file.
	err := api.Get(ctx, "/v2/groups/shop", nil)
	if isKind(err, core.NotFound) {
		err = s.deploy(ctx, api)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(marker, nil, 0o600)
}

// deploy creates the secret, the job and the apps. The apps come last, so that the next start repeats an interrupted call.
func (s *Shop) deploy(ctx context.Context, api *client.Client) error {
	create := func(path string, kind schema.Kind, template string) error {
		definition, err := schema.Variables{"launcher": {Text: s.launcher()}}.Substitute(kind, template)
		if err != nil {
			return err
		}
		return api.Do(ctx, http.MethodPost, path, definition, nil)
	}

	if _, err := api.SetSecret(ctx, secretPath, []byte(rand.Text())); err != nil {
		return err
	}
	if err := create("/v1/jobs", schema.Job, jobJSON); err != nil && !isKind(err, core.Conflict) {
		return err
	}
	return create("/v2/groups", schema.Group, appsJSON)
}

func isKind(err error, kind core.ErrorKind) bool {
	e, ok := errors.AsType[*core.Error](err)
	return ok && e.Kind == kind
}

// awaitApps waits until the shop's apps are ready, and returns false after a timeout.
func (s *Shop) awaitApps(ctx context.Context, api *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	pacer := polling.NewPacer()
	await := func(id core.PathID, host string) bool {
		for !s.isReady(ctx, api, id, host) {
			if !pacer.Pause(ctx, 1) {
				return false
			}
		}
		return true
	}
	return await("/shop/web", webHost) && await("/shop/db", dbHost)
}

// isReady reports whether an app is healthy and responds through the gateway, or whether the user has deleted or suspended it.
func (s *Shop) isReady(ctx context.Context, api *client.Client, id core.PathID, host string) bool {
	app, err := api.App(ctx, id, "app.counts")
	if err != nil {
		return isKind(err, core.NotFound)
	}
	if app.Instances == 0 {
		return true
	}
	if app.TasksHealthy < app.Instances {
		return false
	}

	_, err = call(ctx, s.Gateway, http.MethodGet, host, "/health")
	return err == nil
}

// sendVisitors requests the shop's page through the gateway and sometimes buys a ticket, until ctx is canceled.
func (s *Shop) sendVisitors(ctx context.Context) {
	for visit := 0; ctxtime.Sleep(ctx, visitInterval); visit++ {
		method := http.MethodGet
		if visit%visitsPerSale == 0 {
			method = http.MethodPost
		}
		_, _ = call(ctx, s.Gateway, method, webHost, "/") // The gateway counts the failures, and the web UI shows them.
	}
}
