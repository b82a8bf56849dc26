package probe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"stadion/core/machine"
)

// maxBody is the maximum number of bytes read from a response body, which preserveLastResponse may keep.
const maxBody = 64 << 10

const (
	noAddress = "UnsupportedOperationException: Health check failed: unable to get the task's effective IP address"
	noPort    = "UnsupportedOperationException: Health check failed: unable to get the task's effectivePort"
)

// ask runs one probe and returns its result as a HealthReport or a ReadinessReport.
func (p *Prober) ask(ctx context.Context, x *machine.Probe) machine.Input {
	if x.Readiness {
		return p.askReady(ctx, x)
	}
	rep := machine.HealthReport{Instance: x.Instance, Task: x.Task, Check: x.Check, Outcome: machine.ProbeFailed}
	switch {
	case x.Host == "":
		rep.Cause = noAddress
	case x.Port == 0:
		rep.Cause = noPort
	case x.Protocol == "TCP":
		rep.Outcome, rep.Cause = askTCP(ctx, x)
	default:
		rep.Outcome, rep.Cause = p.askHTTP(ctx, x)
	}
	return rep
}

func askTCP(ctx context.Context, x *machine.Probe) (machine.Outcome, string) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(x.Host, strconv.Itoa(x.Port)))
	if errors.Is(err, syscall.ECONNREFUSED) {
		return machine.ProbeFailed, "ConnectException: Connection refused (Connection refused)" // Marathon's message
	} else if err != nil {
		return machine.ProbeFailed, "ConnectException: " + err.Error()
	}
	_ = c.Close()
	return machine.ProbeHealthy, ""
}

func (p *Prober) get(ctx context.Context, x *machine.Probe) (*http.Response, string, error) {
	path := x.Path
	if !strings.HasPrefix(path, "/") {
		path = "/" + path
	}
	url := strings.ToLower(x.Protocol) + "://" + net.JoinHostPort(x.Host, strconv.Itoa(x.Port)) + path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, url, err
	}
	res, err := p.client.Do(req)
	return res, url, err
}

// askHTTP runs an HTTP or HTTPS health check. Status codes from 200 to 399 are healthy. The body must also arrive
// within the timeout.
func (p *Prober) askHTTP(ctx context.Context, x *machine.Probe) (machine.Outcome, string) {
	res, _, err := p.get(ctx, x)
	if err != nil {
		return machine.ProbeFailed, err.Error()
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, io.LimitReader(res.Body, maxBody)); err != nil {
		return machine.ProbeFailed, err.Error()
	}
	switch {
	case res.StatusCode >= 200 && res.StatusCode < 400:
		return machine.ProbeHealthy, ""
	case res.StatusCode < 200 && x.Ignore1xx:
		return machine.ProbeIgnored, ""
	}
	return machine.ProbeFailed, fmt.Sprintf("%d %s", res.StatusCode, http.StatusText(res.StatusCode))
}

// askReady runs a readiness check. The task is ready if the status code is one of those in x.Ready. As in Marathon, a
// failed request is recorded as a synthetic 504 response.
func (p *Prober) askReady(ctx context.Context, x *machine.Probe) machine.Input {
	rep := machine.ReadinessReport{Instance: x.Instance, Task: x.Task, Name: x.Name}
	fail := func(url, why string) machine.Input {
		if x.Preserve {
			rep.Status, rep.ContentType, rep.Body = http.StatusGatewayTimeout, "text/plain",
				fmt.Sprintf("Marathon could not query %s: %s", url, why)
		}
		return rep
	}
	if x.Host == "" || x.Port == 0 {
		return fail(strings.ToLower(x.Protocol)+"://?"+x.Path, "the task has no such port or no address")
	}
	res, url, err := p.get(ctx, x)
	if err != nil {
		return fail(url, err.Error())
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBody))
	if err != nil {
		return fail(url, err.Error())
	}
	rep.Ready = slices.Contains(x.Ready, res.StatusCode)
	if x.Preserve {
		rep.Status, rep.Body = res.StatusCode, string(body) // Marathon leaves the content type empty
	}
	return rep
}
