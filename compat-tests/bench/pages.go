package main

import (
	"fmt"
	"net/http"
	"strings"
	"time"
)

const (
	pagedApps         = 5000
	readsPerPage      = 10 // in each round, to reduce the error from the 10 ms resolution of the CPU time
	appsWithTasksPath = "/v2/apps?embed=apps.tasks"
)

// measuredPages lists the pages whose work can grow with the number of apps, relative to /ui/.
var measuredPages = []string{
	"apps", "apps/team1", "apps/team1?tab=history", "apps/team1/app1", "apps/team1/app1?tab=history", "apps?q=app&sort=mem",
	"apps?q=image:node", "apps?q=https://app1.team1.example.com/cart", "history", "deployments", "agents", "cluster", "jobs", "secrets",
}

// measurePages compares the server's CPU time for the slowest page with that for the list of all apps and their tasks. Both are
// compressed, as they are for browsers.
func (b *bench) measurePages() error {
	w, err := newEstate(pagedApps)
	if err != nil {
		return err
	}
	defer w.close()

	if err := w.deploy(pagedApps, estateInstances, 1); err != nil {
		return err
	}
	time.Sleep(estateWarmUp)

	var lists []float64
	pages := map[string][]float64{}
	for range b.rounds {
		ms, err := w.cpuPerFirstRead(appsWithTasksPath)
		if err != nil {
			return err
		}
		lists = append(lists, ms)

		for _, page := range measuredPages {
			if ms, err = w.cpuPerFirstRead("/ui/" + page); err != nil {
				return err
			}
			pages[page] = append(pages[page], ms)
		}
	}

	slowest := measuredPages[0]
	var times []string
	for _, page := range measuredPages {
		times = append(times, fmt.Sprintf("%s %.0f", page, median(pages[page])))
		if median(pages[page]) > median(pages[slowest]) {
			slowest = page
		}
	}

	details := fmt.Sprintf("%d apps with %d instances each; in ms, the list %.0f, %s",
		pagedApps, estateInstances, median(lists), strings.Join(times, ", "))
	b.record("page-cpu", details, ratios(pages[slowest], lists)...)
	return nil
}

func siteApp(id string, instances int, host string) object {
	definition := app(id, instances)
	definition["portDefinitions"] = []object{{"port": 0}}
	definition["labels"] = object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host}
	return definition
}

// cpuPerFirstRead returns the milliseconds of CPU time that the server needs for a GET request after an app has changed. Without the
// change, a response could come from a cache of the whole tree.
func (w *cluster) cpuPerFirstRead(path string) (float64, error) {
	var total time.Duration
	for range readsPerPage {
		changed := siteApp("/changed", 0, fmt.Sprint(time.Now().UnixNano(), ".example"))
		if _, err := w.do(http.MethodPut, "/v2/apps/changed?force=true", changed); err != nil {
			return 0, err
		}
		if err := w.await("the change is deployed", w.isIdle); err != nil {
			return 0, err
		}

		before := w.server.cpu()
		if err := w.readAndDiscard(path); err != nil {
			return 0, err
		}
		total += w.server.cpu() - before
	}
	return total.Seconds() * 1000 / readsPerPage, nil
}
