package probe

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/leader/machine"
)

// overloadProcess makes every goroutine wait about 20 ms for the CPU until the test finishes.
func overloadProcess(t *testing.T) {
	cores := runtime.GOMAXPROCS(1)
	var hogs sync.WaitGroup
	for range 2 {
		hogs.Go(func() {
			for ctx := t.Context(); ctx.Err() == nil; {
				continue
			}
		})
	}

	t.Cleanup(func() {
		hogs.Wait()
		runtime.GOMAXPROCS(cores)
	})
}

// The timeout is shorter than a single wait for the CPU, so every probe runs late.
func TestBusyLeaderFailsOnlyTheTaskThatHangs(t *testing.T) {
	healthy := target(t, func(http.ResponseWriter, *http.Request) {})
	tcp, ready := healthy, healthy
	tcp.Protocol = "TCP"
	ready.Readiness, ready.ReadyStatusCodes = true, []int{http.StatusOK}
	hanging := target(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })

	var probes []machine.Probe
	unreported := map[core.InstanceID]bool{}
	for id, probe := range map[core.InstanceID]machine.Probe{"http": healthy, "tcp": tcp, "ready": ready, "hanging": hanging} {
		probe.Instance, probe.TimeoutMs = id, 5
		probes = append(probes, probe)
		unreported[id] = true
	}

	overloadProcess(t)
	p, results := start(t, 0)
	p.Apply(probes)
	for len(unreported) > 0 {
		result := next(t, results)
		var id core.InstanceID
		switch report := result.(type) {
		case machine.HealthReport:
			id = report.Instance
		case machine.ReadinessReport:
			id = report.Instance
		}

		delete(unreported, id)
		if hasPassed(result) == (id == "hanging") {
			t.Fatalf("got %+v, want only the hanging task to fail", result)
		}
	}
}

func TestLateFailureIsRepeatedOnce(t *testing.T) {
	p := &Prober{}
	r := &entry{}
	for n, want := range []bool{false, true, false, true} {
		if isReported := p.finishAttempt(&attempt{entry: r}, true); isReported != want {
			t.Errorf("late failure %d is reported: %t, want %t", n+1, isReported, want)
		}
	}
}

func TestIdleLeaderKeepsTheExactTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := withTaskTimeout(t.Context(), time.Second)
		defer cancel()
		derived, cancelDerived := context.WithCancel(ctx)
		defer cancelDerived()

		<-derived.Done()
		if time.Since(start) != time.Second || !errors.Is(derived.Err(), context.DeadlineExceeded) {
			t.Errorf("got %v after %s, want a timeout after 1s", derived.Err(), time.Since(start))
		}
	})
}
