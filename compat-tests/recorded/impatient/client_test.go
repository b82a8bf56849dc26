package impatient

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	pollInterval = time.Second
	// patience is the timeout of scripts that poll or listen.
	patience = 90 * time.Second
)

// client runs one script.
type client struct {
	script
	t       *testing.T
	cluster *cluster
	api     *harness.API
	events  *harness.Stream

	original   []task   // the tasks before the first step
	release    int      // the last release that was sent
	deployment string   // the ID of the last deployment that was started
	responses  []string // see result.Responses
}

func newClient(t *testing.T, c *cluster, s script) *client {
	return &client{script: s, t: t, cluster: c, api: harness.NewAPI(t, c.leader.Load().URL), release: 1}
}

// run performs the steps until one fails, and then waits for the app to settle.
func (c *client) run() result {
	c.original = c.readApp().Tasks

	var r result
	if err := sequence(c.steps...)(c); err != nil {
		r.Failure = err.Error()
	}
	r.Responses = strings.Join(c.responses, ", ")

	r.App = "does not settle"
	if poll(func(a app) bool { return isDeployed(a) && isSettled(a) })(c) == nil {
		r.App = c.describeApp()
	}
	return r
}

func (c *client) readApp() app {
	a, err := c.cluster.readApp(c.appID())
	harness.NoError(c.t, err)
	return a
}

func (c *client) isOriginal(t task) bool {
	return slices.ContainsFunc(c.original, func(original task) bool { return original.ID == t.ID })
}

func (c *client) describeApp() string {
	a := c.readApp()
	if a.ID == "" {
		return "deleted"
	}

	var releases []string
	for _, t := range a.Tasks {
		var version app
		c.api.Get("/v2/apps"+a.ID+"/versions/"+t.Version, &version)
		releases = append(releases, version.Env["RELEASE"])
	}
	slices.Sort(releases)

	return fmt.Sprintf("release %s with tasks of the releases %v", a.Env["RELEASE"], releases)
}

// send requests a change, and returns an error if it is rejected.
func (c *client) send(method, path string, body any) error {
	response := c.api.Do(method, path, body)
	c.responses = append(c.responses, fmt.Sprint(method, " ", response.Status))
	if response.Status >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s", method, path, response.Body)
	}

	c.deployment = response.Header.Get("Marathon-Deployment-Id")
	return nil
}

func (c *client) nextRelease() object {
	c.release++
	return c.definition(c.release)
}

// sleep pauses for a fixed time. An overloaded machine must not fail the test, so each half second also lasts until Stadion has
// started an unrelated app. That normally takes less time. Marathon gets no such allowance.
func (c *client) sleep(duration time.Duration) {
	const tick = 500 * time.Millisecond

	for range duration / tick {
		end := time.Now().Add(tick)
		if !c.cluster.isMarathon {
			c.awaitPlainApp()
		}
		time.Sleep(time.Until(end))
	}
}

// awaitPlainApp waits until an app without labels, ports or checks has started. Concurrent callers share one app.
func (c *client) awaitPlainApp() {
	started := c.cluster.plainApps.Load()

	c.cluster.plainAppMu.Lock()
	defer c.cluster.plainAppMu.Unlock()
	if c.cluster.plainApps.Load() > started {
		return
	}

	id := fmt.Sprint("/plain-", started)
	c.api.Must(http.MethodPost, "/v2/apps", object{"id": id, "cmd": "serve", "cpus": 0.01, "mem": 16, "portDefinitions": []object{}})
	harness.Await(c.t, patience, id+" is deployed", func() (bool, string) {
		a, err := c.cluster.readApp(id)
		return err == nil && isDeployed(a), fmt.Sprint(a, err)
	})

	c.api.Must(http.MethodDelete, "/v2/apps"+id, nil)
	c.cluster.plainApps.Add(1)
}

// awaitEvent reads events until isLast returns true. It fails if the script's deployment does.
func (c *client) awaitEvent(isLast func(harness.Event) bool) error {
	hasFailed := func(e harness.Event) bool { return e.Type == "deployment_failed" && e.Data["id"] == c.deployment }

	last, _ := c.events.Next(patience, "the script's event", func(e harness.Event) bool { return hasFailed(e) || isLast(e) })
	if hasFailed(last) {
		return fmt.Errorf("received %s", last.Type)
	}
	return nil
}
