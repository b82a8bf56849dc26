package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"stadion/core/machine"
)

// maxBodyBytes is the maximum number of bytes that are read from a response body. It also limits the size of the body
// that a readiness check with preserveLastResponse keeps.
const maxBodyBytes = 64 << 10

const (
	noAddressMessage = "UnsupportedOperationException: Health check failed: unable to get the task's effective IP address"
	noPortMessage    = "UnsupportedOperationException: Health check failed: unable to get the task's effectivePort"
)

// runProbe runs one probe and returns its result as a HealthReport or a ReadinessReport.
func (p *Prober) runProbe(ctx context.Context, probe *machine.Probe) machine.Input {
	if probe.Readiness {
		return p.probeReadiness(ctx, probe)
	}
	report := machine.HealthReport{Instance: probe.Instance, Task: probe.Task, Check: probe.Check, Outcome: machine.ProbeUnanswered}
	switch {
	case probe.Host == "":
		report.Cause = noAddressMessage
	case probe.Port == 0:
		report.Cause = noPortMessage
	case probe.Protocol == "TCP":
		report.Outcome, report.Cause = probeTCP(ctx, probe)
	default:
		report.Outcome, report.Cause = p.probeHTTP(ctx, probe)
	}
	return report
}

func probeTCP(ctx context.Context, probe *machine.Probe) (machine.ProbeOutcome, string) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(probe.Host, strconv.Itoa(probe.Port)))
	if errors.Is(err, syscall.ECONNREFUSED) {
		return machine.ProbeFailed, "ConnectException: Connection refused (Connection refused)" // Marathon's message
	} else if err != nil {
		return outcomeOfError(err), "ConnectException: " + err.Error()
	}
	_ = c.Close()
	return machine.ProbeHealthy, ""
}

// outcomeOfError classifies an error that occurred before a connection was established. A refusal or a reset proves
// that the host is reachable.
func outcomeOfError(err error) machine.ProbeOutcome {
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) {
		return machine.ProbeFailed
	}
	operation, isOperation := errors.AsType[*net.OpError](err)
	netErr, isNetErr := errors.AsType[net.Error](err)
	if isOperation && operation.Op == "dial" || isNetErr && netErr.Timeout() {
		return machine.ProbeUnanswered
	}
	return machine.ProbeFailed
}

func (p *Prober) get(ctx context.Context, probe *machine.Probe) (*http.Response, string, error) {
	path := probe.Path
	if !strings.HasPrefix(path, "/") {
		path = "/" + path
	}
	url := strings.ToLower(probe.Protocol) + "://" + net.JoinHostPort(probe.Host, strconv.Itoa(probe.Port)) + path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, url, err
	}
	res, err := p.client.Do(req)
	return res, url, err
}

// probeHTTP runs an HTTP or HTTPS health check. Status codes from 200 to 399 are healthy. The body must also arrive
// within the timeout.
func (p *Prober) probeHTTP(ctx context.Context, probe *machine.Probe) (machine.ProbeOutcome, string) {
	var isConnected atomic.Bool
	trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		if err == nil {
			isConnected.Store(true)
		}
	}}
	res, _, err := p.get(httptrace.WithClientTrace(ctx, trace), probe)
	if err != nil {
		if isConnected.Load() { // An accepted connection proves that the network works.
			return machine.ProbeFailed, err.Error()
		}
		return outcomeOfError(err), err.Error()
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(res.Body, maxBodyBytes)); err != nil {
		return machine.ProbeFailed, err.Error()
	}
	switch {
	case res.StatusCode >= 200 && res.StatusCode < 400:
		return machine.ProbeHealthy, ""
	case res.StatusCode < 200 && probe.Ignore1xx:
		return machine.ProbeIgnored, ""
	}
	return machine.ProbeFailed, fmt.Sprintf("%d %s", res.StatusCode, http.StatusText(res.StatusCode))
}

// probeReadiness runs a readiness check. The task is ready if the status code is one of those in
// probe.ReadyStatusCodes. As in Marathon, a failed request is recorded as a synthetic 504 response.
func (p *Prober) probeReadiness(ctx context.Context, probe *machine.Probe) machine.Input {
	report := machine.ReadinessReport{Instance: probe.Instance, Task: probe.Task, Name: probe.Name}
	fail := func(url, reason string) machine.Input {
		if probe.PreserveResponse {
			report.Status, report.ContentType, report.Body = http.StatusGatewayTimeout, "text/plain",
				fmt.Sprintf("Marathon could not query %s: %s", url, reason)
		}
		return report
	}
	if probe.Host == "" || probe.Port == 0 {
		return fail(strings.ToLower(probe.Protocol)+"://?"+probe.Path, "the task has no such port or no address")
	}
	res, url, err := p.get(ctx, probe)
	if err != nil {
		return fail(url, err.Error())
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBodyBytes))
	if err != nil {
		return fail(url, err.Error())
	}
	report.Ready = slices.Contains(probe.ReadyStatusCodes, res.StatusCode)
	if probe.PreserveResponse {
		report.Status, report.Body = res.StatusCode, string(body) // Marathon leaves the content type empty
	}
	return report
}
