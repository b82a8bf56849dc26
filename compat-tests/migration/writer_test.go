package migration

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"stadion/compat-tests/harness"
)

// writtenApp is the app that a writer changes. It has no instances.
const writtenApp = "/forgotten"

// writer is a client that was not paused for the takeover.
type writer struct {
	marathon *marathon

	mu           sync.Mutex
	writes       int
	acknowledged []string // the commands that were accepted
}

// write stores a new command. A failure is expected while neither scheduler leads.
func (w *writer) write() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.writes++
	cmd := fmt.Sprintf("sleep %06d", w.writes) // Later commands sort last.
	res, err := w.marathon.Try(http.MethodPut, "/v2/apps"+writtenApp+"?force=true", sleeper(writtenApp, 0, object{"cmd": cmd}))
	if err == nil && res.Status/100 == 2 {
		w.acknowledged = append(w.acknowledged, cmd)
	}
}

// writeEvery writes at an interval until stop is called.
func (w *writer) writeEvery(interval time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-time.After(interval):
				w.write()
			case <-ctx.Done():
				return
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

// expectWrites checks that the history behind api has every acknowledged write, and that the newest one is current.
func (w *writer) expectWrites(api *harness.API) {
	w.mu.Lock()
	defer w.mu.Unlock()

	var list struct{ Versions []string }
	api.Get("/v2/apps"+writtenApp+"/versions", &list)
	isStored := map[string]bool{}
	for _, version := range list.Versions {
		var app struct{ Cmd string }
		api.Get("/v2/apps"+writtenApp+"/versions/"+version, &app)
		isStored[app.Cmd] = true
	}

	c := w.marathon.cluster
	for _, cmd := range w.acknowledged {
		if !isStored[cmd] {
			c.Errorf("the acknowledged write %q is lost; the history has %v", cmd, isStored)
		}
	}

	var current struct{ App struct{ Version string } }
	api.Get("/v2/apps"+writtenApp, &current)
	if current.App.Version != list.Versions[0] {
		c.Errorf("the current version is %s, want the first of %s", current.App.Version, list.Versions)
	}
}

// expectLastWrite checks that the current definition is not older than the last acknowledged write. A revert returns no history.
func (w *writer) expectLastWrite(api *harness.API) {
	var current struct{ App struct{ Cmd string } }
	api.Get("/v2/apps"+writtenApp, &current)
	if last := w.acknowledged[len(w.acknowledged)-1]; current.App.Cmd < last {
		w.marathon.cluster.Errorf("the command is %q, although %q was acknowledged", current.App.Cmd, last)
	}
}

// testTakeoverBesideWriter lets a client spoil every attempt until the server has named its app. The client then writes
// periodically, and once between the fence and Marathon's exit. Even --takeover_force must lose none of its writes.
func testTakeoverBesideWriter(c *cluster) {
	m, args, address := c.prepareTakeover()
	before := c.processes(1)
	w := &writer{marathon: m}
	w.write()

	calm, calmDown := context.WithCancel(c.Context())
	defer calmDown()
	var spoil func()
	spoil = func() {
		if calm.Err() == nil {
			w.write()
			m.afterRead.Store(&spoil)
		}
	}
	m.afterRead.Store(&spoil)
	m.beforeExit.Store(new(w.write))

	server := harness.Start(c, append(args, "--takeover_force")...)
	harness.Await(c, limit, "the server names the app", func() (bool, string) {
		return strings.Contains(server.Stderr(), "keep changing "+writtenApp), server.Stderr()
	})
	if m.terms.Load() != 1 || c.fence() != "" {
		c.Error("Marathon was fenced off although it had changed")
	}

	calmDown()
	stop := w.writeEvery(5 * time.Second)
	defer stop()
	api := harness.NewAPI(c, server.Ready())
	c.awaitLeader(m.API, address)
	stop()

	w.expectWrites(api)
	c.expectNoRestart(api, before, 1)
}

// testStoredChangeIsAwaited imitates a Marathon that has stored a change in ZooKeeper, and does not show it in its API yet.
func testStoredChangeIsAwaited(c *cluster) {
	m, args, _ := c.prepareTakeover()
	version := time.Now().Add(time.Second).Format("2006-01-02T15:04:05.000Z07:00")
	_, err := c.conn.Set(c.zkPath+"/state/group/2/root", fmt.Appendf(nil, "\x0a\x00\x12%c%s", len(version), version), -1)
	harness.NoError(c, err)

	server := harness.Start(c, args...)
	harness.Await(c, limit, "the server waits for the change", func() (bool, string) {
		return strings.Contains(server.Stderr(), "changed during the takeover"), server.Stderr()
	})

	m.Must(http.MethodPost, "/v2/apps", sleeper("/late", 0, nil))
	harness.NewAPI(c, server.Ready()).Must(http.MethodGet, "/v2/apps/late", nil)
}
