package main

import (
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const dueAtOnce = 1000

type object = map[string]any

// dailyJob returns a job that is due in about twelve hours.
func dailyJob(id string) object {
	return object{"id": id, "run": object{"cpus": 0.1, "mem": 32, "disk": 0, "cmd": "./report --all"},
		"schedules": []object{{"id": "daily", "cron": fmt.Sprintf("0 %d * * *", (time.Now().UTC().Hour()+12)%24)}}}
}

// postEach posts n bodies concurrently.
func (w *cluster) postEach(path string, n int, body func(k int) object) error {
	errs := make([]error, 64)
	var all sync.WaitGroup
	for c := range errs {
		all.Go(func() {
			for k := c; k < n && errs[c] == nil; k += len(errs) {
				_, errs[c] = w.do(http.MethodPost, path, body(k))
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// timings makes n calls and returns the duration of each in seconds.
func timings(n int, call func(k int) error) (took []float64, err error) {
	for k := 0; k < n && err == nil; k++ {
		began := time.Now()
		err = call(k)
		took = append(took, time.Since(began).Seconds())
	}
	return took, err
}

// manyJobs measures a server that holds many jobs.
func (b *bench) manyJobs() error {
	w, err := newClusterWith([]string{"--simulation", "run=1s"}, 200) // typical start time when the image is cached
	if err != nil {
		return err
	}
	defer w.close()

	// The timers of an empty server cost between 0.2% and 1.1% of a core, depending on the machine.
	withoutJobs := w.idleCPUPercent()
	if err := w.postEach("/v1/jobs", b.jobs, func(k int) object { return dailyJob(fmt.Sprint("daily.", k)) }); err != nil {
		return err
	}
	withJobs := w.idleCPUPercent()

	size := fmt.Sprint(b.jobs, " jobs")
	b.record("jobs-idle-cpu", fmt.Sprintf("%s; %.2f%% versus %.2f%%", size, withJobs, withoutJobs), withJobs/withoutJobs)
	return b.measureJobBurst(w)
}

// deploy posts an app and returns the seconds until its deployment has finished.
func (w *cluster) deploy(id string) (float64, error) {
	began := time.Now()
	_, err := w.do(http.MethodPost, "/v2/apps", app(id, 100))
	err = errors.Join(err, w.await("the deployment has ended", w.isIdle))
	return time.Since(began).Seconds(), err
}

// awaitDue creates n jobs with the same scheduled time and waits until that time.
func (w *cluster) awaitDue(name string, n int, cpus float64) (core.Timestamp, error) {
	due := core.NewTimestamp(time.Now().Add(10 * time.Second))
	err := w.postEach("/scheduler/iso8601", n, func(k int) object {
		return object{"name": fmt.Sprint(name, k), "command": "work", "cpus": cpus,
			"schedule": fmt.Sprintf("R/%s/P1D", due)}
	})
	time.Sleep(time.Until(due.Time()))
	return due, err
}

// measureJobBurst schedules 1,000 jobs for the same time and deploys an app at that time.
func (b *bench) measureJobBurst(w *cluster) error {
	alone, err := w.deploy("/alone")
	if err != nil {
		return err
	}
	due, err := w.awaitDue("burst", dueAtOnce, 0.1)
	if err != nil {
		return err
	}
	concurrent, err := w.deploy("/beside")
	err = errors.Join(err, w.await("all runs run", func() (bool, error) {
		var m struct {
			Timers map[string]struct{ Count int }
		}
		time.Sleep(4 * pollInterval)
		err := w.get("/metrics", &m)
		return m.Timers["marathon.stadion.jobs.wait.timer.seconds"].Count >= dueAtOnce, err
	}))
	running := time.Since(due.Time())
	var list types.JobList
	if err := errors.Join(err, w.get("/v2/jobs?dialect=chronos&limit=1000", &list)); err != nil {
		return err
	}
	last := due
	for _, j := range list.Jobs {
		if last = max(last, j.Recent[0].CreatedAt); j.Recent[0].CreatedAt < due {
			return fmt.Errorf("%s started before its scheduled time", j.Name)
		}
	}

	size := fmt.Sprintf("%d runs among %d other jobs", dueAtOnce, b.jobs)
	b.record("jobs-burst-created", size, last.Sub(due).Seconds())
	b.record("jobs-burst-running", size, running.Seconds())
	size += fmt.Sprintf("; the deployment takes %.2f s alone", alone)
	b.record("deploy-during-jobs", size, concurrent/alone)

	if _, err := w.awaitDue("too-large", dueAtOnce, 1000); err != nil {
		return err
	}
	time.Sleep(settleTime)
	if concurrent, err = w.deploy("/beside-waiting"); err != nil {
		return err
	}
	b.record("deploy-with-waiting-jobs", size, concurrent/alone)
	return nil
}
