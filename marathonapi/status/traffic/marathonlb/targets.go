package marathonlb

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/routing"
	"stadion/offers"
)

// defaultPort is the port on which marathon-lb's HAProxy serves its statistics.
const defaultPort = 9090

var (
	hostPattern = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)
	// commandPattern matches marathon-lb's script, and the entry point of its image.
	commandPattern = regexp.MustCompile(`\bmarathon_lb\.py\b|/marathon-lb/run\b`)
	// imagePattern matches the last segment of marathon-lb's image, with an optional tag or digest.
	imagePattern = regexp.MustCompile(`^marathon-lb($|[:@])`)

	errInvalidTarget = errors.New("expected an app ID such as /marathon-lb, or an address such as lb1.example or 10.0.0.5:9090")
)

// target is one element of --marathon_lb. Exactly one of app and host is set.
type target struct {
	app  core.PathID
	host string
	port int // for an app, the port inside its container
}

// CheckTarget returns an error unless value is an absolute app ID or a host, each with an optional port.
func CheckTarget(value string) error {
	_, err := parseTarget(value)
	return err
}

func parseTarget(value string) (target, error) {
	name, port, err := net.SplitHostPort(value)
	if err != nil {
		name, port = strings.Trim(value, "[]"), strconv.Itoa(defaultPort)
	}

	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 {
		return target{}, errInvalidTarget
	}

	if strings.HasPrefix(name, "/") {
		id, err := core.ParsePath(name, core.Root)
		if err != nil || id == core.Root {
			return target{}, errInvalidTarget
		}
		return target{app: id, port: int(number)}, nil
	}

	if _, err := netip.ParseAddr(name); err != nil && !hostPattern.MatchString(name) {
		return target{}, errInvalidTarget
	}
	return target{host: name, port: int(number)}, nil
}

// addresses returns the sorted addresses, as host:port, at which the target should serve statistics.
func (t target) addresses(view *state.View) (addresses []string) {
	if t.app == "" {
		return []string{net.JoinHostPort(t.host, strconv.Itoa(t.port))}
	}

	for i := range view.InstancesOf(t.app) {
		// An unreachable task may still receive requests. A task that is stopping has closed its ports.
		mayServe := i.Condition == core.Running || i.Condition == core.Unreachable
		spec, exists := view.SpecOf(i)
		if mayServe && i.Goal == core.GoalRunning && exists {
			addresses = append(addresses, t.addressOf(spec, i))
		}
	}

	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// addressOf returns the address of the target's port in one instance.
func (t target) addressOf(spec core.RunSpec, i *core.Instance) string {
	for _, port := range offers.InstancePorts(spec, i) {
		if port.Container == t.port && port.Host != 0 {
			return net.JoinHostPort(i.Address(), strconv.Itoa(port.Host))
		}
	}

	// With host networking, HAProxy binds the port even if the definition omits it.
	return net.JoinHostPort(cmp.Or(containerIP(spec, i), i.Address()), strconv.Itoa(t.port))
}

// containerIP returns the address of an instance on a container network, or "" if the instance uses the network of its agent or a bridge.
func containerIP(spec core.RunSpec, i *core.Instance) string {
	app, isApp := spec.(*core.App)
	if !isApp || app.HostNetworking() || app.Networks[0].Mode != core.NetworkContainer {
		return ""
	}
	if len(i.Tasks) == 0 || len(i.Tasks[0].IPs) == 0 {
		return ""
	}
	return i.Tasks[0].IPs[0].Address
}

// Find looks for marathon-lb in a cluster. It returns the IDs of the apps that run it, judging by their image or command, and whether
// any app has its labels. It ignores suspended apps.
func Find(view *state.View) (ids []string, hasLabels bool) {
	for spec := range view.SpecsBelow(core.Root) {
		app, isApp := spec.(*core.App)
		if !isApp || app.Instances == 0 {
			continue
		}

		hasLabels = hasLabels || routing.HasMarathonLBGroup(app.Labels)

		command := strings.Join(app.Args, " ")
		if app.Cmd != nil {
			command = *app.Cmd
		}

		// The image also contains zdd.py, which is no load balancer.
		hasImage := slices.ContainsFunc(core.Images(app), func(image string) bool { return imagePattern.MatchString(path.Base(image)) })
		if commandPattern.MatchString(command) || (hasImage && !strings.Contains(command, "zdd.py")) {
			ids = append(ids, string(app.ID))
		}
	}
	return ids, hasLabels
}
