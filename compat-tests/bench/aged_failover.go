package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// The size of the aged cluster.
const (
	agedApps       = 1000
	agedVersions   = 50
	agedJobs       = 100
	agedRunsPerJob = 300
)

// measureAgedFailover compares planned failovers before and after a cluster has collected history.
func (b *bench) measureAgedFailover() error {
	w, err := newCluster(100)
	if err != nil {
		return err
	}
	defer w.close()
	if err := w.releaseAllApps(0); err != nil {
		return err
	}
	fresh, err := w.timePlannedFailovers("fresh")
	if err != nil {
		return err
	}
	if err := w.collectHistory(); err != nil {
		return err
	}
	aged, err := w.timePlannedFailovers("aged")
	if err != nil {
		return err
	}
	details := fmt.Sprintf("%s s with %d apps of %d versions each and %d job runs, and %s s without the history",
		formatNumber(median(aged)), agedApps, agedVersions, agedJobs*agedRunsPerJob, formatNumber(median(fresh)))
	b.record("failover-with-history", details, scaled(aged, 1/median(fresh))...)
	return nil
}

func (w *cluster) releaseAllApps(version int) error {
	apps := make([]object, agedApps)
	for n := range apps {
		apps[n] = app(fmt.Sprint("/aged/app-", n), 1)
		apps[n]["env"] = object{"VERSION": strconv.Itoa(version)}
		apps[n]["backoffSeconds"] = 0
	}
	if _, err := w.do(http.MethodPut, "/v2/apps", apps); err != nil {
		return err
	}
	return w.await("all apps run", w.isIdle)
}

func (w *cluster) collectHistory() error {
	for version := 1; version < agedVersions; version++ {
		if err := w.releaseAllApps(version); err != nil {
			return err
		}
	}
	errs := make([]error, agedJobs)
	var all sync.WaitGroup
	for n := range agedJobs {
		all.Go(func() { errs[n] = w.collectRuns(fmt.Sprint("aged", n)) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// collectRuns creates a job with agedRunsPerJob finished runs. It stops each run, because simulated tasks do not exit.
func (w *cluster) collectRuns(id string) error {
	if _, err := w.do(http.MethodPost, "/v1/jobs", dailyJob(id)); err != nil {
		return err
	}
	runs := "/v1/jobs/" + id + "/runs"
	for range agedRunsPerJob {
		body, err := w.do(http.MethodPost, runs, object{})
		if err != nil {
			return err
		}
		var run struct{ ID string }
		if err := json.Unmarshal(body, &run); err != nil {
			return err
		}
		if _, err := w.do(http.MethodPost, runs+"/"+run.ID+"/actions/stop", object{}); err != nil {
			return err
		}
	}
	return nil
}

func (w *cluster) timePlannedFailovers(name string) (seconds []float64, err error) {
	for round := range failoverRounds {
		took, err := w.timePlannedFailover(fmt.Sprint("/", name, round))
		if err != nil {
			return nil, err
		}
		seconds = append(seconds, took.Seconds())
	}
	return seconds, nil
}

// timePlannedFailover starts a standby and stops the leader as soon as the standby responds. It returns the time from then
// until the new leader has stored a new app with the given ID.
func (w *cluster) timePlannedFailover(id string) (time.Duration, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	listener.Close()
	arguments := slices.Clone(w.serverArguments)
	arguments[slices.Index(arguments, "--http_port")+1] = strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	w.url = "http://" + listener.Addr().String()
	var standby *process
	elected := make(chan error, 1)
	go func() {
		var err error
		standby, err = start(subjectCore, binary(), arguments...)
		elected <- err
	}()
	err = w.await("the standby responds", func() (bool, error) {
		_, err := w.do(http.MethodGet, "/v2/info", nil)
		return err == nil || len(elected) > 0, nil
	})
	began := time.Now()
	go w.server.stop()
	defer w.server.stop()
	err = errors.Join(err, <-elected)
	w.server = standby
	if err != nil {
		return 0, err
	}
	_, err = w.do(http.MethodPost, "/v2/apps", app(id, 0))
	return time.Since(began), err
}
