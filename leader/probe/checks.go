package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"stadion/core/dial"
	"stadion/leader/machine"
)

const (
	noAddressMessage = "UnsupportedOperationException: Health check failed: unable to get the task's effective IP address"
	noPortMessage    = "UnsupportedOperationException: Health check failed: unable to get the task's effectivePort"
)

// containerDialTimeout is half of the shortest timeout that a check can have.
const containerDialTimeout = 500 * time.Millisecond

// runProbe runs one probe and returns its result as a HealthReport or a ReadinessReport.
func runProbe(ctx context.Context, probe *machine.Probe) machine.Input {
	if probe.Readiness && probe.Protocol == "TCP" {
		return probePorts(ctx, probe)
	}
	if probe.Readiness {
		return probeReadiness(ctx, probe)
	}
	return CheckHealth(ctx, probe)
}

// hasPassed reports whether a result of runProbe says that the task is healthy or ready.
func hasPassed(result machine.Input) bool {
	if report, isReadiness := result.(machine.ReadinessReport); isReadiness {
		return report.Ready
	}
	return result.(machine.HealthReport).Outcome == machine.ProbeHealthy
}

// CheckHealth runs a health check once. The check times out when ctx does.
func CheckHealth(ctx context.Context, probe *machine.Probe) machine.HealthReport {
	report := machine.HealthReport{Instance: probe.Instance, Task: probe.Task, Check: probe.Check, Outcome: machine.ProbeUnanswered}
	cannotConnect := false
	switch {
	case probe.Host == "":
		report.Cause = noAddressMessage
	case probe.Port == 0:
		report.Cause = noPortMessage
	case probe.Protocol == "TCP":
		report.Outcome, report.Cause = probeTCP(ctx, probe)
		cannotConnect = report.Outcome != machine.ProbeHealthy
	default:
		res, err := get(ctx, probe)
		report.Outcome, report.Cause = outcomeOfHTTP(probe, res, err)
		_, hasTried := errors.AsType[*net.OpError](err)
		cannotConnect = hasTried && !res.isConnected
	}

	if cannotConnect {
		report.FailedAddress = addressOf(probe)
	}
	return report
}

func probeTCP(ctx context.Context, probe *machine.Probe) (machine.ProbeOutcome, string) {
	err := tryTask(ctx, probe)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return machine.ProbeFailed, "ConnectException: Connection refused (Connection refused)" // Marathon's message
	}
	if err != nil {
		return outcomeOfError(err), "ConnectException: " + err.Error()
	}
	return machine.ProbeHealthy, ""
}

// tryTask opens and closes a connection. It bypasses Docker's proxy unless the container's network is out of reach, as it is
// if Docker runs in a virtual machine.
func tryTask(ctx context.Context, probe *machine.Probe) error {
	if probe.BehindProxy != "" {
		direct, cancel := withTaskTimeout(ctx, containerDialTimeout)
		defer cancel()

		if err := tryPort(direct, probe.BehindProxy, false); err == nil || isRefusal(err) {
			return err
		}
	}
	return tryPort(ctx, addressOf(probe), false)
}

// outcomeOfError classifies an error that occurred before a connection was established. A refusal or a reset proves
// that the host is reachable.
func outcomeOfError(err error) machine.ProbeOutcome {
	if dial.IsLocalError(err) {
		return machine.ProbeNotSent
	}
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) {
		return machine.ProbeFailed
	}

	operation, isOperation := errors.AsType[*net.OpError](err)
	netErr, isNetErr := errors.AsType[net.Error](err)
	cannotDial := isOperation && operation.Op == "dial"
	hasTimedOut := isNetErr && netErr.Timeout()
	if cannotDial || hasTimedOut {
		return machine.ProbeUnanswered
	}
	return machine.ProbeFailed
}

// outcomeOfHTTP classifies the result of an HTTP or HTTPS health check. Status codes from 200 to 399 are healthy.
func outcomeOfHTTP(probe *machine.Probe, res response, err error) (machine.ProbeOutcome, string) {
	switch {
	case err != nil && res.isConnected: // An accepted connection proves that the network works.
		return machine.ProbeFailed, err.Error()
	case err != nil:
		return outcomeOfError(err), err.Error()
	case res.status >= 200 && res.status < 400:
		return machine.ProbeHealthy, ""
	case res.status < 200 && probe.Ignore1xx:
		return machine.ProbeIgnored, ""
	}
	return machine.ProbeFailed, describeStatus(res.status)
}

func describeStatus(status int) string { return fmt.Sprintf("%d %s", status, http.StatusText(status)) }

// probeReadiness runs a readiness check. The task is ready if the status code is one of those in
// probe.ReadyStatusCodes. As in Marathon, a failed request is recorded as a synthetic 504 response.
func probeReadiness(ctx context.Context, probe *machine.Probe) machine.Input {
	report := machine.ReadinessReport{Instance: probe.Instance, Task: probe.Task, Name: probe.Name}
	fail := func(url, reason string) machine.Input {
		report.Cause = reason
		if probe.PreserveResponse {
			report.Status = http.StatusGatewayTimeout
			report.ContentType = "text/plain"
			report.Body = fmt.Sprintf("Marathon could not query %s: %s", url, reason)
		}
		return report
	}

	if probe.Host == "" || probe.Port == 0 {
		return fail(strings.ToLower(probe.Protocol)+"://?"+probe.Path, "the task has no such port or no address")
	}
	res, err := get(ctx, probe)
	if err != nil {
		return fail(urlOf(probe), err.Error())
	}

	report.Ready = slices.Contains(probe.ReadyStatusCodes, res.status)
	if !report.Ready {
		report.Cause = describeStatus(res.status)
	}
	if probe.PreserveResponse { // Marathon leaves the content type empty.
		report.Status = res.status
		report.Body = string(res.body)
	}
	return report
}
