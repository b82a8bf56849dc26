package ui

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
)

// This file defines the form of an app. form.go explains how a form works, and the ports and the volumes have files of their own.

// volumesPath is the path of an app's volumes in its JSON.
const volumesPath = "container.volumes"

// The form of a new app first asks which kind of app the user wants to run. The kind only selects the initial rows of the form, and is
// not stored in the definition.
const (
	webKind      = "web"
	workerKind   = "worker"
	databaseKind = "database"
)

// appKind is a kind of app that the user can select in the form of a new app.
type appKind struct {
	Name, Title, Text string
	rows              map[string][]string // the cells of the initial row of each list, by the name of its part
}

var appKinds = []appKind{
	{webKind, "Web service", "Serves HTTP at an address", map[string][]string{
		portsPart: {"", "http", "", ""}, "healthChecks": {"HTTP", "/", "10"}}},
	{workerKind, "Worker", "Runs in the background", nil},
	{databaseKind, "Database", "Keeps data in a volume", map[string][]string{
		portsPart: {"", "db", "", ""}, "healthChecks": {"TCP", "", "10"}, "volumes": {"data", "1024", "", writable}}},
}

// Kinds returns the kinds of apps that the form offers.
func (*form) Kinds() []appKind { return appKinds }

// findKind returns the kind with the given name. It returns the first kind if the name is unknown.
func findKind(name string) appKind {
	return appKinds[max(0, slices.IndexFunc(appKinds, func(k appKind) bool { return k.Name == name }))]
}

// changeKind switches the form to another kind of app. It removes the initial rows of the previous kind unless the user has edited them,
// and then adds the initial rows of the new kind to the lists that are empty.
func (f *form) changeKind(name string) {
	next := findKind(name)
	for _, p := range f.Parts {
		if f.Kind != "" {
			isUntouched := func(r *row) bool { return slices.Equal(r.texts(), findKind(f.Kind).rows[p.Name]) }
			p.Rows = slices.DeleteFunc(p.Rows, isUntouched)
		}
		if texts := next.rows[p.Name]; texts != nil && len(p.Rows) == 0 {
			p.addRow(texts...)
		}
	}
	f.Kind = next.Name
}

// guessKind derives the kind of an app from its definition. The form needs it if the user has not selected a kind, as for a copied or
// an existing app.
func guessKind(d definition) string {
	switch {
	case hasPersistentVolume(d):
		return databaseKind
	case len(portCollection(d).members(d)) > 0:
		return webKind
	}
	return workerKind
}

func (f *form) isDatabase() bool { return cmp.Or(f.Kind, guessKind(f.Origin)) == databaseKind }

func hasPersistentVolume(d definition) bool { return len(d.List(volumesPath+".#.persistent")) > 0 }

// appParts returns the parts of an app's form. It returns nil for a pod, because a pod can be edited only as JSON.
func appParts(origin definition, isNew bool) []*part {
	if origin.Has("containers") {
		return nil
	}

	image := textField("container.docker.image", column{name: "image", Label: "Image", Hint: "such as nginx:1.27", Width: 6, IsCode: true,
		path: "/container/docker"})
	image.write = writeImage

	return []*part{
		fieldsPart(part{Name: "general", IsStacked: true},
			textField("id", column{Label: "ID", Hint: "/shop/web", Width: 6, IsCode: true, IsHidden: !isNew}), image,
			textField("cmd", column{Label: "Command", Hint: "optional; bypasses the entry point", Width: 6, IsCode: true, hasLines: true})),
		fieldsPart(part{Name: "size", Title: "Size"}, numberField("instances", "Instances", "", 2),
			numberField("cpus", "CPUs each", "", 2), numberField("mem", "Memory each", "MiB", 2)),
		newPortsPart(),
		healthChecksPart(),
		variablesPart("env"),
		secretsPart(volumesPath, "env", "secrets"),
		volumesPart(),
		argumentsPart(),
		filesPart(),
		labelsPart(excludeHostLabels(origin)),
		constraintsPart(),
		fieldsPart(part{Name: "resources", Title: "Resources", IsFolded: true}, numberField("disk", "Disk each", "MiB", 2),
			numberField("gpus", "GPUs each", "", 2), textField("role", column{Label: "Role", Width: 2})),
		fieldsPart(part{Name: "upgrades", Title: "Upgrades", IsFolded: true},
			numberField("upgradeStrategy.minimumHealthCapacity", "Minimum healthy capacity", "0 to 1", 3),
			numberField("upgradeStrategy.maximumOverCapacity", "Maximum extra capacity", "0 to 1", 3)),
	}
}

// ShownParts returns either the folded parts or the parts that are always visible, in the order in which the page shows them. The form
// of a database shows the volumes before the ports.
func (f *form) ShownParts(areFolded bool) []*part {
	parts := slices.DeleteFunc(slices.Clone(f.Parts), func(p *part) bool { return p.IsFolded != areFolded })
	if n := slices.Index(parts, f.part("volumes")); n >= 0 && f.isDatabase() {
		volumes := parts[n]
		parts = slices.Insert(slices.Delete(parts, n, n+1), slices.Index(parts, f.part(portsPart)), volumes)
	}
	return parts
}

// writeImage sets or removes the image. The first image turns the app into a Docker app. If the user clears the image and the container
// has no other settings, writeImage removes the container too.
func writeImage(d *definition, c *cell) {
	if !d.Has("container.docker") {
		d.Set("container.type", "DOCKER")
		movePortsToContainer(d)
	}

	d.Set("container.docker.image", nilIfEmpty(c.value()))
	if len(d.Get("container").Map()) == 2 && len(d.Get("container.docker").Map()) == 0 {
		d.Set("container", nil)
	}
}

func argumentsPart() *part {
	p := part{Name: "args", Title: "Arguments", Noun: "argument", IsFolded: true,
		columns: []column{{name: "value", Label: "Value", Hint: "for the entry point", Width: 6, IsCode: true, isVerbatim: true}}}
	texts := func(m member) []string { return []string{m.parsed().String()} }
	return listPart(p, collection{path: "args"}, texts, func(m *member, r *row) { m.value = encodeValue(r.Cells[0].value()) })
}

// commandCheck is the name under which the form offers the protocol COMMAND.
const commandCheck = "Command"

func healthChecksPart() *part {
	p := part{Name: "healthChecks", Title: "Health checks", Noun: "check", HasLabels: true, blank: []string{"HTTP", "/", "10"},
		finish: labelHealthChecks,
		columns: []column{
			{name: "type", Label: "Type", Width: 2, Options: []string{"HTTP", "HTTPS", "TCP", commandCheck}},
			{name: "target", Label: "Path", Width: 3, IsCode: true},
			{name: "interval", Label: "Every", Unit: "s", Width: 1},
		}}
	return listPart(p, collection{path: "healthChecks"}, readHealthCheck, updateHealthCheck)
}

// readHealthCheck returns the type, the path or command, and the interval of a health check. The form shows HTTP and MESOS_HTTP as the
// same type, and likewise for HTTPS and TCP.
func readHealthCheck(m member) []string {
	h := m.value
	protocol, target := strings.TrimPrefix(cmp.Or(h.Get("protocol").Str, "HTTP"), "MESOS_"), h.Get("path").Str
	if protocol == "COMMAND" {
		protocol, target = commandCheck, h.Get("command.value").Str
	}
	return []string{protocol, target, h.Get("intervalSeconds").String()}
}

// updateHealthCheck writes the edited cells of a row to its health check.
func updateHealthCheck(m *member, r *row) {
	h, kind, target, interval := &m.value, r.Cells[0], r.Cells[1], r.Cells[2]
	if kind.isEdited() {
		changeProtocol(h, strings.ToUpper(kind.Text))
	}

	switch {
	case !kind.isEdited() && !target.isEdited():
		// The stored path or command stays as it is.
	case kind.Text == "TCP":
		// A TCP check has neither a path nor a command.
	case kind.Text == commandCheck:
		// A new row starts with the path "/", which is still in the cell if the user has only changed the type.
		if command := target.value(); command == "" || command == "/" {
			target.Error = "Enter a command."
		}
		h.Set("command.value", target.value())
	case target.value() != "" && target.value()[0] != '/':
		target.Error = "Enter a path such as /health."
	default:
		h.Set("path", nilIfEmpty(target.value()))
	}

	if interval.isEdited() {
		interval.setNumber(h, "intervalSeconds")
	}
	if r.origin == newRow {
		const timeoutSeconds = 5 // The API's default of 20 s is longer than the form's interval.
		h.Set("timeoutSeconds", timeoutSeconds)
	}
}

// changeProtocol sets the protocol of a health check. It keeps the settings that also apply to the new protocol.
func changeProtocol(h *definition, protocol string) {
	obsolete := []string{"command"}
	if !strings.HasPrefix(protocol, "HTTP") {
		obsolete = append(obsolete, "path", "ignoreHttp1xx")
	}
	if protocol == "COMMAND" {
		obsolete = append(obsolete, "port", "portIndex", "ipProtocol")
	} else if strings.HasPrefix(h.Get("protocol").Str, "MESOS_") {
		protocol = "MESOS_" + protocol
	}

	h.Set("protocol", protocol)
	for _, name := range obsolete {
		h.Set(name, nil)
	}
}

// labelHealthChecks sets the heading of the second column, which holds a path or a command depending on the type of each check. It also
// disables that cell in the rows of TCP checks.
func labelHealthChecks(_ definition, p *part) {
	var hasCommand, hasPath bool
	for _, r := range p.Rows {
		kind := r.Cells[0].Text
		hasCommand, hasPath = hasCommand || kind == commandCheck, hasPath || strings.HasPrefix(kind, "HTTP")
		r.Cells[1].IsDisabled = kind == "TCP"
	}

	switch {
	case hasCommand && hasPath:
		p.columns[1].Label = "Path or command"
	case hasCommand:
		p.columns[1].Label = commandCheck
	}
}

func constraintsPart() *part {
	operators := []string{"UNIQUE", "IS", "LIKE", "UNLIKE", "GROUP_BY", "MAX_PER", "CLUSTER"}
	p := part{Name: "constraints", Title: "Placement", Noun: "constraint", HasLabels: true, IsFolded: true, columns: []column{
		{name: "field", Label: "Field", Hint: "hostname", Width: 2, IsCode: true},
		{name: "operator", Label: "Operator", Width: 2, Options: operators},
		{name: "value", Label: "Value", Width: 2, IsCode: true},
	}}

	texts := func(m member) []string {
		return []string{m.value.Get("0").String(), m.value.Get("1").String(), m.value.Get("2").String()}
	}
	return listPart(p, collection{path: "constraints"}, texts, func(m *member, r *row) {
		r.Cells[0].require("Enter a field, such as hostname.")
		words := []string{r.Cells[0].value(), r.Cells[1].Text}
		if value := r.Cells[2].value(); value != "" {
			words = append(words, value)
		}
		m.value = encodeValue(words)
	})
}

// isConfigFile reports whether a volume is a file whose content is part of the definition.
func isConfigFile(m member) bool { return m.value.Get("content").Exists() }

func filesPart() *part {
	p := part{Name: "files", Title: "Files", Noun: "file", IsFolded: true, columns: []column{
		{name: "path", Label: "Path", Hint: "/etc/nginx/conf.d/default.conf", Width: 6, IsCode: true},
		{name: "content", Label: "Content", Hint: "content", Width: 6, IsCode: true, isVerbatim: true, hasLines: true},
	}}

	texts := func(m member) []string { return []string{m.value.Get("containerPath").Str, m.value.Get("content").Str} }
	files := listPart(p, collection{path: volumesPath, owns: isConfigFile}, texts, updateFile)

	// Files and volumes are stored in the same array. The API's errors about that array appear below the volumes.
	files.paths = nil
	return files
}

// updateFile writes the edited cells of a row to the volume of its file.
func updateFile(m *member, r *row) {
	path, content := r.Cells[0], r.Cells[1]
	if path.require("Enter the path of the file.") && path.isEdited() {
		m.value.Set("containerPath", path.value())
	}
	if !content.isEdited() && r.origin != newRow {
		return
	}

	// A browser does not preserve the line endings in a text area. If the stored file has only Windows line endings, restore them.
	text, old := content.value(), m.value.Get("content").Str
	if breaks := strings.Count(old, "\n"); breaks > 0 && breaks == strings.Count(old, "\r\n") {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	m.value.Set("content", text)
}

// topLevelGroup returns the name of the outermost group in an ID. It returns "" if the ID is empty or is not in a group.
func topLevelGroup(id core.PathID) string {
	if group, _, isInGroup := strings.Cut(strings.TrimPrefix(string(id), "/"), "/"); isInGroup {
		return group
	}
	return ""
}
