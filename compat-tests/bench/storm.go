package main

import (
	"fmt"
	"net/http"
	"os"
	"strconv"
	"syscall"
	"time"
)

const (
	updatesPerTask = 2 // STARTING queues at the master, and RUNNING follows its acknowledgment
	rssInterval    = 20 * time.Millisecond
)

// updateStorm measures P32, the rate at which a backlog of status updates is drained. The framework launches its tasks,
// is suspended while the first update of each task arrives, and then resumes.
func (b *bench) updateStorm() error {
	var ratio, grown, ours, baseline []float64
	for range max(b.rounds/2, 1) {
		t, err := b.stormOfNoop()
		if err != nil {
			return err
		}
		o, rss, err := b.stormOfServer()
		if err != nil {
			return err
		}
		n := float64(updatesPerTask * b.storm)
		ratio, grown, ours, baseline = append(ratio, t/o), append(grown, rss/1024), append(ours, n/o), append(baseline, n/t)
	}
	size := fmt.Sprintf("%d tasks, %d updates, half of them queued: %.0f/s, no-op %.0f/s", b.storm,
		updatesPerTask*b.storm, median(ours), median(baseline))
	list := []measurement{
		{ID: "P32", Description: "queued status updates drained ÷ no-op framework", Must: 0.5, Moonshot: 0.8, AtLeast: true,
			Enforced: true, Size: size},
		{ID: "P32a", Description: "memory that the server takes meanwhile", Unit: "MiB", Must: 128, Moonshot: 64,
			Enforced: true, Size: size},
	}
	list[0].setFromRounds(ratio)
	list[1].setFromRounds(grown)
	b.add(list...)
	return nil
}

func (b *bench) slowStartFlags() []string {
	return []string{"--simulation", fmt.Sprintf("start=%ds", b.startDelay)}
}

// pause suspends a process until the last update is due and then resumes it.
func (b *bench) pause(p *process) error {
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(time.Duration(b.startDelay+1) * time.Second)
	return p.cmd.Process.Signal(syscall.SIGCONT)
}

func (b *bench) stormOfNoop() (seconds float64, err error) {
	dir, err := os.MkdirTemp(os.Getenv("BENCH_DIR"), "stadion-bench-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	master, err := newMaster(dir, b.agents, b.slowStartFlags()...)
	if err != nil {
		return 0, err
	}
	defer master.stop()
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	p, err := start(subjectCore, self, stormMode, master.readyText, strconv.Itoa(b.storm))
	if err != nil {
		return 0, err
	}
	defer p.stop()
	if err := b.pause(p); err != nil {
		return 0, err
	}
	began := time.Now()
	select {
	case <-p.exited:
	case <-time.After(waitTimeout):
		return 0, fmt.Errorf("the no-op framework is not done after %s", waitTimeout)
	}
	if !p.cmd.ProcessState.Success() {
		return 0, fmt.Errorf("the no-op framework failed: %s", p.output())
	}
	return time.Since(began).Seconds(), nil
}

// stormOfServer returns the seconds that the server needs to drain the backlog and its peak memory growth in KiB.
func (b *bench) stormOfServer() (seconds, rss float64, err error) {
	w, err := newClusterWith(b.slowStartFlags(), b.agents, "--etcd_lease_ttl", "300s")
	if err != nil {
		return 0, 0, err
	}
	defer w.close()
	if _, err := w.do(http.MethodPost, "/v2/apps", app("/big", b.storm)); err != nil {
		return 0, 0, err
	}
	// The server counts a launch before it sends it. Only the master's count shows that the server can be suspended
	// without holding back launches, whose start delay would then be measured.
	if err := w.await("the master has all tasks", func() (bool, error) {
		var m map[string]float64
		err := w.masterAPI().get("/metrics/snapshot", &m)
		return m["master/tasks_staging"]+m["master/tasks_starting"]+m["master/tasks_running"] >= float64(b.storm), err
	}); err != nil {
		return 0, 0, err
	}
	early, err := w.updateCount()
	if err != nil {
		return 0, 0, err
	}
	if early > 0 {
		return 0, 0, fmt.Errorf("the launch took longer than %d s: %v updates came before its end", b.startDelay, early)
	}
	before := w.server.rss()
	if err := b.pause(w.server); err != nil {
		return 0, 0, err
	}
	began, done, peak := time.Now(), make(chan struct{}), make(chan float64, 1)
	go func() {
		maxRSS := before
		for {
			select {
			case <-done:
				peak <- maxRSS
				return
			case <-time.After(rssInterval):
				maxRSS = max(maxRSS, w.server.rss())
			}
		}
	}()
	err = w.await("all run", func() (bool, error) {
		k, err := w.runningCount("/big")
		return k == b.storm, err
	})
	seconds = time.Since(began).Seconds()
	close(done)
	return seconds, <-peak - before, err
}
