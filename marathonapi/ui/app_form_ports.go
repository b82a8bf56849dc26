package ui

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/routing"
)

// This file defines the list of ports in the form of an app. A row combines a port with its host names and its VIP, although the
// definition stores the host names in the labels of the app.

const (
	portsPart = "ports"
	groupPath = "labels." + routing.LabelGroup             // within an app
	vipPath   = "labels." + discovery.VIPLabelPrefix + "0" // within a port

	// defaultGatewayGroup is the group that the gateways of "stadion setup" and of the chart serve.
	defaultGatewayGroup = "external"
	// defaultImagePort is the port that an image is assumed to listen on, as in "stadion init --image".
	defaultImagePort = 80

	bridgeNetworks = `[{"mode":"container/bridge"}]`
)

// These constants are the indexes of the cells in the row of a port.
const (
	numberColumn = iota
	nameColumn
	hostColumn
	vipColumn
)

// portPattern matches an optional port number with optional protocols, such as "8080" or "53/udp,tcp".
var portPattern = regexp.MustCompile(`^(\d{0,5})(?:/([a-z,]+))?$`)

func newPortsPart() *part {
	return &part{
		Name: portsPart, Title: "Ports", Noun: "port", HasLabels: true,
		paths: []string{"/portDefinitions", "/container/portMappings", "/networks"},
		columns: []column{
			{name: "number", Label: "Port", Width: 1},
			{name: "name", Label: "Name", Width: 1},
			{name: "host", Label: "Host name", Hint: "such as shop.example.com"},
			{name: "vip", Label: "Virtual IP"},
		},
		read: readPorts, write: writePorts, finish: arrangePortColumns,
	}
}

// hasOwnNetwork reports whether an app runs in a bridge or container network instead of the network of its agent.
func hasOwnNetwork(d definition) bool {
	return strings.HasPrefix(d.Get("networks.0.mode").Str, "container")
}

// portCollection returns the array that holds an app's ports, which depends on its network.
func portCollection(d definition) collection {
	if hasOwnNetwork(d) {
		return collection{path: "container.portMappings"}
	}
	return collection{path: "portDefinitions"}
}

// hostLabel returns the name of the label that holds the host names of a port.
func hostLabel(portIndex int) string { return routing.PortLabel(portIndex, "VHOST") }

// excludeHostLabels returns a filter for the list of labels. The filter rejects the labels with host names, because the list of ports
// already shows them.
func excludeHostLabels(d definition) func(member) bool {
	isHost := map[string]bool{}
	for n := range portCollection(d).members(d) {
		isHost[hostLabel(n)] = true
	}
	return func(m member) bool { return !isHost[m.name] }
}

func readPorts(d definition) (rows [][]string) {
	labels := d.Get("labels").Map()
	for n, m := range portCollection(d).members(d) {
		number := m.value.Get("containerPort").String()
		if port := m.value.Get("port"); port.Int() != 0 {
			number = port.String()
		}
		if protocol := cmp.Or(m.value.Get("protocol").Str, "tcp"); protocol != "tcp" {
			number += "/" + protocol
		}
		rows = append(rows, []string{number, m.value.Get("name").Str, labels[hostLabel(n)].Str, m.value.Get(vipPath).Str})
	}
	return rows
}

// movePortsToContainer moves an app to a bridge network and converts its port definitions to port mappings. It is called when the app
// gets its first image. An image listens on a fixed port instead of $PORT0, so it would receive no requests on the host network. The
// function changes nothing if the definition already specifies its networks or port mappings.
func movePortsToContainer(d *definition) {
	if d.Has("networks") || d.Has("container.portMappings") || len(d.List("portDefinitions")) == 0 {
		return
	}

	d.EditEach("portDefinitions", func(port *definition) {
		port.Set("containerPort", cmp.Or(port.Get("port").Int(), defaultImagePort))
		port.Set("port", nil)
	})
	d.Set("container.portMappings", json.RawMessage(d.Get("portDefinitions").Raw))
	useBridgeNetwork(d)
}

func useBridgeNetwork(d *definition) {
	d.Set("networks", json.RawMessage(bridgeNetworks))
	d.Set("portDefinitions", nil)
}

// writePorts writes the rows to the app's ports, and updates the labels and health checks that refer to those ports.
func writePorts(d *definition, p *part) {
	// The first port of a Docker app needs a bridge network for the same reason as in movePortsToContainer.
	if d.Has("container.docker") && !d.Has("networks") && len(d.List("portDefinitions")) == 0 {
		useBridgeNetwork(d)
	}

	isContainerPort, isDatabase := hasOwnNetwork(*d), p.Form.Kind == databaseKind
	portCollection(*d).write(d, p, func(m *member, r *row) {
		number, name, vip := r.Cells[numberColumn], r.Cells[nameColumn], r.Cells[vipColumn]
		if isContainerPort && isDatabase {
			number.require("Enter the port on which the database listens.")
		}
		if number.isEdited() || r.origin == newRow {
			setPortNumber(&m.value, number, isContainerPort)
		}
		if name.isEdited() {
			m.value.Set("name", nilIfEmpty(name.value()))
		}

		address := vip.value()
		if isDatabase && r.origin == newRow {
			// A command on the host network gets its port from the agent, but the default VIP still needs a port number.
			if address == "" && !isContainerPort && d.Has("cmd") {
				number.require("Enter the port at which other apps reach the database.")
			}
			address = cmp.Or(address, defaultVIP(*d, r))
		}
		if _, err := discovery.ParseVIP(address); err != nil && address != "" && vip.isEdited() {
			vip.Error = "Enter a name and a port, such as orders:5432."
		}
		if vip.isEdited() || address != vip.value() {
			m.value.Set(vipPath, nilIfEmpty(address))
		}
	})

	renumberPorts(d, p)
	for n, r := range p.filledRows() {
		if host := r.Cells[hostColumn]; host.isEdited() {
			setHosts(d, n, host)
		}
	}
}

// setPortNumber writes the number and the protocol in a cell to a port. If the cell has no number, a container gets defaultImagePort,
// and the server chooses the service port of any other app.
func setPortNumber(port *definition, c *cell, isContainerPort bool) {
	m := portPattern.FindStringSubmatch(c.value())
	if m == nil {
		c.Error = "Enter a port such as 8080 or 53/udp."
		return
	}

	number, err := strconv.Atoi(m[1])
	switch {
	case !isContainerPort:
		port.Set("port", number)
	case err != nil:
		port.Set("containerPort", defaultImagePort)
	default:
		port.Set("containerPort", number)
	}
	if m[2] != "" || port.Get("protocol").Str != "tcp" {
		port.Set("protocol", nilIfEmpty(m[2]))
	}
}

// defaultVIP returns the VIP that a port of a new database gets if the user enters none. It returns "" until the user has entered the ID
// and the port number. The VIP contains the whole ID, because several teams may have an app with a name such as "db".
func defaultVIP(d definition, r *row) string {
	number, _, _ := strings.Cut(r.Cells[numberColumn].value(), "/") // A VIP has no protocol.
	vip := fmt.Sprint(d.ID(core.Root), ":", number)
	if _, err := discovery.ParseVIP(vip); err != nil || strings.HasSuffix(d.Get("id").Str, "/") {
		return ""
	}
	return vip
}

// setHosts writes the host names in a cell to the label of a port. Commas or spaces separate the names.
func setHosts(d *definition, portIndex int, c *cell) {
	hosts := strings.Fields(strings.ReplaceAll(c.value(), ",", " "))
	if slices.ContainsFunc(hosts, func(host string) bool { return strings.Contains(host, "/") }) {
		c.Error = "Enter a host name without a scheme or a path."
		return
	}

	// A production gateway serves only the apps in its group, so a host name without a group would have no effect.
	if len(hosts) > 0 && !d.Has(groupPath) && !d.Has("labels."+routing.PortLabel(portIndex, "GROUP")) {
		d.Set(groupPath, defaultGatewayGroup)
	}
	d.Set("labels."+hostLabel(portIndex), nilIfEmpty(strings.Join(hosts, ",")))
}

// renumberPorts updates the port indexes in labels and health checks after the user has removed a port. It deletes the labels that
// configure the removed port, and reports an error if a health check or another label still refers to that port.
func renumberPorts(d *definition, p *part) {
	indexes := map[int]int{} // maps the old index of each remaining port to its new index
	for n, r := range p.filledRows() {
		if r.origin != newRow {
			indexes[r.origin] = n
		}
	}
	if len(indexes) == p.originCount {
		return
	}

	// If the user has replaced all ports, a reference keeps its index and then refers to a new port. The API rejects the definition if
	// there is no port with that index.
	follow := func(old int, user string) int {
		index, isKept := indexes[old]
		if !isKept && old < p.originCount && len(indexes) > 0 {
			p.Error = user + " still uses the port that you have removed."
		}
		if !isKept {
			return old
		}
		return index
	}

	d.EditEach("healthChecks", func(h *definition) {
		if h.Has("portIndex") {
			h.Set("portIndex", follow(int(h.Get("portIndex").Int()), "A health check"))
		}
	})

	labels, kept := collection{path: "labels", isObject: true}, map[int]member{}
	for n, m := range labels.members(*d) {
		if old, err := strconv.Atoi(m.parsed().Str); err == nil && strings.HasSuffix(m.name, ".portIndex") {
			m.value = encodeValue(strconv.Itoa(follow(old, "The label "+m.name)))
		}

		if old, setting := findPortOfLabel(m.name, p.originCount); old >= 0 {
			index, isKept := indexes[old]
			if !isKept {
				continue
			}
			m.name = routing.PortLabel(index, setting)
		}
		kept[n] = m
	}
	labels.replace(d, kept, nil)
}

// findPortOfLabel splits the name of a label such as HAPROXY_1_VHOST into the index of its port and its setting. It returns the index -1
// if the label does not belong to one of the first count ports.
func findPortOfLabel(name string, count int) (portIndex int, setting string) {
	for n := range count {
		if setting, isOfPort := strings.CutPrefix(name, routing.PortLabel(n, "")); isOfPort {
			return n, setting
		}
	}
	return -1, ""
}

// arrangePortColumns selects the visible columns and their placeholders. A database has a column for VIPs, and any other app has a column
// for host names. The other column appears only if one of its cells has a value.
func arrangePortColumns(result definition, p *part) {
	isUsed := func(column int) bool {
		return slices.ContainsFunc(p.Rows, func(r *row) bool { return r.Cells[column].Text+r.Cells[column].before != "" })
	}

	number, host, vip := &p.columns[numberColumn], &p.columns[hostColumn], &p.columns[vipColumn]
	vip.IsHidden = !p.Form.isDatabase() && !isUsed(vipColumn)
	host.IsHidden = p.Form.isDatabase() && !isUsed(hostColumn)
	host.Width, vip.Width = 4, 4
	if !host.IsHidden && !vip.IsHidden {
		host.Width, vip.Width = 2, 2
	}

	// On the host network, a task gets its port in $PORT0, and the number in the cell is only the service port for load balancers. The
	// network of a new app is undecided until the user enters an image or a command.
	isUndecided := !result.Has("networks") && !result.Has("cmd")
	switch {
	case !hasOwnNetwork(result) && !isUndecided && !result.Get("requirePorts").Bool():
		number.Label = "Service port"
		if p.Form.Kind != databaseKind {
			number.Hint = "auto"
		}
	case p.Form.Kind != databaseKind:
		number.Hint = strconv.Itoa(defaultImagePort)
	}

	vip.Hint = "name:port"
	if len(p.Rows) == 1 && p.Rows[0].origin == newRow && p.Form.Kind == databaseKind {
		vip.Hint = cmp.Or(defaultVIP(result, p.Rows[0]), vip.Hint)
	}
}
