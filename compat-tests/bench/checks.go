package main

import (
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const checkInterval = 10 // seconds

// measureHealthChecks measures the server's total CPU use for the health checks of many instances. All agents have addresses on
// this machine, so one listener responds for all instances.
func (b *bench) measureHealthChecks() error {
	l, err := net.Listen("tcp4", "0.0.0.0:0")
	if err != nil {
		return err
	}
	var probes atomic.Int64
	target := &http.Server{ReadHeaderTimeout: readyTimeout,
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { probes.Add(1) })}
	go func() { _ = target.Serve(l) }()
	defer target.Close()
	w, err := newCluster(b.agents)
	if err != nil {
		return err
	}
	defer w.close()
	a := app("/checked", b.checked)
	a["healthChecks"] = []any{map[string]any{"protocol": "HTTP", "path": "/", "port": l.Addr().(*net.TCPAddr).Port,
		"intervalSeconds": checkInterval,
		"timeoutSeconds":  5, "gracePeriodSeconds": 60, "maxConsecutiveFailures": 3}}
	if _, err := w.do(http.MethodPost, "/v2/apps", a); err != nil {
		return err
	}
	if err := w.await("all are healthy", w.isIdle); err != nil { // the deployment finishes when all are healthy
		return err
	}
	time.Sleep(checkInterval * time.Second) // let the checks spread over the interval
	seconds := 2 * checkInterval
	startCPU, before, began := w.server.cpu(), probes.Load(), time.Now()
	maxRate, minRate := int64(0), int64(1<<62)
	for k, last := 0, before; k < seconds; k++ {
		time.Sleep(time.Until(began.Add(time.Duration(k+1) * time.Second)))
		now := probes.Load()
		maxRate, minRate, last = max(maxRate, now-last), min(minRate, now-last), now
	}
	took := time.Since(began).Seconds()
	details := fmt.Sprintf("%d instances; %.0f checks per second, and %d to %d in single seconds", b.checked,
		float64(probes.Load()-before)/took, minRate, maxRate)
	b.record("health-check-cpu", details, 100*(w.server.cpu()-startCPU).Seconds()/took)
	return nil
}
