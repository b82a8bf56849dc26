package explain

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/lazyregexp"
	"stadion/core/state"
	"stadion/leader/observed"
)

// usualStartTime is how long apps usually need to start. Until a task has run for this long, failed checks are
// considered normal.
const usualStartTime = time.Minute

var dialedAddressPattern = lazyregexp.New(`dial tcp (\S+:\d+):`)

// closedPattern matches the errors of a connection that was closed without a response. Timing decides which of them occurs.
var closedPattern = lazyregexp.New(`connection reset by peer|broken pipe|\bEOF$`)

// KeepsFailingCheck reports whether an instance of a spec has run for at least usualStartTime and still fails a check.
// The status does not reveal this problem, because it remains Deploying until the check's grace period ends, which can
// be much later.
func KeepsFailingCheck(v *state.View, id core.PathID, now core.Timestamp) bool {
	i := FirstWithFailedCheck(v, id, now)
	return i != nil && now.Sub(i.ActiveSince) >= usualStartTime
}

// failingCheck is a health check that an instance of an app has not passed.
type failingCheck struct {
	app      *core.App
	instance *core.Instance
	check    core.HealthCheck
	result   state.HealthResult // zero if there is no result yet
}

// findFailingCheck returns the first health check that an unhealthy instance has not passed. It returns false for a
// pod, and for an app that has several checks but no results.
func findFailingCheck(v *state.View, i *core.Instance) (failingCheck, bool) {
	spec, _ := v.SpecOf(i)
	app, isApp := spec.(*core.App)
	if !isApp {
		return failingCheck{}, false
	}

	if health := v.Health(i.ID); health != nil {
		for n, r := range health.Results {
			if !r.Alive && n < len(app.HealthChecks) {
				return failingCheck{app, i, app.HealthChecks[n], r}, true
			}
		}
	}

	if len(app.HealthChecks) == 1 {
		return failingCheck{app: app, instance: i, check: app.HealthChecks[0]}, true
	}
	return failingCheck{}, false
}

func (c failingCheck) cause() string { return cmp.Or(c.result.GraceCause, c.result.LastFailureCause) }

func (c failingCheck) isRefused() bool { return isRefusal(c.cause()) }

func isRefusal(cause string) bool {
	return strings.Contains(strings.ToLower(cause), "connection refused")
}

func (c failingCheck) isClosed() bool { return closedPattern.MatchString(c.cause()) }

// suggestsWrongPort reports whether the app seems not to listen where the check connects. Docker's proxy accepts every
// connection to a mapped port, and closes it if the container refuses it.
func (c failingCheck) suggestsWrongPort() bool {
	return c.isRefused() || (c.isClosed() && !c.app.HostNetworking())
}

// describeResult describes the latest result as a phrase that follows the name of the check, such as "returns 503".
func (c failingCheck) describeResult() string {
	switch cause := c.cause(); {
	case cause == "" && c.result.LastFailure == 0:
		return "has not passed yet"
	case cause == "":
		return "fails"
	case observed.HTTPStatusOf(cause) != 0:
		return fmt.Sprint("returns ", observed.HTTPStatusOf(cause))
	case c.isRefused():
		return "fails: connection refused at " + c.address()
	case c.isClosed(): // The cause contains the source port, so every check would look like a new problem.
		return "fails: connection closed without a response at " + c.address()
	case strings.Contains(cause, "deadline exceeded"), strings.Contains(cause, "timeout"):
		return "times out"
	default:
		return "fails: " + cleanEngineMessage(cause)
	}
}

func (c failingCheck) portIndex() int { return *cmp.Or(c.check.PortIndex, new(0)) }

// unknownAddress replaces the probed address in a message if that address cannot be determined.
const unknownAddress = "the container's port"

// address returns the address that was probed. It is normally taken from the failure message. A failed TCP check
// reports Marathon's message, which lacks the address, so in that case the address is derived from the instance.
func (c failingCheck) address() string {
	if match := dialedAddressPattern.FindStringSubmatch(c.cause()); match != nil {
		return match[1]
	}

	i, n := c.instance, c.portIndex()
	if i.Agent == nil || len(i.Tasks) == 0 {
		return unknownAddress
	}
	switch {
	case c.check.Port != nil && c.app.HostNetworking():
		return joinHostPort(i.Address(), *c.check.Port)
	case c.check.Port == nil && n < len(i.Tasks[0].HostPorts) && i.Tasks[0].HostPorts[n] != 0:
		return joinHostPort(i.Address(), i.Tasks[0].HostPorts[n])
	}
	return unknownAddress
}

// listenHint returns a sentence that says where the app must listen for the check to connect.
func (c failingCheck) listenHint() string {
	switch {
	case !c.app.HostNetworking():
		return "The app must listen on 0.0.0.0 and on " + c.describeContainerPort() + "."
	case c.check.Port != nil:
		return fmt.Sprintf("The app must listen on $HOST:%d.", *c.check.Port)
	}

	n := c.portIndex()
	hint := fmt.Sprintf("The app must listen on $HOST:$PORT%d.", n)
	if c.app.RequirePorts || n >= len(c.app.PortDefinitions) {
		return hint
	}

	// The server assigns service ports from 10000 on by default, so the user has chosen a lower port.
	if port := c.app.PortDefinitions[n].Port; port > 0 && port < 10000 {
		hint += fmt.Sprintf(" To listen on port %d instead, set requirePorts.", port)
	}
	return hint
}

// describeContainerPort names the port in the container that the check is meant to reach.
func (c failingCheck) describeContainerPort() string {
	n := c.portIndex()
	if c.check.Port != nil {
		return fmt.Sprintf("port %d", *c.check.Port)
	}
	if c.app.Container == nil || n >= len(c.app.Container.PortMappings) {
		return "its container port"
	}

	port := c.app.Container.PortMappings[n].ContainerPort
	if port == 0 { // The container port equals the host port.
		return fmt.Sprintf("$PORT%d", n)
	}
	return fmt.Sprintf("its container port %d. If the image uses another port, change containerPort", port)
}

// gracePeriodNote returns a sentence that explains why failures have no consequences yet, or "" if the grace period is
// over.
func (c failingCheck) gracePeriodNote(now core.Timestamp) string {
	grace := time.Duration(c.check.GracePeriodSeconds) * time.Second
	remaining := grace - now.Sub(cmp.Or(c.instance.ActiveSince, c.instance.Since))
	if c.result.LastSuccess != 0 || c.result.LastFailure != 0 || remaining <= 0 {
		return ""
	}
	return "Failed checks do not count during the task's first " + format.Duration(grace) +
		" (gracePeriodSeconds), which gives the app time to start. The grace period ends in " + format.Duration(remaining) + "."
}

// joinHostPort formats an address like net.JoinHostPort. It exists because deterministic packages such as this one must
// not import net.
func joinHostPort(host string, port int) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + strconv.Itoa(port)
}
