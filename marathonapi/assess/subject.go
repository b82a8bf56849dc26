package assess

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// subject holds the settings of an app, a pod or a job's task in one form, so that each check is written only once.
type subject struct {
	spec       core.RunSpec
	texts      []setting // all strings that the process, its health checks and its fetcher receive
	images     []setting
	artifacts  []setting
	hostPaths  []setting // absolute and cleaned
	volumes    []setting // names of external and Docker volumes
	vips       []setting // values of the VIP labels
	secrets    map[string]core.Secret
	parameters []core.Parameter

	imageless     []string // paths of the image fields that are not set
	registryLogin string   // field that holds registry credentials, or empty
	isDocker      bool     // uses the Docker containerizer
	isHostNetwork bool
	isOverlay     bool // joins a container network, where names resolve to the container's address

	references []reference // the DNS names and VIPs that were found in texts
}

// setting is a value together with the field that holds it.
type setting struct {
	field, value string
	variable     string // name of the environment variable that holds the value, or ""
}

const parametersField = "container.docker.parameters"

func newSubject(spec core.RunSpec) *subject {
	s := &subject{spec: spec}
	switch spec := spec.(type) {
	case *core.App:
		s.addApp(spec)
	case *core.Pod:
		s.addPod(spec)
	}
	s.addReferencedLabels()
	return s
}

// labelVariablePrefix is the prefix of the environment variables in which a task receives its labels.
const labelVariablePrefix = "MARATHON_APP_LABEL_"

var nonAlphanumeric = regexp.MustCompile(`[^A-Z0-9]+`)

// addReferencedLabels adds a label's value to s.texts if one of the texts refers to the label's environment variable.
// The remaining labels are ignored, because they are meant for programs other than the task.
func (s *subject) addReferencedLabels() {
	if !slices.ContainsFunc(s.texts, func(t setting) bool { return strings.Contains(t.value, labelVariablePrefix) }) {
		return
	}

	labels := s.spec.SpecLabels()
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		name := labelVariablePrefix + nonAlphanumeric.ReplaceAllString(strings.ToUpper(key), "_")
		if slices.ContainsFunc(s.texts, func(t setting) bool { return strings.Contains(t.value, name) }) {
			s.texts = append(s.texts, setting{"labels." + key, labels[key], name})
		}
	}
}

func (s *subject) addApp(app *core.App) {
	s.secrets = app.Secrets
	s.addNetworks(app.Networks)
	s.addCommand("cmd", core.ShellOrArgv{Shell: app.Cmd})
	s.addCommand("args", core.ShellOrArgv{Argv: app.Args})
	s.addVariables("env.", app.Env)
	s.addArtifacts("fetch", app.Fetch)

	for _, check := range app.HealthChecks {
		if check.Command != nil {
			s.addCommand("healthChecks", core.ShellOrArgv{Shell: &check.Command.Value})
		}
	}
	for _, port := range app.PortDefinitions {
		s.addVIPs("portDefinitions", port.Labels)
	}

	if app.Container == nil || app.Container.Docker == nil {
		s.imageless = append(s.imageless, "container.docker.image")
	} else {
		s.isDocker = app.Container.Type == "DOCKER"
		s.addDocker(app.Container.Docker)
	}

	if app.Container == nil {
		return
	}
	for _, port := range app.Container.PortMappings {
		s.addVIPs("container.portMappings", port.Labels)
	}
	for _, volume := range app.Container.Volumes {
		if volume.HostPath != nil {
			s.addHostPath("container.volumes", *volume.HostPath)
		} else if volume.External != nil {
			s.volumes = append(s.volumes, setting{field: "container.volumes", value: volume.External.Name})
		}
	}
}

func (s *subject) addDocker(docker *core.Docker) {
	s.addImage("container.docker.image", docker.Image, docker.PullConfig != nil || docker.Credential != nil)
	for _, p := range docker.Parameters {
		// Mesos passes --KEY=VALUE to Docker, so a key can contain the start of the value.
		if option, start, hasValue := strings.Cut(p.Key, "="); hasValue {
			p = core.Parameter{Key: option, Value: strings.TrimSuffix(start+"="+p.Value, "=")}
		}
		p = core.Parameter{Key: strings.TrimLeft(strings.TrimSpace(p.Key), "-"), Value: strings.Trim(p.Value, ` "'`)}
		// The translation to Kubernetes ignores the case of a key, except in short options such as -p and -P.
		if len(p.Key) > 1 {
			p.Key = strings.ToLower(p.Key)
		}
		s.parameters = append(s.parameters, p)

		field := parametersField + "." + p.Key
		switch p.Key {
		case "label", "l", "log-opt":
			continue
		case "env", "e":
			name, value, _ := strings.Cut(p.Value, "=")
			s.texts = append(s.texts, setting{field, value, name})
			continue
		case "volume", "v":
			if source, _, hasSource := strings.Cut(p.Value, ":"); hasSource {
				s.addMountSource(field, source)
			}
		case "mount":
			for option := range strings.SplitSeq(p.Value, ",") {
				name, source, _ := strings.Cut(strings.TrimSpace(option), "=")
				if strings.EqualFold(name, "source") || strings.EqualFold(name, "src") {
					s.addMountSource(field, source)
				}
			}
		case "net", "network":
			name := strings.ToLower(p.Value)
			s.isHostNetwork = name == "host"
			s.isOverlay = !slices.Contains([]string{"host", "bridge", "default"}, name)
		}
		s.texts = append(s.texts, setting{field: field, value: p.Value})
	}
}

func (s *subject) addPod(pod *core.Pod) {
	s.secrets = pod.Secrets
	s.addNetworks(pod.Networks)
	s.addVariables("environment.", pod.Environment)

	for _, volume := range pod.Volumes {
		if volume.Host != nil {
			s.addHostPath("volumes", *volume.Host)
		}
	}

	for n := range pod.Containers {
		c := &pod.Containers[n]
		prefix := "containers." + c.Name + "."
		if c.Exec != nil {
			s.addCommand(prefix+"exec", c.Exec.Command)
		}
		if c.HealthCheck != nil && c.HealthCheck.Exec != nil {
			s.addCommand(prefix+"healthCheck", c.HealthCheck.Exec.Command)
		}
		if c.Image == nil {
			s.imageless = append(s.imageless, prefix+"image")
		} else {
			s.addImage(prefix+"image", c.Image.ID, c.Image.PullConfig != nil)
		}

		s.addVariables(prefix+"environment.", c.Environment)
		s.addArtifacts(prefix+"artifacts", c.Artifacts)
		for _, endpoint := range c.Endpoints {
			s.addVIPs(prefix+"endpoints", endpoint.Labels)
		}
	}
}

func (s *subject) addNetworks(networks []core.Network) {
	s.isHostNetwork = len(networks) == 0 || networks[0].Mode == core.NetworkHost
	s.isOverlay = len(networks) > 0 && networks[0].Mode == core.NetworkContainer
}

func (s *subject) addCommand(field string, command core.ShellOrArgv) {
	if command.Shell != nil {
		s.texts = append(s.texts, setting{field: field, value: *command.Shell})
	} else if len(command.Argv) > 0 {
		s.texts = append(s.texts, setting{field: field, value: strings.Join(command.Argv, " ")})
	}
}

func (s *subject) addVariables(prefix string, variables map[string]core.EnvValue) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		s.texts = append(s.texts, setting{prefix + name, variables[name].Value, name})
	}
}

func (s *subject) addImage(field, image string, hasCredentials bool) {
	s.images = append(s.images, setting{field: field, value: image})
	if hasCredentials {
		s.registryLogin = field
	}
}

// registryLoginFiles lists the names of the fetched files with which Mesos logs in to a registry.
var registryLoginFiles = []string{"docker.tar.gz", ".dockercfg", ".docker/config.json"}

func (s *subject) addArtifacts(field string, artifacts []core.Artifact) {
	for _, artifact := range artifacts {
		uri := setting{field: field, value: artifact.URI}
		s.texts = append(s.texts, uri)
		if slices.ContainsFunc(registryLoginFiles, func(name string) bool { return strings.Contains(artifact.URI, name) }) {
			s.registryLogin = field
		} else {
			s.artifacts = append(s.artifacts, uri)
		}
	}
}

// addHostPath records an absolute host path. It ignores a relative path, because that is inside the sandbox, which
// exists on both engines.
func (s *subject) addHostPath(field, hostPath string) {
	if path.IsAbs(hostPath) {
		s.hostPaths = append(s.hostPaths, setting{field: field, value: path.Clean(hostPath)})
	}
}

// addMountSource records the source of a Docker mount, which is either a host path or the name of a volume.
func (s *subject) addMountSource(field, source string) {
	s.addHostPath(field, source)
	if !path.IsAbs(source) {
		s.volumes = append(s.volumes, setting{field: field, value: source})
	}
}

func (s *subject) addVIPs(field string, labels map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if strings.HasPrefix(strings.ToUpper(key), "VIP") {
			s.vips = append(s.vips, setting{field: field + ".labels." + key, value: strings.TrimSpace(labels[key])})
		}
	}
}

// parameter returns the last value of a Docker parameter, or "" if it is not set.
func (s *subject) parameter(keys ...string) (value string) {
	for _, p := range s.parameters {
		if slices.Contains(keys, p.Key) {
			value = p.Value
		}
	}
	return value
}

// hasHostPorts reports whether callers can reach the task at the address of its agent or node.
func (s *subject) hasHostPorts() bool {
	if s.isHostNetwork || s.parameter("publish", "p") != "" {
		return true
	}
	if app, isApp := s.spec.(*core.App); isApp && types.HasOnlyDefaultMapping(app) {
		return false
	}
	return slices.ContainsFunc(core.HostPorts(s.spec), func(port int) bool { return port != core.NoHostPort })
}

// imageName returns the last part of an image's repository, such as "redis" for "registry:5000/cache/redis:7".
func imageName(image string) string {
	image, _, _ = strings.Cut(image, "@")
	name, _, _ := strings.Cut(path.Base(image), ":")
	return name
}
