package main

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"time"
)

// memoryAgents is the number of agents for measureMemory. They have room for the largest size, but are too few for their offers and
// connections to hide the apps.
const memoryAgents = 500

var heapPattern = regexp.MustCompile(`# HeapAlloc = (\d+)`)

// collectGarbage runs a garbage collection in the server, and waits for its end.
func (w *cluster) collectGarbage() error {
	_, err := w.do(http.MethodGet, "/debug/pprof/heap?gc=1", nil)
	return err
}

// liveHeap returns the server's reachable heap in KiB. Unlike the resident memory, it does not depend on when the runtime last
// collected garbage or returned memory.
func (w *cluster) liveHeap() (float64, error) {
	// Pooled buffers survive the first collection.
	if err := w.collectGarbage(); err != nil {
		return 0, err
	}
	profile, err := w.do(http.MethodGet, "/debug/pprof/heap?gc=1&debug=1", nil)
	if err != nil {
		return 0, err
	}

	match := heapPattern.FindSubmatch(profile)
	if match == nil {
		return 0, errors.New("the heap profile has no statistics")
	}
	bytes, err := strconv.ParseFloat(string(match[1]), 64)
	return bytes / 1024, err
}

// measureMemory launches apps in two halves and measures the second one, which has no fixed costs.
func (b *bench) measureMemory() error {
	w, err := newCluster(memoryAgents, "--max_running_deployments", "1000000")
	if err != nil {
		return err
	}
	defer w.close()

	half := b.appCount / 2
	var heaps [2]float64
	for n := range heaps {
		if err := w.postMany(fmt.Sprint("/half", n), half, instancesPerApp, clients); err != nil {
			return err
		}
		if err := w.await("all apps run", w.isIdle); err != nil {
			return err
		}

		time.Sleep(settleTime)
		if heaps[n], err = w.liveHeap(); err != nil {
			return err
		}
	}

	details := fmt.Sprintf("%d apps; %.0f MiB are live and %.0f MiB resident", b.appCount, heaps[1]/1024, w.server.rss()/1024)
	b.recordMemory("memory-per-app", details, (heaps[1]-heaps[0])/float64(half))
	return nil
}
