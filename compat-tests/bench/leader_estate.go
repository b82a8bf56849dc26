package main

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// estateWarmUp covers the first samples of usage, which a leader collects faster than later ones, and the release of the memory
	// that the launch has used.
	estateWarmUp = time.Minute
	// restFactor turns the duration of other measurements into that of a rest. At the full size, a rest then includes the garbage
	// collection that Go starts every two minutes.
	restFactor        = 6
	estateLists       = 20
	appsWithTasksPath = "/v2/apps?embed=apps.tasks"
	// scaleDownFactor is the ratio of the two sizes from which an app is scaled to zero.
	scaleDownFactor = 10
)

// measureEstateLeader measures a leader with one public gateway in estates of several sizes. The targets apply to the largest.
func (b *bench) measureEstateLeader() error {
	var figures []string
	for n, apps := range b.estates {
		err := withRunningEstate(apps, func(e *estate, g *estateGateway, launch cpuTimes) error {
			rest, err := b.measureRest(e)
			figures = append(figures, rest.description)
			if err != nil || n < len(b.estates)-1 {
				return err
			}

			b.record("idle-cpu", strings.Join(figures, "; "), rest.percent)
			details := fmt.Sprintf("%d apps; %.2f s versus %.2f s", apps, rest.firstMinute, launch.server)
			b.record("first-minute-cpu", details, rest.firstMinute/launch.server)

			if err := b.measureCompressedList(e); err != nil {
				return err
			}
			return b.measureSuspension(e, g, launch)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// cpuTimes holds the CPU seconds that a server and its gateway have used for the same work.
type cpuTimes struct{ server, gateway float64 }

func (c cpuTimes) sum() float64 { return c.server + c.gateway }

func (c cpuTimes) String() string { return fmt.Sprintf("%.2f + %.2f s", c.server, c.gateway) }

// timeWithGateway returns the CPU times of some work, including the time that the gateway needs to catch up.
func (e *estate) timeWithGateway(g *estateGateway, work func() error) (cpuTimes, error) {
	server, gateway := e.server.cpu(), g.cpu()
	err := work()
	time.Sleep(settleTime)
	return cpuTimes{(e.server.cpu() - server).Seconds(), (g.cpu() - gateway).Seconds()}, err
}

// withRunningEstate launches an estate with a gateway, and passes both to measure with the cost of the launch.
func withRunningEstate(apps int, measure func(*estate, *estateGateway, cpuTimes) error) error {
	e, err := newEstate(apps)
	if err != nil {
		return err
	}
	defer e.close()

	g, err := e.startGateway()
	if err != nil {
		return err
	}
	defer g.stop()

	launch, err := e.timeWithGateway(g, func() error { return e.deploy(apps, estateInstances, 1) })
	if err != nil {
		return err
	}
	return measure(e, g, launch)
}

// restCost is the cost of a leader while nothing changes.
type restCost struct {
	firstMinute float64 // CPU seconds during estateWarmUp
	percent     float64 // of a core, after estateWarmUp
	description string  // also has the leader's memory, and the costs of an agent's gateway
}

// measureRest measures the leader's CPU use while a launched estate is idle.
func (b *bench) measureRest(e *estate) (cost restCost, _ error) {
	agent, err := e.startAgentGateway("app0-team0", "--marathon", e.url)
	if err != nil {
		return cost, err
	}
	defer agent.stop()

	leaderBefore := e.server.cpu()
	time.Sleep(estateWarmUp)
	cost.firstMinute = (e.server.cpu() - leaderBefore).Seconds()

	// Real usage varies, and the leader needs less memory for the chart of a constant figure.
	if err := e.setUsage(0.0234, 23.4); err != nil {
		return cost, err
	}

	rest := restFactor * time.Duration(b.seconds) * time.Second
	leaderBefore, agentBefore := e.server.cpu(), agent.cpu()
	time.Sleep(rest)
	cost.percent = 100 * (e.server.cpu() - leaderBefore).Seconds() / rest.Seconds()
	agentPercent := 100 * (agent.cpu() - agentBefore).Seconds() / rest.Seconds()

	cost.description = fmt.Sprintf("%d apps: %.2f%% and %.0f MiB, and an agent's gateway %.2f%% and %.0f MiB", e.apps, cost.percent,
		e.server.rss()/1024, agentPercent, agent.rss()/1024)
	return cost, nil
}

// measureCompressedList reads the list that marathon-lb reads after each event. The baseline only compresses the same bytes.
func (b *bench) measureCompressedList(e *estate) error {
	list, err := e.do(http.MethodGet, appsWithTasksPath, nil)
	if err != nil {
		return err
	}

	var own, baseline time.Duration
	for n := range estateLists {
		if _, err := e.do(http.MethodPut, "/v2/apps"+estateAppID(n), object{"instances": estateInstances + 1}); err != nil {
			return err
		}
		if err := e.awaitDeployments(); err != nil {
			return err
		}

		before := e.server.cpu()
		if err := e.readAndDiscard(appsWithTasksPath); err != nil {
			return err
		}
		own += e.server.cpu() - before

		compression, err := timeStandardGzip(list)
		if err != nil {
			return err
		}
		baseline += compression
	}

	details := fmt.Sprintf("%d apps in %d KiB; %d ms versus %d ms", e.apps, len(list)>>10, own.Milliseconds()/estateLists,
		baseline.Milliseconds()/estateLists)
	b.record("list-gzip-cpu", details, own.Seconds()/baseline.Seconds())
	return nil
}

// timeStandardGzip returns the CPU time that compress/gzip needs for data at its fastest level.
func timeStandardGzip(data []byte) (time.Duration, error) {
	// Only this thread is measured, because the process also serves the ports of the tasks.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var before, after unix.Timespec
	w, _ := gzip.NewWriterLevel(io.Discard, gzip.BestSpeed) // The level is valid.
	beforeErr := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
	_, writeErr := w.Write(data)
	err := errors.Join(beforeErr, writeErr, w.Close(), unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after))
	return time.Duration(after.Nano() - before.Nano()), err
}

// measureSuspension scales all apps to zero.
func (b *bench) measureSuspension(e *estate, g *estateGateway, launch cpuTimes) error {
	suspension, err := e.timeWithGateway(g, func() error { return e.deploy(e.apps, 0, 1) })
	if err != nil {
		return err
	}

	b.record("suspend-cpu", fmt.Sprintf("%d apps; %s versus %s", e.apps, suspension, launch), suspension.sum()/launch.sum())
	return nil
}

// measureScaleDown scales one app to zero from two sizes. Both run on the agents of the largest estate, which runs no other apps.
func (b *bench) measureScaleDown() error {
	large := b.instances / 2
	sizes := []float64{float64(large / scaleDownFactor), float64(large)}

	var growths []float64
	var figures []string
	for range b.rounds {
		var seconds []float64
		for _, instances := range sizes {
			cost, err := scaleToZero(b.estates[len(b.estates)-1], int(instances))
			if err != nil {
				return err
			}
			seconds = append(seconds, cost.sum())
			figures = append(figures, fmt.Sprintf("%s for %.0f", cost, instances))
		}
		growths = append(growths, slope(sizes, seconds))
	}

	b.record("scale-down-growth", strings.Join(figures, ", "), growths...)
	return nil
}

// scaleToZero launches one app on the agents of an estate with the given size, and returns the CPU times for stopping it.
func scaleToZero(estateSize, instances int) (cpuTimes, error) {
	e, err := newEstate(estateSize)
	if err != nil {
		return cpuTimes{}, err
	}
	defer e.close()

	g, err := e.startGateway()
	if err != nil {
		return cpuTimes{}, err
	}
	defer g.stop()

	scaleTo := func(instances int) (cpuTimes, error) {
		return e.timeWithGateway(g, func() error {
			if _, err := e.do(http.MethodPut, "/v2/apps"+estateAppID(0), estateApp(0, instances, 1)); err != nil {
				return err
			}
			return e.awaitDeployments()
		})
	}
	if _, err := scaleTo(instances); err != nil {
		return cpuTimes{}, err
	}
	return scaleTo(0)
}
