package compat

import (
	"cmp"
	"encoding/json"
	"slices"

	"stadion/core"
)

// Marathon 1.4 has no "networks" and no "container.portMappings". It describes networking with "ipAddress",
// "container.docker.network" and "container.docker.portMappings".

// The values of container.type.
const (
	containerTypeDocker = "DOCKER"
	containerTypeMesos  = "MESOS"
)

// The values of container.docker.network.
const (
	dockerHost   = "HOST"
	dockerBridge = "BRIDGE"
	dockerUser   = "USER"
)

// networksAs14 replaces the networking fields of an app with those of 1.4. If 1.4 cannot express the app's networks,
// the newer fields are kept, so that a client can send the definition back without changing the app.
func networksAs14(app *object) {
	networks := parseObjects(app.get("networks"))
	if len(networks) != 1 {
		return
	}

	network := networks[0]
	container := parseObject(app.get("container"))
	mappings := parseObjects(container.get("portMappings"))
	isDocker := container.str("type") == containerTypeDocker
	switch {
	case network.str("mode") == core.NetworkHost:
		setDockerNetwork(&container, dockerHost)
		app.set("ports", pluck(parseObjects(app.get("portDefinitions")), "port"))
	case network.str("mode") == core.NetworkBridge && isDocker && network.isEmpty("labels"):
		setDockerNetwork(&container, dockerBridge)
		app.set("ports", pluck(mappings, "servicePort"))
		app.set("portDefinitions", servicePortDefinitions(mappings))
	case network.str("mode") == core.NetworkContainer && isDocker:
		setDockerNetwork(&container, dockerUser)
		setIPAddress(app, network, nil)
	case network.str("mode") == core.NetworkContainer && !slices.ContainsFunc(mappings, isNotDiscoveryPort):
		setIPAddress(app, network, mappings)
		container.remove("portMappings")
		if container.isEmpty("docker") && container.isEmpty("volumes") {
			container = nil // 1.4 needs no container for an IP address.
		}
	default:
		return
	}

	app.remove("networks")
	if len(container) == 0 {
		app.remove("container")
	} else {
		app.set("container", container.String())
	}
}

// setDockerNetwork sets the field docker.network of a Docker container and moves the port mappings to
// docker.portMappings.
func setDockerNetwork(container *object, network string) {
	if container.str("type") != containerTypeDocker {
		return
	}

	mappings := cmp.Or(container.get("portMappings"), emptyList)
	container.remove("portMappings")
	container.edit("docker", func(docker *object) {
		docker.set("network", encode(network))
		docker.set("portMappings", mappings)
	})
}

// servicePortDefinitions returns one port definition for each port mapping. Marathon 1.4 repeats the service ports of a
// bridged app in this form.
func servicePortDefinitions(mappings []object) string {
	definitions := make([]object, len(mappings))
	for n, mapping := range mappings {
		definitions[n] = object{{"port", mapping.get("servicePort")}, {"protocol", `"tcp"`}}
		if n == 0 {
			definitions[n].set("name", `"default"`)
		}
	}
	return encodeObjects(definitions)
}

// isNotDiscoveryPort reports whether a port mapping cannot be expressed as a port of ipAddress.discovery, because it
// has a host port or no name.
func isNotDiscoveryPort(mapping object) bool {
	return !mapping.isEmpty("hostPort") || mapping.isEmpty("name")
}

// setIPAddress sets the ipAddress field, which describes a container network in 1.4. It also removes the port
// definitions, because such an app has no host ports in 1.4.
func setIPAddress(app *object, network object, discovery []object) {
	ports := make([]object, len(discovery))
	for n, mapping := range discovery {
		ports[n] = object{
			{"number", mapping.get("containerPort")},
			{"name", mapping.get("name")},
			{"protocol", mapping.get("protocol")},
			{"labels", cmp.Or(mapping.get("labels"), emptyObject)},
		}
	}

	address := object{
		{"groups", emptyList},
		{"labels", cmp.Or(network.get("labels"), emptyObject)},
		{"discovery", object{{"ports", encodeObjects(ports)}}.String()},
	}
	if name := network.get("name"); name != "" {
		address.set("networkName", name)
	}

	app.set("ipAddress", address.String())
	app.remove("portDefinitions", "requirePorts")
}

// pluck returns the list of the values that the objects have for a key.
func pluck(list []object, key string) string {
	values := make([]string, len(list))
	for n, o := range list {
		values[n] = o.get(key)
	}
	return joinList(values)
}

// readNetworks14 rewrites the networking fields of a 1.4 request into their 1.11 equivalents. The stored argument is
// the app's current definition, or nil. If partial is true, the request will be merged into that definition.
func readNetworks14(app, stored document, partial bool) {
	container := app.child("container")
	if app.has("networks") || container.has("portMappings") {
		return
	}

	docker := container.child("docker")
	if partial && container != nil {
		keepNetwork14(app, stored)
	}

	docker.removeEmptyList("portMappings")
	if network := docker["network"]; network != dockerBridge && network != dockerUser {
		delete(docker, "portMappings")
	} else if !app.has("ipAddress") {
		docker.setDefault("portMappings", mappingsForPorts(app, stored, partial))
		// 1.4 ignores these fields if there are port mappings, whereas 1.11 would add a mapping for each extra port.
		delete(app, "ports")
		delete(app, "portDefinitions")
	}

	if address := app.child("ipAddress"); len(address.child("discovery").list("ports")) == 0 {
		delete(address, "discovery")
	}
}

// mappingsForPorts returns the port mappings for a bridged app that has only port definitions. In 1.4, such port
// definitions are service ports. Each of them becomes a mapping without a container port, which is also what an import
// from Marathon produces. If the result is nil, the app later gets Marathon's default port mapping.
func mappingsForPorts(app, stored document, partial bool) any {
	mappings := []any{}
	switch {
	case app.has("portDefinitions"):
		for _, port := range app.children("portDefinitions") {
			mappings = append(mappings, map[string]any{
				"servicePort": port["port"],
				"name":        port["name"],
				"protocol":    port["protocol"],
				"labels":      port["labels"],
			})
		}
	case app.has("ports"):
		for _, port := range app.list("ports") {
			mappings = append(mappings, map[string]any{"servicePort": port})
		}
	case partial && !slices.ContainsFunc(stored.child("container").children("portMappings"), hasContainerPort):
		return stored.child("container")["portMappings"]
	default:
		return nil
	}
	return mappings
}

func hasContainerPort(mapping document) bool { return mapping["containerPort"] != json.Number("0") }

// keepNetwork14 adds network fields to a partial update that replaces the container. This reproduces 1.4, where such an
// update keeps the app's IP address but resets its Docker network.
func keepNetwork14(app, stored document) {
	if !app.has("ipAddress") {
		old := parseObject(encode(stored))
		networksAs14(&old)
		if !old.isEmpty("ipAddress") {
			app["ipAddress"] = decode(old.get("ipAddress"))
		}
	}

	container := app.child("container")
	docker := container.child("docker")
	isDocker := docker != nil && container["type"] != containerTypeMesos
	hasNetwork := docker.has("network") || app.has("ipAddress")
	if isDocker && !hasNetwork {
		docker["network"] = dockerHost
	}
}
