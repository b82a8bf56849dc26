package ui

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-units"
	"github.com/mattn/go-shellwords"
	"github.com/tidwall/gjson"
	"sigs.k8s.io/yaml"
)

// maxSourceBytes is the maximum size in bytes of a pasted docker run command or Compose file.
const maxSourceBytes = 16 << 10

// draft is a definition converted from a docker run command or from a service in a Compose file.
type draft struct {
	definition
	group    string
	notes    []string // options that could not be converted
	services []string
}

func convertSource(text, service, group string) (*draft, error) {
	d := &draft{definition: blankDefinition(group), group: group}
	if len(text) > maxSourceBytes {
		return d, errors.New("the input is too long; paste a single service")
	}
	if line := dockerRunPattern.FindStringSubmatch(text); line != nil {
		return d, d.parseDockerRun(line[1])
	}
	return d, d.parseCompose(text, service)
}

var (
	dockerRunPattern   = regexp.MustCompile(`(?s)^[\s$]*(?:sudo )?(?:docker|podman) (?:container )?run\s(.*)`)
	booleanFlagPattern = regexp.MustCompile(`^(-[ditP]+|--(detach|interactive|tty|rm|init|privileged|read-only|publish-all))$`)
	invalidIDChars     = regexp.MustCompile(`[^a-z0-9]+`)
)

func (d *draft) parseDockerRun(line string) error {
	args, err := shellwords.Parse(strings.NewReplacer("\\\r\n", " ", "\\\n", " ").Replace(line))
	if err != nil {
		return fmt.Errorf("cannot parse the command: %w", err)
	}
	var options [][2]string
	for ; len(args) > 0 && strings.HasPrefix(args[0], "-"); args = args[1:] {
		name, value, joined := strings.Cut(args[0], "=")
		switch {
		case booleanFlagPattern.MatchString(name):
			value = cmp.Or(value, "true")
		case len(name) > 2 && name[1] != '-': // an attached value, as in -p80:80
			name, value = name[:2], args[0][2:]
		case !joined && len(args) > 1:
			args, value = args[1:], args[1]
		}
		options = append(options, [2]string{strings.TrimLeft(name, "-"), value})
	}
	if len(args) == 0 {
		return errors.New("the command does not specify an image")
	}
	d.applyOptions(args[0], options)
	if len(args) > 1 {
		d.Set("args", args[1:])
	}
	return nil
}

func (d *draft) parseCompose(text, name string) error {
	converted, _ := yaml.YAMLToJSON([]byte(text))
	services := gjson.GetBytes(converted, "services").Map()
	if d.services = slices.Sorted(maps.Keys(services)); len(services) == 0 {
		return errors.New("the input is not a docker run command or a Compose file with services")
	}
	if !services[name].Exists() {
		name = d.services[0]
	}
	options := [][2]string{{"name", name}}
	var add func(key string, v gjson.Result)
	add = func(key string, v gjson.Result) {
		for inner, value := range v.ForEach {
			switch {
			case key == "" || key == "deploy" || key == "resources" || key == "limits":
				if inner.Str != "" {
					add(inner.Str, value)
				}
			case v.IsObject():
				options = append(options, [2]string{key, inner.Str + "=" + value.String()})
			case key == "command" && v.IsArray():
				options = append(options, [2]string{"argument", value.String()})
			default:
				options = append(options, [2]string{key, value.String()})
			}
		}
	}
	add("", services[name])
	d.applyOptions(services[name].Get("image").Str, options)
	return nil
}

func (d *draft) applyOptions(image string, options [][2]string) {
	_ = writeImage(&d.definition, image)
	name, _, _ := strings.Cut(path.Base(image), ":")
	d.Set("networks", []map[string]string{{"mode": "container/bridge"}})
	for _, o := range append([][2]string{{"name", name}}, options...) {
		if note := "Not converted: " + o[0] + "."; d.applyOption(o[0], o[1]) != nil && !slices.Contains(d.notes, note) {
			d.notes = append(d.notes, note)
		}
	}
}

// applyOption applies one option, given by its name in docker run or in a Compose file.
func (d *draft) applyOption(name, value string) error {
	appendTo := func(f field, line string) error { return f.write(&d.definition, f.read(&d.definition)+"\n"+line) }
	switch name {
	case "image", "d", "detach", "rm", "restart", "i", "t", "it", "dit", "itd":
		// These options are handled elsewhere or have no meaning for an app.
	case "name":
		d.Set("id", d.group+strings.Trim(invalidIDChars.ReplaceAllString(strings.ToLower(value), "-"), "-"))
	case "e", "env", "environment":
		return appendTo(mapField("env", "", ""), value)
	case "l", "label", "labels":
		return appendTo(mapField("labels", "", ""), value)
	case "p", "publish", "ports", "expose":
		// Keep only the container port, because the scheduler assigns the host port.
		return appendTo(portList(&d.definition).field("", "", ""), value[strings.LastIndex(value, ":")+1:])
	case "v", "volume", "volumes":
		// Reject a relative or named volume, because it would be created in the sandbox and deleted together with the
		// sandbox.
		if !strings.HasPrefix(value, "/") {
			return errors.ErrUnsupported
		}
		return appendTo(volumeList.field("", "", ""), value)
	case "cpus":
		return numberField("cpus", "", "").write(&d.definition, value)
	case "replicas", "scale":
		return numberField("instances", "", "").write(&d.definition, value)
	case "m", "memory", "mem_limit":
		size, err := units.RAMInBytes(value)
		if err == nil {
			d.Set("mem", size/units.MiB)
		}
		return err
	case "privileged":
		on, err := strconv.ParseBool(value)
		d.Set("container.docker.privileged", on)
		return err
	case "command":
		args, err := shellwords.Parse(value)
		d.Set("args", args)
		return err
	case "argument":
		d.Set("args.-1", value)
	default:
		return errors.ErrUnsupported
	}
	return nil
}
