package ui

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/definitions/editable"
)

// definition is the JSON of an app, pod or job that is being edited.
type definition = editable.Definition

// field is a form field. It converts part of the definition to text and back.
type field struct {
	Name, Label, Unit, Hint string
	Lines                   bool
	paths                   []string // path prefixes of the API errors for this field
	read                    func(*definition) string
	write                   func(d *definition, text string) error
	list                    func(*definition) listEditor // nil unless the field edits a list
	reset                   func(d, stored *definition)  // undoes the side effects of write when the field is emptied; may be nil
}

// formSection is a group of fields under one heading. The first two sections of a form are always expanded.
type formSection struct {
	title  string
	fields []field
}

// sections defines the form for an app. The first two sections have all fields that are needed to create an app.
var sections = []formSection{
	{"General", []field{
		textField("id", "ID", "/shop/web"),
		{Name: "image", Label: "Image", Hint: "nginx:1.27", paths: []string{"/container/docker"},
			read: stringReader("container.docker.image"), write: writeImage},
		{Name: "args", Label: "Arguments for the image's entry point, one per line", Hint: "optional", Lines: true,
			paths: errorPath("args"), read: readArguments, write: writeArguments},
		textField("cmd", "Command for a shell, which bypasses the entry point", "optional if an image is set")}},
	{"Resources", []field{numberField("instances", "Instances", ""), numberField("cpus", "CPUs", "each"),
		numberField("mem", "Memory", "MiB")}},
	{"Ports", []field{{Name: "ports", Label: "One port per line, with an optional name. " +
		"With an image, enter the container port. Otherwise, enter 0 for a dynamic port, passed in $PORT0.",
		Hint: "8080 http", Lines: true,
		paths: []string{"/portDefinitions", "/container/portMappings", "/networks"},
		read:  func(d *definition) string { return portList(d).read(d) }, write: writePorts, list: portList}}},
	{"Health", []field{healthList.field("healthChecks", "One check per line: a path, tcp, or $ followed by a command",
		"/health")}},
	{"Environment", []field{mapField("env", "Variables, one per line", "MODE=production"),
		mapField("labels", "Labels, one per line", "team=shop")}},
	{"Hosts", []field{hostsField}}, // It follows the labels, which would otherwise overwrite a host from the same request.
	{"Secrets", []field{secretsField}},
	{filesSection, []field{fileList.field("files", "One path per line. Each path gets a field for its content.",
		"/etc/nginx/conf.d/default.conf")}},
	{"Volumes", []field{volumeList.field("volumes",
		"One volume per line: HOST_PATH:CONTAINER_PATH, or a name and size in MiB for a persistent volume",
		"/srv/files:/files:ro"), numberField("disk", "Disk", "MiB")}},
	{"Placement", []field{constraintList.field("constraints", "Constraints, one per line", "hostname UNIQUE"),
		textField("role", "Role", ""), numberField("gpus", "GPUs", "each")}},
	{"Upgrade", []field{numberField("upgradeStrategy.minimumHealthCapacity", "Minimum healthy capacity", "0 to 1"),
		numberField("upgradeStrategy.maximumOverCapacity", "Maximum extra capacity", "0 to 1")}},
}

func stringReader(path string) func(*definition) string {
	return func(d *definition) string { return d.Get(path).String() }
}

func errorPath(path string) []string { return []string{"/" + strings.ReplaceAll(path, ".", "/")} }

func nilIfEmpty(text string) any {
	if text == "" {
		return nil
	}
	return text
}

func textField(path, label, hint string) field {
	write := func(d *definition, text string) error {
		d.Set(path, nilIfEmpty(text))
		return nil
	}
	return field{Name: path, Label: label, Hint: hint, Lines: path == "cmd", paths: errorPath(path), read: stringReader(path), write: write}
}

func numberField(path, label, unit string) field {
	write := func(d *definition, text string) error {
		if text == "" {
			d.Set(path, nil)
			return nil
		}

		n, err := strconv.ParseFloat(text, 64)
		// Accept a size with a unit, such as 2G.
		if size, sizeErr := units.RAMInBytes(text); err != nil && sizeErr == nil && unit == "MiB" {
			n, err = float64(size)/units.MiB, nil
		}
		if err != nil || strings.ContainsAny(text, "nN") { // ParseFloat accepts NaN and Inf.
			return errors.New("enter a number, such as 2 or 0.5")
		}

		d.Set(path, n)
		return nil
	}
	return field{Name: path, Label: label, Unit: unit, paths: errorPath(path), read: stringReader(path), write: write}
}

func writeImage(d *definition, image string) error {
	if !d.Get("container.docker").Exists() {
		d.Set("container.type", "DOCKER")
	}
	// Keep the container's other settings, because the field is briefly empty whenever the user replaces its text.
	d.Set("container.docker.image", nilIfEmpty(image))
	if len(d.Get("container").Map()) == 2 && len(d.Get("container.docker").Map()) == 0 {
		d.Set("container", nil)
	}
	return nil
}

// readArguments returns one line for each argument. It quotes an argument that writeArguments would otherwise change, such as an
// empty one or a script with several lines.
func readArguments(d *definition) string {
	var lines []string
	for _, arg := range d.List("args") {
		line := arg.String()
		isPlain := line != "" && line == strings.TrimSpace(line) && !strings.ContainsAny(line, "\r\n")
		if !isPlain || line[0] == '"' {
			line = arg.Raw
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func writeArguments(d *definition, text string) error {
	args := nonEmptyLines(text)
	if len(args) == 0 {
		d.Set("args", nil)
		return nil
	}

	for n, line := range args {
		if line[0] == '"' && gjson.Valid(line) {
			args[n] = gjson.Parse(line).Str
		}
	}
	d.Set("args", args)
	return nil
}

func nonEmptyLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// mapField returns a field that edits an object as NAME=value lines. It preserves entries that a line cannot represent,
// such as secrets.
func mapField(path, label, hint string) field {
	fitsOnLine := func(name string, v gjson.Result) bool {
		line := name + "=" + v.Str
		isPlainName := name != "" && !strings.Contains(name, "=")
		isOneLine := !strings.ContainsAny(line, "\r\n") && line == strings.TrimSpace(line)
		return v.Type == gjson.String && isPlainName && isOneLine
	}

	f := field{Name: path, Label: label, Hint: hint, Lines: true, paths: errorPath(path)}
	f.read = func(d *definition) string {
		var lines []string
		for name, v := range d.Get(path).ForEach {
			if fitsOnLine(name.Str, v) {
				lines = append(lines, name.Str+"="+v.Str)
			}
		}
		return strings.Join(lines, "\n")
	}

	f.write = func(d *definition, text string) error {
		entries := map[string]any{}
		for name, v := range d.Get(path).Map() {
			if !fitsOnLine(name, v) {
				entries[name] = json.RawMessage(v.Raw)
			}
		}

		for _, line := range nonEmptyLines(text) {
			name, value, ok := strings.Cut(line, "=")
			if !ok || name == "" {
				return fmt.Errorf("%q: use the format NAME=value", line)
			}
			entries[name] = value
		}
		d.Set(path, entries)
		return nil
	}
	return f
}

// listEditor edits a JSON array with one line per element. A line shows only some fields of its element. To preserve
// the other fields, an unchanged line keeps its original element, and a changed line updates the element at the same
// position.
type listEditor struct {
	path       string
	formatLine func(gjson.Result) string
	parseLine  func(line string, element *definition) error
	// owns selects the elements that the editor shows, if several editors share the array. If it is nil, all are shown.
	owns func(gjson.Result) bool
}

// maxListEntries is the maximum number of elements that a list field can edit.
const maxListEntries = 200

func (l listEditor) field(name, label, hint string) field {
	return field{
		Name:  name,
		Label: label,
		Hint:  hint,
		Lines: true,
		paths: errorPath(l.path),
		read:  l.read,
		write: l.write,
		list:  func(*definition) listEditor { return l },
	}
}

// elements returns the elements that the editor shows.
func (l listEditor) elements(d *definition) []gjson.Result {
	return slices.DeleteFunc(d.Get(l.path).Array(), l.isForeign)
}

func (l listEditor) isForeign(element gjson.Result) bool { return l.owns != nil && !l.owns(element) }

// replaceElements replaces the elements that the editor shows. The other elements keep their places.
func (l listEditor) replaceElements(d *definition, elements []json.RawMessage) {
	merged := []json.RawMessage{}
	for _, old := range d.Get(l.path).Array() {
		if l.isForeign(old) {
			merged = append(merged, json.RawMessage(old.Raw))
		} else if len(elements) > 0 {
			merged = append(merged, elements[0])
			elements = elements[1:]
		}
	}

	if strings.HasPrefix(l.path, "container.") && !d.Get("container").Exists() {
		if len(elements) == 0 {
			return
		}
		d.Set("container.type", "MESOS")
	}
	d.Set(l.path, append(merged, elements...))
}

func (l listEditor) lines(d *definition) (lines []string) {
	for _, element := range l.elements(d) {
		lines = append(lines, strings.Join(nonEmptyLines(l.formatLine(element)), " "))
	}
	return lines
}

func (l listEditor) read(d *definition) string { return strings.Join(l.lines(d), "\n") }

// restoreElements handles lines that the user has deleted and then typed again. A line shows only some fields of its
// element, so the other fields would be lost. restoreElements prevents that by copying the whole element back from the
// stored definition.
func (l listEditor) restoreElements(d, stored *definition, text string) {
	elements := l.elements(stored)
	current := l.lines(d)
	lines := nonEmptyLines(text)

	for n, line := range l.lines(stored) {
		if n < maxListEntries && slices.Contains(lines, line) && !slices.Contains(current, line) {
			d.Set(l.path+".-1", json.RawMessage(elements[n].Raw))
		}
	}
}

func (l listEditor) write(d *definition, text string) error {
	old := l.elements(d)
	oldLines := l.lines(d)
	lines := nonEmptyLines(text)
	if max(len(lines), len(oldLines)) > maxListEntries {
		return fmt.Errorf("edit lists with more than %d entries in the JSON", maxListEntries)
	}

	elements := make([]json.RawMessage, len(lines))
	for n, line := range lines {
		if k := slices.Index(oldLines, line); k >= 0 {
			elements[n] = json.RawMessage(old[k].Raw)
			oldLines[k] = ""
		}
	}

	for n, line := range lines {
		if elements[n] != nil {
			continue
		}

		element := definition("{}")
		if n < len(old) && oldLines[n] != "" {
			element = definition(old[n].Raw)
		}
		if err := l.parseLine(line, &element); err != nil {
			return fmt.Errorf("%q: %w", line, err)
		}
		elements[n] = json.RawMessage(element)
	}

	l.replaceElements(d, elements)
	return nil
}

var portPattern = regexp.MustCompile(`^(\d{1,5})(?:/([a-z,]+))?(?: +(\S+))?$`)

// portList returns the list of port mappings if the container has its own network, and otherwise the list of port
// definitions.
func portList(d *definition) listEditor {
	path, portField := "portDefinitions", "port"
	if strings.HasPrefix(d.Get("networks.0.mode").Str, "container") {
		path, portField = "container.portMappings", "containerPort"
	}

	formatLine := func(p gjson.Result) string {
		protocol := strings.TrimSuffix("/"+cmp.Or(p.Get("protocol").Str, "tcp"), "/tcp")
		return fmt.Sprint(p.Get(portField).Int(), protocol, " ", p.Get("name").Str)
	}
	parseLine := func(line string, p *definition) error {
		m := portPattern.FindStringSubmatch(line)
		if m == nil {
			return errors.New("enter a port such as 8080, 53/udp or 8080 http")
		}

		port, _ := strconv.Atoi(m[1])
		p.Set(portField, port)
		p.Set("protocol", nilIfEmpty(m[2]))
		p.Set("name", nilIfEmpty(m[3]))
		return nil
	}
	return listEditor{path: path, formatLine: formatLine, parseLine: parseLine}
}

func writePorts(d *definition, text string) error {
	if d.Get("container.docker").Exists() && !d.Get("networks").Exists() {
		d.Set("networks", []map[string]string{{"mode": "container/bridge"}})
		d.Set("portDefinitions", nil)
	}
	return portList(d).write(d, text)
}

var healthList = listEditor{path: "healthChecks", formatLine: formatHealthCheck, parseLine: parseHealthCheck}

func formatHealthCheck(h gjson.Result) string {
	switch {
	case h.Get("command").Exists():
		return "$ " + h.Get("command.value").Str
	case strings.HasSuffix(h.Get("protocol").Str, "TCP"):
		return "tcp"
	}
	return "/" + strings.TrimPrefix(h.Get("path").Str, "/")
}

func parseHealthCheck(line string, h *definition) error {
	command, isCommand := strings.CutPrefix(line, "$")
	protocol := "HTTP"
	switch {
	case isCommand:
		protocol = "COMMAND"
	case line == "tcp":
		protocol = "TCP"
	case line[0] != '/':
		return errors.New("enter a path such as /health, tcp, or $ followed by a command")
	}

	if !strings.Contains(h.Get("protocol").Str, protocol) {
		*h = definition(`{"protocol":"` + protocol + `","intervalSeconds":10,"timeoutSeconds":5}`)
	}

	if isCommand {
		h.Set("command.value", strings.TrimSpace(command))
	} else if line != "tcp" {
		h.Set("path", line)
	}
	return nil
}

var (
	hostVolumePattern       = regexp.MustCompile(`^([^:]+):([^:]+)(?::(ro|rw))?$`)
	persistentVolumePattern = regexp.MustCompile(`^(\S+) +(\d{1,9})(?: *MiB)?$`)
)

var volumeList = listEditor{
	path:       volumesPath,
	formatLine: formatVolume,
	parseLine:  parseVolume,
	owns:       func(v gjson.Result) bool { return !isConfigFile(v) && !isSecretReference(v) },
}

func formatVolume(v gjson.Result) string {
	switch path := v.Get("containerPath").Str; {
	case v.Get("persistent").Exists():
		return path + " " + v.Get("persistent.size").String() + " MiB"
	case v.Get("hostPath").Exists():
		return strings.TrimSuffix(v.Get("hostPath").Str+":"+path+":"+strings.ToLower(cmp.Or(v.Get("mode").Str, "RW")), ":rw")
	default:
		return path + " (see JSON)"
	}
}

func parseVolume(line string, v *definition) error {
	if m := hostVolumePattern.FindStringSubmatch(line); m != nil {
		*v = "{}"
		v.Set("hostPath", m[1])
		v.Set("containerPath", m[2])
		v.Set("mode", strings.ToUpper(cmp.Or(m[3], "rw")))
		return nil
	}

	m := persistentVolumePattern.FindStringSubmatch(line)
	if m == nil {
		return errors.New("enter a volume such as /host/path:/container/path or data 512 MiB")
	}

	if !v.Get("persistent").Exists() {
		*v = `{"mode":"RW"}`
	}
	size, _ := strconv.Atoi(m[2])
	v.Set("containerPath", m[1])
	v.Set("persistent.size", size)
	return nil
}

var constraintList = listEditor{path: "constraints", formatLine: formatConstraint, parseLine: parseConstraint}

func formatConstraint(c gjson.Result) string {
	return c.Get("0").String() + " " + c.Get("1").String() + " " + c.Get("2").String()
}

func parseConstraint(line string, c *definition) error {
	parts := strings.SplitN(line, " ", 3)
	if len(parts) < 2 {
		return errors.New("enter a field, an operator and an optional value, such as rack IS r1")
	}
	parts[1] = strings.ToUpper(parts[1])
	text, err := core.EncodeJSON(parts)
	*c = definition(text)
	return err
}
