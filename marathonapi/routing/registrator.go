package routing

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// ConsulService is a service that Registrator would register in Consul for each task of an app.
type ConsulService struct {
	Name string
	Tags []string
	// PortIndex is an index into the ports of the app, or NoPort.
	PortIndex int
	// ContainerPort is the port inside the container, or 0 if it is unknown. If the port has no host port, the service
	// is registered with ContainerPort and the container's address.
	ContainerPort int
}

// NoPort is the PortIndex of a service whose app declares no ports.
const NoPort = -1

// consulServices returns the services of a Docker app under Registrator's conventions. Each port is one service. The
// service's name is taken from SERVICE_<port>_NAME, or else from SERVICE_NAME, or else from the image. If the app has
// several ports, a name from SERVICE_NAME or the image gets the port number as a suffix. An app without ports has a
// service only if it sets a name or tags.
func consulServices(app *core.App, ports []PortDefinition) (services []ConsulService) {
	if app.Container == nil || app.Container.Type != "DOCKER" || app.Container.Docker == nil {
		return nil
	}

	settings := registratorSettings(app)
	image, _, _ := strings.Cut(app.Container.Docker.Image, "@")
	image, _, _ = strings.Cut(path.Base(image), ":")
	name := cmp.Or(settings["NAME"], image)

	if len(ports) == 0 || types.HasOnlyDefaultMapping(app) {
		if settings["NAME"]+settings["TAGS"] == "" || settings["IGNORE"] != "" {
			return nil
		}
		return []ConsulService{{Name: name, Tags: splitTags(settings["TAGS"]), PortIndex: NoPort}}
	}

	for n, port := range ports {
		number := port.ContainerPort
		if app.HostNetworking() {
			number = port.ServicePort
		}
		prefix := strconv.Itoa(int(number)) + "_"
		if cmp.Or(settings[prefix+"IGNORE"], settings["IGNORE"]) != "" {
			continue
		}

		service := ConsulService{
			Name:          name,
			Tags:          splitTags(cmp.Or(settings[prefix+"TAGS"], settings["TAGS"])),
			PortIndex:     n,
			ContainerPort: int(port.ContainerPort),
		}
		if len(ports) > 1 && number != 0 {
			service.Name += "-" + strconv.Itoa(int(number))
		}
		service.Name = cmp.Or(settings[prefix+"NAME"], service.Name)
		if port.UDP && !port.TCP {
			service.Tags = append(service.Tags, "udp")
		}
		services = append(services, service)
	}
	return services
}

// registratorSettings returns the environment variables and Docker labels whose names start with SERVICE_. The keys of
// the result omit that prefix. A label overrides a variable of the same name.
func registratorSettings(app *core.App) map[string]string {
	settings := make(map[string]string)
	add := func(name, value string) {
		if key, isSetting := strings.CutPrefix(name, "SERVICE_"); isSetting {
			settings[key] = value
		}
	}

	for name, v := range app.Env {
		add(name, v.Value)
	}
	for _, option := range []string{"env", "label"} {
		for _, p := range app.Container.Docker.Parameters {
			name, value, _ := strings.Cut(p.Value, "=")
			if p.Key == option {
				add(name, value)
			}
		}
	}
	return settings
}

func splitTags(list string) []string {
	return slices.DeleteFunc(strings.Split(list, ","), func(tag string) bool { return tag == "" })
}
