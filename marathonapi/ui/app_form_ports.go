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

const (
	portsPart = "ports"
	groupPath = "labels." + routing.LabelGroup
	vipPath   = "labels." + discovery.VIPLabelPrefix + "0"

	// defaultGatewayGroup is the group that the gateways of "stadion setup" and of the chart serve.
	defaultGatewayGroup = "external"
	// defaultImagePort is the port that an image is assumed to listen on, as in "stadion init --image".
	defaultImagePort = 80

	bridgeNetworks = `[{"mode":"container/bridge"}]`
)

// The columns of a port.
const (
	numberColumn = iota
	nameColumn
	hostColumn
	vipColumn
)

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

func hasOwnNetwork(d definition) bool {
	return strings.HasPrefix(d.Get("networks.0.mode").Str, "container")
}

func portCollection(d definition) collection {
	if hasOwnNetwork(d) {
		return collection{path: "container.portMappings"}
	}
	return collection{path: "portDefinitions"}
}

func hostLabel(portIndex int) string { return routing.PortLabel(portIndex, "VHOST") }

// excludeHostLabels selects the labels that the rows of the ports do not show.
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

// movePortsToContainer gives an app that gets its first image a network of its own, unless it names its networks. An image does not
// listen on $PORT0 of the host network, so it would run without receiving requests.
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

func writePorts(d *definition, p *part) {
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
			// A command on the host network needs no port number, but its VIP does.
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

// defaultVIP returns the VIP for a port of a database, or "" while its ID or port is unknown. It has the whole ID, because a name such
// as "db" would belong to several teams.
func defaultVIP(d definition, r *row) string {
	number, _, _ := strings.Cut(r.Cells[numberColumn].value(), "/") // A VIP has no protocol.
	vip := fmt.Sprint(d.ID(core.Root), ":", number)
	if _, err := discovery.ParseVIP(vip); err != nil || strings.HasSuffix(d.Get("id").Str, "/") {
		return ""
	}
	return vip
}

func setHosts(d *definition, portIndex int, c *cell) {
	hosts := strings.Fields(strings.ReplaceAll(c.value(), ",", " "))
	if slices.ContainsFunc(hosts, func(host string) bool { return strings.Contains(host, "/") }) {
		c.Error = "Enter a host name without a scheme or a path."
		return
	}

	// No production gateway serves a host without a group.
	if len(hosts) > 0 && !d.Has(groupPath) && !d.Has("labels."+routing.PortLabel(portIndex, "GROUP")) {
		d.Set(groupPath, defaultGatewayGroup)
	}
	d.Set("labels."+hostLabel(portIndex), nilIfEmpty(strings.Join(hosts, ",")))
}

// renumberPorts makes the labels and health checks follow their ports after the user has removed one. The labels of that port go with it.
func renumberPorts(d *definition, p *part) {
	indexes := map[int]int{}
	for n, r := range p.filledRows() {
		if r.origin != newRow {
			indexes[r.origin] = n
		}
	}
	if len(indexes) == p.originCount {
		return
	}

	// If no old port remains, the references are meant for the new ones, or the API rejects them.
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

// findPortOfLabel returns the arguments with which routing.PortLabel builds a label's name. The index is -1 unless it is below count.
func findPortOfLabel(name string, count int) (portIndex int, setting string) {
	for n := range count {
		if setting, isOfPort := strings.CutPrefix(name, routing.PortLabel(n, "")); isOfPort {
			return n, setting
		}
	}
	return -1, ""
}

// arrangePortColumns shows the host names, the VIPs or both, and explains what an empty cell means.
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

	// On the host network, the task gets its port in $PORT0, and the number is only that of load balancers.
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
