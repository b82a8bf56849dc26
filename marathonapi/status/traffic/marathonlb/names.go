package marathonlb

import (
	"regexp"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/routing"
)

// resolvedAddress matches the IPv4 address that marathon-lb appends to the name of an agent.
var resolvedAddress = regexp.MustCompile(`(_\d{1,3}){4}$`)

// directory holds the apps by the name that marathon-lb gives to their backends, without the service port. Several apps share a name
// during a blue/green deployment.
type directory struct {
	view *state.View
	apps map[string][]core.RunSpec
}

func newDirectory(view *state.View) directory {
	d := directory{view: view, apps: map[string][]core.RunSpec{}}
	for spec := range view.SpecsBelow(core.Root) {
		if !spec.IsPod() {
			name := routing.MarathonLBName(spec)
			d.apps[name] = append(d.apps[name], spec)
		}
	}
	return d
}

// owner is the instance behind a server. Its instance is empty if the server's requests cannot be attributed to one.
type owner struct {
	app      core.PathID
	version  core.Timestamp
	instance core.InstanceID
}

// endpoint identifies a server by the sanitized name of its host and its port. On a container network, the host is followed by the
// container's address, and the port is empty.
type endpoint struct{ host, port string }

// appsOf returns the apps that a backend may belong to.
func (d directory) appsOf(backendName string) []core.RunSpec {
	name, _ := cutPort(backendName)
	return d.apps[name]
}

// endpointsOf returns the instances of the apps that marathon-lb may know.
func (d directory) endpointsOf(apps []core.RunSpec) map[endpoint]*core.Instance {
	instances := map[endpoint]*core.Instance{}
	add := func(e endpoint, i *core.Instance) {
		// A port can be reused while its previous instance is unreachable.
		if other := instances[e]; other == nil || other.ActiveSince < i.ActiveSince {
			instances[e] = i
		}
	}

	for _, app := range apps {
		for i := range d.view.InstancesOf(app.SpecID()) {
			spec, exists := d.view.SpecOf(i)
			if !exists || i.ActiveSince == 0 || !i.IsLaunched() {
				continue
			}

			host := i.Address()
			if ip := containerIP(spec, i); ip != "" {
				add(endpoint{host: routing.MarathonLBHost(host, ip)}, i)
			}
			for _, port := range i.Tasks[0].HostPorts {
				add(endpoint{host: routing.MarathonLBHost(host, host), port: strconv.Itoa(port)}, i)
			}
		}
	}
	return instances
}

// findOwner returns the instance behind a server with the name HOST_PORT or HOST_ADDRESS_PORT.
func findOwner(instances map[endpoint]*core.Instance, serverName string) (owner, bool) {
	host, port := cutPort(serverName)
	for _, e := range []endpoint{{host, ""}, {host, port}, {resolvedAddress.ReplaceAllString(host, ""), port}} {
		if i := instances[e]; i != nil {
			return owner{app: i.Spec, version: i.Version, instance: i.ID}, true
		}
	}
	return owner{}, false
}

// cutPort splits the name of a backend or server at its last underscore.
func cutPort(name string) (rest, port string) {
	n := strings.LastIndexByte(name, '_')
	if n < 0 {
		return "", ""
	}
	return name[:n], name[n+1:]
}

// mainApp returns the app that accounts for a backend's requests without an instance. Among several candidates, it is the one with the
// most servers. The result is empty if none has a server.
func mainApp(apps []core.RunSpec, owners map[string]owner) (id core.PathID) {
	if len(apps) == 1 {
		return apps[0].SpecID()
	}

	servers := map[core.PathID]int{}
	for _, o := range owners {
		servers[o.app]++
	}
	for _, app := range apps {
		if servers[app.SpecID()] > servers[id] {
			id = app.SpecID()
		}
	}
	return id
}
