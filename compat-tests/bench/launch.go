package main

import (
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// launchResult holds the measurements of one launch of many instances.
type launchResult struct {
	seconds     float64
	cpu         float64 // CPU seconds of the process under test
	killSeconds float64 // seconds to kill all instances
}

// launchWithNoop lets the no-op framework launch n tasks on a new master.
func (b *bench) launchWithNoop(n int) (l launchResult, err error) {
	dir, err := os.MkdirTemp(os.Getenv("BENCH_DIR"), "stadion-bench-")
	if err != nil {
		return l, err
	}
	defer os.RemoveAll(dir)
	master, err := newMaster(dir, b.agents)
	if err != nil {
		return l, err
	}
	defer master.stop()

	// The framework prints "ready" when it has finished, and then stays alive so that its CPU time can be read.
	p, err := startSelf(subjectCore, noopMode, master.readyText, strconv.Itoa(n))
	if err != nil {
		return l, err
	}
	defer p.stop()
	l.cpu = p.cpu().Seconds()
	l.seconds, err = strconv.ParseFloat(p.readyText, 64)
	return l, err
}

// launchWithServer posts one app with n instances to a new server and waits until all of them are running. It then scales
// the app to zero.
func (b *bench) launchWithServer(n int) (l launchResult, err error) {
	w, err := newCluster(b.agents)
	if err != nil {
		return l, err
	}
	defer w.close()
	if err := w.awaitQuiet(); err != nil {
		return l, err
	}
	if err := w.launch("/warm", 1000); err != nil { // warm up, to exclude one-time allocations
		return l, err
	}
	if l, err = w.timed(func() error { return w.launch("/big", n) }); err != nil {
		return l, err
	}
	err = w.timeScaleDown(&l)
	return l, err
}

// awaitQuiet waits until the server uses almost no CPU time. A new leader reads the flags of all agents, which is not part of a launch.
func (w *cluster) awaitQuiet() error {
	return w.await("the server is quiet", func() (bool, error) {
		before := w.server.cpu()
		time.Sleep(quietPeriod)
		return w.server.cpu()-before <= 3*clockTick, nil
	})
}

// timed runs work and returns the elapsed time and the server's CPU time.
func (w *cluster) timed(work func() error) (launchResult, error) {
	before, began := w.server.cpu(), time.Now()
	err := work()
	return launchResult{seconds: time.Since(began).Seconds(), cpu: (w.server.cpu() - before).Seconds()}, err
}

// launch posts one app and waits until all its instances are running.
func (w *cluster) launch(id string, n int) error {
	if _, err := w.do(http.MethodPost, "/v2/apps", app(id, n)); err != nil {
		return err
	}
	return w.await(fmt.Sprintf("%d instances of %s run", n, id), func() (bool, error) {
		k, err := w.runningCount(id)
		return k == n, err
	})
}

// measureLaunch compares the launch of one large app with the no-op framework. It then uses the same server to measure
// scaling down.
func (b *bench) measureLaunch() error {
	per100k := 1e5 / float64(b.instances)
	var rate, cpu, seconds, killSeconds []float64
	for range b.rounds {
		baseline, err := b.launchWithNoop(b.instances)
		if err != nil {
			return err
		}
		own, err := b.launchWithServer(b.instances)
		if err != nil {
			return err
		}

		rate = append(rate, baseline.seconds/own.seconds)
		cpu = append(cpu, own.cpu/baseline.cpu)
		seconds = append(seconds, own.seconds*per100k)
		killSeconds = append(killSeconds, own.killSeconds*per100k)
	}

	size := fmt.Sprintf("%d instances on %d agents", b.instances, b.agents)
	b.record("launch-rate", size, rate...)
	b.record("launch-cpu", size, cpu...)
	b.record("launch-time", size, seconds...)
	b.record("scale-down-time", size, killSeconds...)
	return nil
}

const (
	settleTime = 3 * time.Second  // time to release memory before idle measurements
	idlePeriod = 20 * time.Second // the interval between the leader's surveys of 5,000 agents
)

// idleCPUPercent returns the percentage of a core that the server uses once it has released its unused memory.
func (w *cluster) idleCPUPercent() float64 {
	time.Sleep(2 * settleTime)

	before := w.server.cpu()
	time.Sleep(idlePeriod)
	return 100 * (w.server.cpu() - before).Seconds() / idlePeriod.Seconds()
}

// timeScaleDown measures the time to scale the launched app to zero.
func (w *cluster) timeScaleDown(l *launchResult) error {
	if err := w.await("no deployment runs", w.isIdle); err != nil {
		return err
	}

	time.Sleep(settleTime)
	began := time.Now()
	if _, err := w.do(http.MethodPut, "/v2/apps/big", map[string]any{"instances": 0}); err != nil {
		return err
	}
	if err := w.await("all instances are gone", w.isIdle); err != nil {
		return err
	}
	l.killSeconds = time.Since(began).Seconds()
	return nil
}

// formatPoints describes the steps of a growth measurement, as in "1 s, 2 s for 10, 100 apps".
func formatPoints(x []float64, xUnit string, y []float64, yUnit string) string {
	var sizes, costs []string
	for i := range x {
		sizes = append(sizes, formatNumber(x[i]))
		costs = append(costs, formatQuantity(y[i], yUnit))
	}
	return fmt.Sprintf("%s for %s %s", strings.Join(costs, ", "), strings.Join(sizes, ", "), xUnit)
}

// measureDuringLaunch measures the effect of a large launch on other apps and clients.
func (b *bench) measureDuringLaunch() error {
	w, err := newCluster(b.agents)
	if err != nil {
		return err
	}
	defer w.close()
	if err := w.awaitQuiet(); err != nil {
		return err
	}
	if err := w.launch("/hundred", 100); err != nil {
		return err
	}
	var idle, busy, reads, pings []float64
	for i := range 5 {
		s, err := w.timeSmall(fmt.Sprintf("/idle-%d", i))
		if err != nil {
			return err
		}
		idle = append(idle, s)
	}
	if _, err := w.do(http.MethodPost, "/v2/apps", app("/big", b.instances)); err != nil {
		return err
	}
	began, stop, failed := time.Now(), make(chan struct{}), error(nil)
	var reader sync.WaitGroup
	reader.Go(func() { reads, pings, failed = w.timeReads(stop) })
	k := 0
	for ; k < b.instances*9/10 && err == nil; k, err = w.runningCount("/big") {
		var seconds float64
		if seconds, err = w.timeSmall(fmt.Sprintf("/busy-%d", len(busy))); err != nil {
			break
		}
		busy = append(busy, seconds)
	}
	rate := float64(k) / time.Since(began).Seconds()
	close(stop)
	reader.Wait()
	if err == nil {
		err = failed
	}
	if err != nil {
		return err
	}

	b.record("small-launch-delay", fmt.Sprintf("3 instances took %s s during a launch of %d, and %s s alone",
		formatNumber(median(busy)), b.instances, formatNumber(median(idle))), median(busy)/median(idle))

	read, ping := quantile(reads, 0.99)*1000, quantile(pings, 0.99)*1000
	b.record("read-during-launch", fmt.Sprintf("%d reads at %.0f launches per second; %s ms versus %s ms; the medians are %.2f and %.2f ms",
		len(reads), rate, formatNumber(read), formatNumber(ping), median(reads)*1000, median(pings)*1000), read/ping)
	return nil
}

// timeSmall returns the seconds that it takes to launch an app with three instances.
func (w *cluster) timeSmall(id string) (float64, error) {
	began := time.Now()
	err := w.launch(id, 3)
	return time.Since(began).Seconds(), err
}

const readPause = 2 * time.Millisecond // pause before each timed request

// timeReads alternately reads an app with its tasks and /ping until stop is closed, and returns the durations in seconds.
// /ping needs no state, so it shows how long any request waits for a core.
func (w *cluster) timeReads(stop chan struct{}) (reads, pings []float64, err error) {
	timeRead := func(path string) (float64, error) {
		time.Sleep(readPause)
		began := time.Now()
		_, err := w.do(http.MethodGet, path, nil)
		return time.Since(began).Seconds(), err
	}

	for {
		read, err := timeRead("/v2/apps/hundred?embed=app.tasks")
		if err != nil {
			return nil, nil, err
		}
		ping, err := timeRead("/ping")
		if err != nil {
			return nil, nil, err
		}
		reads, pings = append(reads, read), append(pings, ping)

		select {
		case <-stop:
			return reads, pings, nil
		default:
		}
	}
}
