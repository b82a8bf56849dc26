package translate

import (
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"stadion/core"
	"stadion/offers"
)

// maxReadinessPeriod is the maximum period of a readiness probe, in seconds. It applies to the probes that setReadiness
// derives from a health check that the Stadion server runs.
const maxReadinessPeriod = 5

// setProbes translates a Mesos-level health check into three probes. The startup probe tolerates failures during the
// grace period. Once the startup probe has succeeded, the readiness probe reports the task's health and the liveness
// probe kills an unhealthy task.
func (c *containerBuilder) setProbes() {
	h := c.task.HealthCheck
	if h == nil {
		return
	}

	probe := corev1.Probe{
		ProbeHandler:   c.probeHandler(h),
		PeriodSeconds:  CeilSeconds(h.Interval),
		TimeoutSeconds: CeilSeconds(h.Timeout),
	}
	DeriveProbes(&c.Container, probe, h.Grace, int(h.ConsecutiveFailures))
	c.StartupProbe.InitialDelaySeconds = int32(h.Delay)
}

// DeriveProbes derives the startup, readiness and liveness probes from one probe. The grace period is in seconds. The
// failures argument is the number of consecutive failures after which the container is killed.
func DeriveProbes(c *corev1.Container, probe corev1.Probe, grace float64, failures int) {
	startup, readiness, liveness := probe, probe, probe
	liveness.FailureThreshold = int32(max(failures, 1))
	startup.FailureThreshold = int32(math.Ceil(grace/float64(probe.PeriodSeconds))) + liveness.FailureThreshold
	readiness.FailureThreshold = 1
	c.StartupProbe, c.ReadinessProbe, c.LivenessProbe = &startup, &readiness, &liveness
}

// CeilSeconds rounds a duration in seconds up to a whole number of at least 1, as probes require.
func CeilSeconds(s float64) int32 { return int32(max(math.Ceil(s), 1)) }

func (c *containerBuilder) probeHandler(h *offers.HealthCheck) (out corev1.ProbeHandler) {
	if h.Type == "COMMAND" {
		command := escapeAllVars(h.Command.Arguments)
		if h.Command.Shell {
			command = shellCommand(*h.Command.Value)
		}
		out.Exec = &corev1.ExecAction{Command: command}
		return out
	}

	host := ""
	port := intstr.FromInt(h.Port)
	if c.pod.Spec.HostNetwork { // Mesos probes 127.0.0.1; the kubelet can do so only on the host network
		host = "127.0.0.1"
		if h.IPv6 {
			host = "::1"
		}
	}

	if h.Type == "TCP" {
		out.TCPSocket = &corev1.TCPSocketAction{Host: host, Port: port}
		return out
	}
	out.HTTPGet = &corev1.HTTPGetAction{
		Host:   host,
		Port:   port,
		Path:   h.Path,
		Scheme: corev1.URIScheme(strings.ToUpper(h.Scheme)),
	}
	return out
}

// setReadiness adds a readiness probe, so that Services route traffic only to healthy instances. The probe is derived
// from the first of the health checks that the Stadion server runs. setReadiness does nothing if the container already
// has a readiness probe.
func (c *containerBuilder) setReadiness(a *core.App) {
	first := slices.IndexFunc(a.HealthChecks, core.HealthCheck.IsRunByServer)
	if c.ReadinessProbe != nil || first < 0 {
		return
	}

	h := &a.HealthChecks[first]
	port := c.checkPort(h, a)
	if port == 0 {
		return
	}

	p := &corev1.Probe{
		FailureThreshold: 1,
		TimeoutSeconds:   CeilSeconds(float64(h.TimeoutSeconds)),
		PeriodSeconds:    min(CeilSeconds(float64(h.IntervalSeconds)), maxReadinessPeriod),
	}
	if h.Protocol == "TCP" {
		p.TCPSocket = &corev1.TCPSocketAction{Port: intstr.FromInt(port)}
	} else {
		p.HTTPGet = &corev1.HTTPGetAction{Port: intstr.FromInt(port), Scheme: corev1.URIScheme(h.Protocol)}
		c.setProbeHost(p.HTTPGet, a)
		if h.Path != nil {
			p.HTTPGet.Path = "/" + strings.TrimPrefix(*h.Path, "/")
		}
	}
	c.ReadinessProbe = p
}

// setProbeHost keeps the kubelet from following an app's redirect to HTTPS, which the server's check accepts as healthy. The
// kubelet follows a redirect only if its host is spelled like the address that it probes. Apps take that host from the Host
// header, so the header must differ from the address. It names the node if possible, as the server's check does.
func (c *containerBuilder) setProbeHost(get *corev1.HTTPGetAction, a *core.App) {
	variable := c.EnvPrefix + "HOST"
	host := c.env[variable].Value
	if _, isOverridden := a.Env[variable]; isOverridden || host == "" || c.HasPrivatePorts() {
		host = "localhost"
	}

	SetHostHeader(get, host)
	address, err := netip.ParseAddr(host)
	if err == nil && c.pod.Spec.HostNetwork { // The pod has the node's address, so the probe needs another spelling.
		get.Host = netip.AddrFrom16(address.As16()).StringExpanded()
	}
}

// SetHostHeader makes a probe send the Host header host:port to the pod's own address.
func SetHostHeader(get *corev1.HTTPGetAction, host string) {
	get.Host = ""
	get.HTTPHeaders = []corev1.HTTPHeader{{Name: "Host", Value: net.JoinHostPort(host, get.Port.String())}}
}

// checkPort returns the container port for a health check that the Stadion server runs, or 0 if there is none.
func (c *containerBuilder) checkPort(h *core.HealthCheck, a *core.App) int {
	index := 0
	isBridge := len(a.Networks) > 0 && a.Networks[0].Mode == core.NetworkBridge && !usesHostNetwork(a)
	switch {
	case h.Port != nil && isBridge && c.HasPrivatePorts():
		return a.ContainerPortOf(*h.Port)
	case h.Port != nil && isBridge: // the port is a host port
		index = slices.IndexFunc(c.task.Ports, func(p offers.TaskPort) bool { return p.Host == *h.Port })
	case h.Port != nil:
		return *h.Port
	case h.PortIndex != nil:
		index = *h.PortIndex
	}

	if index < 0 || index >= len(c.task.Ports) {
		return 0
	}
	return c.task.Ports[index].Container
}
