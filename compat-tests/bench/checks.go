package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	checkInterval = 10 * time.Second
	checkTimeout  = 5 * time.Second
	// minCheckedFraction is the fraction of the due checks that must run. Skipping checks must not count as a saving.
	minCheckedFraction = 0.9

	// pollMode is the argument with which the command runs runPoller.
	pollMode = "-poll"
)

// measureHealthChecks compares the server's CPU time per health check with that of runPoller. All agents have addresses on
// this machine, so one listener responds for all instances.
func (b *bench) measureHealthChecks() error {
	listener, err := net.Listen("tcp4", "0.0.0.0:0")
	if err != nil {
		return err
	}
	port := listener.Addr().(*net.TCPAddr).Port

	counter := &requestCounter{}
	target := &http.Server{ReadHeaderTimeout: readyTimeout, Handler: counter}
	go func() { _ = target.Serve(listener) }()
	defer target.Close()

	own, err := b.checkWithServer(port, counter)
	if err != nil {
		return err
	}
	if due := float64(b.checked) / checkInterval.Seconds(); own.rate < minCheckedFraction*due {
		return fmt.Errorf("the server ran only %.0f of %.0f checks per second", own.rate, due)
	}

	poller, err := startSelf(subjectCore, pollMode, fmt.Sprint("http://127.0.0.1:", port), strconv.Itoa(b.checked))
	if err != nil {
		return err
	}
	defer poller.stop()

	baseline, err := counter.observe(poller)
	if err != nil {
		return err
	}

	details := fmt.Sprintf("%d instances and %.0f checks per second; %.0f µs versus %.0f µs; the server used %.0f%% of a core",
		b.checked, own.rate, own.cpu*1e6, baseline.cpu*1e6, own.cpu*own.rate*100)
	b.record("health-check-cpu", details, own.cpu/baseline.cpu)
	return nil
}

// checkWithServer launches an app whose health checks use the given port, and returns the cost of those checks.
func (b *bench) checkWithServer(port int, counter *requestCounter) (requestCost, error) {
	w, err := newCluster(b.agents)
	if err != nil {
		return requestCost{}, err
	}
	defer w.close()

	definition := app("/checked", b.checked)
	definition["healthChecks"] = []object{{"protocol": "HTTP", "path": "/", "port": port, "gracePeriodSeconds": 60,
		"intervalSeconds": checkInterval.Seconds(), "timeoutSeconds": checkTimeout.Seconds()}}
	if _, err := w.do(http.MethodPost, "/v2/apps", definition); err != nil {
		return requestCost{}, err
	}
	if err := w.await("all are healthy", w.isIdle); err != nil {
		return requestCost{}, err
	}

	time.Sleep(checkInterval) // let the checks spread over the interval
	return counter.observe(w.server)
}

// requestCounter is an HTTP handler that only counts its requests.
type requestCounter struct{ count atomic.Int64 }

func (c *requestCounter) ServeHTTP(http.ResponseWriter, *http.Request) { c.count.Add(1) }

// requestCost describes the requests that a process has sent.
type requestCost struct {
	rate float64 // requests per second
	cpu  float64 // CPU seconds of the process per request
}

// observe measures the only client of the handler for one check interval. It returns an error if the client exits, because
// its CPU time is then unknown.
func (c *requestCounter) observe(client *process) (requestCost, error) {
	cpuBefore, countBefore := client.cpu(), c.count.Load()
	select {
	case <-time.After(checkInterval):
	case <-client.exited:
		return requestCost{}, fmt.Errorf("%s exited during the measurement: %s", client.name, client.stderrTail())
	}

	requests := float64(c.count.Load() - countBefore)
	return requestCost{rate: requests / checkInterval.Seconds(), cpu: (client.cpu() - cpuBefore).Seconds() / requests}, nil
}

// runPoller requests a URL count times per check interval, until a request fails. Like a health check, each request has its
// own connection.
func runPoller(url, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	fmt.Println("ready: ")

	client := &http.Client{Timeout: checkTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	requests, ctx := errgroup.WithContext(context.Background())
	for due := time.Now(); ctx.Err() == nil; due = due.Add(checkInterval / time.Duration(n)) {
		time.Sleep(time.Until(due))
		requests.Go(func() error {
			response, err := client.Get(url)
			if err != nil {
				return err
			}
			return response.Body.Close()
		})
	}
	return requests.Wait()
}
