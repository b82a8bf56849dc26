package agent

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// Mesos defaults for fields that a check omits.
const (
	defaultCheckDelay    = 15 * time.Second
	defaultCheckInterval = 10 * time.Second
	defaultCheckTimeout  = 20 * time.Second
	defaultCheckGrace    = 10 * time.Second
	defaultCheckFailures = 3
)

// signalExitBase is added to the signal number to form the exit code of a killed process, as in a shell.
const signalExitBase = 128

// maxCheckBody is the maximum number of bytes read from the response to an HTTP check.
const maxCheckBody = 64 << 10

// checkResult is one result of a health check or a general check (TaskInfo.check).
type checkResult struct {
	isHealthCheck bool // true for a health check, false for a general check
	ok            bool // whether the health check passed
	at            time.Time
	status        *mesos.CheckStatusInfo // result of a general check
}

// probe checks a task once and returns the exit code or the HTTP status. The second result is false if the probe timed
// out or got no result, for example because an HTTP connection failed.
type probe func(ctx context.Context) (value int, answered bool)

// checkSchedule holds the timing of a check.
type checkSchedule struct{ delay, interval, timeout time.Duration }

func secondsOrDefault(v *float64, def time.Duration) time.Duration {
	if v == nil {
		return def
	}
	return max(0, time.Duration(*v*float64(time.Second)))
}

// startChecks starts the task's health check and general check. They run until ctx is canceled.
func (t *task) startChecks(ctx context.Context, wg *sync.WaitGroup, results chan<- checkResult) {
	if hc := t.info.HealthCheck; hc != nil {
		s := checkSchedule{secondsOrDefault(hc.DelaySeconds, defaultCheckDelay),
			secondsOrDefault(hc.IntervalSeconds, defaultCheckInterval),
			secondsOrDefault(hc.TimeoutSeconds, defaultCheckTimeout)}
		if run, isHealthy := t.healthProbe(hc); run != nil {
			wg.Go(func() {
				s.repeat(ctx, run, results, func(value int, completed bool) checkResult {
					return checkResult{isHealthCheck: true, ok: completed && isHealthy(value)}
				})
			})
		}
	}

	if c := t.info.Check; c != nil {
		s := checkSchedule{secondsOrDefault(c.DelaySeconds, defaultCheckDelay),
			secondsOrDefault(c.IntervalSeconds, defaultCheckInterval),
			secondsOrDefault(c.TimeoutSeconds, defaultCheckTimeout)}
		if run := t.checkProbe(c); run != nil {
			wg.Go(func() {
				s.repeat(ctx, run, results, func(value int, completed bool) checkResult {
					return checkResult{status: checkStatus(c, value, completed)}
				})
			})
		}
	}
}

// repeat runs the probe until ctx is canceled. The interval is measured from the end of one probe to the start of the
// next.
func (s checkSchedule) repeat(ctx context.Context, run probe, results chan<- checkResult,
	result func(int, bool) checkResult) {
	pause := time.NewTimer(s.delay)
	defer pause.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-pause.C:
		}

		probeCtx, cancel := ctx, context.CancelFunc(func() {})
		if s.timeout > 0 {
			probeCtx, cancel = context.WithTimeout(ctx, s.timeout)
		}
		value, completed := run(probeCtx)
		cancel()
		r := result(value, completed)
		r.at = time.Now()

		select {
		case <-ctx.Done():
			return
		case results <- r:
		}
		pause.Reset(s.interval)
	}
}

func (t *task) healthProbe(hc *mesos.HealthCheck) (run probe, healthy func(int) bool) {
	zero := func(v int) bool { return v == 0 }
	switch {
	case hc.Type == mesos.HealthCheck_HTTP && hc.HTTP != nil:
		h := hc.HTTP
		scheme := h.GetScheme()
		if scheme == "" {
			scheme = "http"
		}
		url := checkURL(scheme, checkAddress(h.Protocol, h.Port), h.GetPath())
		// Mesos ignores HTTPCheckInfo.statuses and always accepts 200 to 399.
		return t.httpProbe(url), func(v int) bool { return v >= 200 && v < 400 }
	case hc.Type == mesos.HealthCheck_TCP && hc.TCP != nil:
		return t.tcpProbe(checkAddress(hc.TCP.Protocol, hc.TCP.Port)), zero
	case hc.Type == mesos.HealthCheck_COMMAND && hc.Command != nil:
		return t.commandProbe(hc.Command), zero
	}
	return nil, nil
}

func (t *task) checkProbe(c *mesos.CheckInfo) probe {
	switch {
	case c.Type == mesos.CheckInfo_HTTP && c.HTTP != nil:
		return t.httpProbe(checkURL("http", checkAddress(nil, c.HTTP.Port), c.HTTP.GetPath()))
	case c.Type == mesos.CheckInfo_TCP && c.TCP != nil:
		return t.tcpProbe(checkAddress(nil, c.TCP.Port))
	case c.Type == mesos.CheckInfo_COMMAND && c.Command != nil:
		return t.commandProbe(&c.Command.Command)
	}
	return nil
}

// checkAddress returns the address to probe: the given port on the loopback address of the task's network.
func checkAddress(protocol *mesos.NetworkInfo_Protocol, port uint32) string {
	host := "127.0.0.1"
	if protocol != nil && *protocol == mesos.IPv6 {
		host = "::1"
	}
	return net.JoinHostPort(host, strconv.FormatUint(uint64(port), 10))
}

// dial opens a connection from inside the task's network.
func (t *task) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if r, ok := t.runner.(*dockerRunner); ok {
		return r.dial(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func checkURL(scheme, address, path string) string {
	if path != "" && !strings.HasPrefix(path, "/") {
		path = "/" + path
	}
	return fmt.Sprintf("%s://%s%s", scheme, address, path)
}

// httpProbe returns a probe that sends a GET request. Like Mesos, it follows redirects and accepts any certificate.
func (t *task) httpProbe(url string) probe {
	return func(ctx context.Context) (int, bool) {
		client := http.Client{Transport: &http.Transport{
			DialContext:       t.dial,
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		}}
		defer client.CloseIdleConnections()

		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return 0, false
		}
		resp, err := client.Do(req)
		if err != nil {
			return 0, false
		}
		_, _ = io.CopyN(io.Discard, resp.Body, maxCheckBody)
		_ = resp.Body.Close()
		return resp.StatusCode, true
	}
}

// tcpProbe returns a probe that yields 0 if a connection can be opened and 1 otherwise.
func (t *task) tcpProbe(address string) probe {
	return func(ctx context.Context) (int, bool) {
		conn, err := t.dial(ctx, "tcp", address)
		if err != nil {
			return 1, ctx.Err() == nil
		}
		_ = conn.Close()
		return 0, true
	}
}

// commandProbe returns a probe that runs a command in the task's container or sandbox, with the task's environment, and
// yields its exit code. The output is discarded so that it does not fill the task's log files.
func (t *task) commandProbe(cmd *mesos.CommandInfo) probe {
	return func(ctx context.Context) (int, bool) {
		if r, ok := t.runner.(*dockerRunner); ok {
			return r.exec(ctx, cmd)
		}
		spec, err := t.nestedSpec(cmd)
		if err != nil {
			return 0, false
		}
		return t.runCheck(ctx, spec)
	}
}

// nestedSpec returns the spec for an additional process that runs with the task's user, environment and mounts.
func (t *task) nestedSpec(cmd *mesos.CommandInfo) (processSpec, error) {
	base, err := withVariables(t.baseEnvironment(), t.info.GetCommand().GetEnvironment())
	if err != nil {
		return processSpec{}, err
	}
	return t.addMounts(commandSpec(cmd, t.sandbox, base, t.user))
}

// runCheck runs a check process until it exits or ctx is canceled.
func (t *task) runCheck(ctx context.Context, spec processSpec) (code int, completed bool) {
	spec.Stdout, spec.Stderr = "", ""
	id, err := startProcess(spec)
	if err != nil {
		return 1, true
	}

	waitErr := id.awaitExit(ctx)
	_ = id.killSession()
	if waitErr != nil {
		// killSession killed the process, but it must still be reaped.
		_ = id.awaitExit(context.Background())
	}

	raw, ok := reap(id.PID)
	ws := syscall.WaitStatus(raw)
	if waitErr != nil || !ok {
		return 0, false
	}
	if ws.Signaled() {
		return signalExitBase + int(ws.Signal()), true
	}
	return ws.ExitStatus(), true
}

// checkStatus converts a probe result to a CheckStatusInfo. The exit code or HTTP status is omitted if the probe got no
// response.
func checkStatus(c *mesos.CheckInfo, value int, completed bool) *mesos.CheckStatusInfo {
	st := emptyCheck(c)
	switch c.Type {
	case mesos.CheckInfo_COMMAND:
		if completed {
			code := int32(value)
			st.Command.ExitCode = &code
		}
	case mesos.CheckInfo_HTTP:
		if completed {
			code := uint32(value)
			st.HTTP.StatusCode = &code
		}
	case mesos.CheckInfo_TCP:
		up := completed && value == 0
		st.TCP.Succeeded = &up
	}
	return st
}

// handleCheck processes a check result and emits a status update if needed. It kills the task after too many
// consecutive health check failures.
func (t *task) handleCheck(r checkResult) {
	// A result can arrive between the request of a kill and its execution.
	if request, _ := t.killState(); request != nil {
		return
	}

	if !r.isHealthCheck {
		if t.check.Equal(r.status) {
			return
		}
		t.check = r.status
		t.emitRunning(mesos.REASON_TASK_CHECK_STATUS_UPDATED)
		return
	}

	hc := t.info.HealthCheck
	if r.ok {
		t.everHealthy = true
		t.failures = 0
		if t.healthy == nil || !*t.healthy {
			t.setHealth(true)
		}
		return
	}

	// Failures are ignored until the grace period expires or the check first succeeds.
	if !t.everHealthy && r.at.Sub(t.runningAt) <= secondsOrDefault(hc.GracePeriodSeconds, defaultCheckGrace) {
		return
	}

	t.failures++
	t.setHealth(false)
	limit := uint32(defaultCheckFailures)
	if hc.ConsecutiveFailures != nil {
		limit = *hc.ConsecutiveFailures
	}
	if t.failures >= limit {
		t.kill(causeHealth, t.grace(nil))
	}
}

func (t *task) setHealth(healthy bool) {
	t.healthy = &healthy
	t.emitRunning(mesos.REASON_TASK_HEALTH_CHECK_STATUS_UPDATED)
}

// emitRunning emits TASK_RUNNING again with the latest health and check results.
func (t *task) emitRunning(reason mesos.TaskStatus_Reason) {
	t.emit(statusParts{
		state:     mesos.TASK_RUNNING,
		source:    mesos.SOURCE_EXECUTOR,
		reason:    reason.Enum(),
		healthy:   t.healthy,
		check:     t.check,
		container: containerFull,
	})
}
