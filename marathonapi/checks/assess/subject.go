package assess

import (
	"maps"
	"path"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/marathonapi/types"
	"stadion/offers"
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

	unsupported, dropped offers.Limitations // see Environment.Limitations; set only if the subject is assessed
}

type setting = discovery.Setting

func newSubject(spec core.RunSpec) *subject {
	s := &subject{spec: spec, texts: discovery.TaskSettings(spec)}
	switch spec := spec.(type) {
	case *core.App:
		s.addApp(spec)
	case *core.Pod:
		s.addPod(spec)
	}
	return s
}

func (s *subject) addApp(app *core.App) {
	s.secrets = app.Secrets
	s.addNetworks(app.Networks)
	s.addArtifacts("fetch", app.Fetch)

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
			s.volumes = append(s.volumes, setting{Field: "container.volumes", Value: volume.External.Name})
		}
	}
}

func (s *subject) addDocker(docker *core.Docker) {
	s.addImage("container.docker.image", docker.Image, docker.PullConfig != nil || docker.Credential != nil)
	for _, p := range docker.Parameters {
		p = discovery.NormalizeParameter(p)
		s.parameters = append(s.parameters, p)

		field := discovery.ParametersField + "." + p.Key
		switch p.Key {
		case "volume":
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
		case "network":
			name := strings.ToLower(p.Value)
			s.isHostNetwork = name == "host"
			s.isOverlay = !slices.Contains([]string{"host", "bridge", "default"}, name)
		}
	}
}

func (s *subject) addPod(pod *core.Pod) {
	s.secrets = pod.Secrets
	s.addNetworks(pod.Networks)

	for _, volume := range pod.Volumes {
		if volume.Host != nil {
			s.addHostPath("volumes", *volume.Host)
		}
	}

	for n := range pod.Containers {
		c := &pod.Containers[n]
		prefix := "containers." + c.Name + "."
		if c.Image == nil {
			s.imageless = append(s.imageless, prefix+"image")
		} else {
			s.addImage(prefix+"image", c.Image.ID, c.Image.PullConfig != nil)
		}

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

func (s *subject) addImage(field, image string, hasCredentials bool) {
	s.images = append(s.images, setting{Field: field, Value: image})
	if hasCredentials {
		s.registryLogin = field
	}
}

// registryLoginFiles lists the names of the fetched files with which Mesos logs in to a registry.
var registryLoginFiles = []string{"docker.tar.gz", ".dockercfg", ".docker/config.json"}

func (s *subject) addArtifacts(field string, artifacts []core.Artifact) {
	for _, artifact := range artifacts {
		if slices.ContainsFunc(registryLoginFiles, func(name string) bool { return strings.Contains(artifact.URI, name) }) {
			s.registryLogin = field
		} else {
			s.artifacts = append(s.artifacts, setting{Field: field, Value: artifact.URI})
		}
	}
}

// addHostPath records an absolute host path. It ignores a relative path, because that is inside the sandbox, which
// exists on both engines.
func (s *subject) addHostPath(field, hostPath string) {
	if path.IsAbs(hostPath) {
		s.hostPaths = append(s.hostPaths, setting{Field: field, Value: path.Clean(hostPath)})
	}
}

// addMountSource records the source of a Docker mount, which is either a host path or the name of a volume.
func (s *subject) addMountSource(field, source string) {
	s.addHostPath(field, source)
	if !path.IsAbs(source) {
		s.volumes = append(s.volumes, setting{Field: field, Value: source})
	}
}

func (s *subject) addVIPs(field string, labels map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if strings.HasPrefix(strings.ToUpper(key), "VIP") {
			s.vips = append(s.vips, setting{Field: field + ".labels." + key, Value: strings.TrimSpace(labels[key])})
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
	if s.isHostNetwork || s.parameter("publish") != "" {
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
