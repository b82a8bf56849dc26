package engines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

// KnownServices returns the Kubernetes Services by app or pod. The result is empty if Mesos is the only engine.
func (s *Service) KnownServices() (map[core.PathID]inspect.Service, error) {
	for _, engine := range s.Offers.Engines {
		if engine.Name == core.Mesos {
			continue
		}
		if namespace, ok := s.Inspectors()[engine.Name].(inspect.Namespace); ok {
			return namespace.Services()
		}
		return nil, core.Errorf(core.Unavailable, "This server is not connected to %s.", engine.Name)
	}
	return nil, nil
}

// ServiceOf returns the Kubernetes Service of an app or pod, or the zero value if no Service is known.
func (s *Service) ServiceOf(id core.PathID) inspect.Service {
	services, _ := s.KnownServices()
	return services[id]
}

// ServiceFacts describes a Service for the web UI and the command line.
func ServiceFacts(service inspect.Service) []types.Fact {
	parts := slices.DeleteFunc([]string{service.Name, service.Note}, func(part string) bool { return part == "" })
	if len(parts) == 0 {
		return nil
	}
	return []types.Fact{{Name: "Service", Text: strings.Join(parts, ". ")}}
}

// TunnelTo returns the commands that reach a Service through the Kubernetes API server, or nil if it has no TCP port.
func (s *Service) TunnelTo(service inspect.Service) *types.Tunnel {
	if service.Port == 0 {
		return nil
	}

	kubectl := cmp.Or(s.Kubectl, "kubectl")
	return &types.Tunnel{
		Forward: fmt.Sprintf("%s -n %s port-forward svc/%s :%d", kubectl, service.Namespace, service.Name, service.Port),
		Request: fmt.Sprintf("%s get --raw /api/v1/namespaces/%s/services/%s:%d/proxy/",
			kubectl, service.Namespace, service.Name, service.Port),
	}
}

// VolumeOwner implements auth.VolumeOwner by querying the engines of the current leadership term.
func (s *Service) VolumeOwner(name string) (core.PathID, error) {
	for _, engine := range s.Inspectors() {
		if namespace, ok := engine.(inspect.Namespace); ok {
			if owner, err := namespace.VolumeOwner(name); owner != "" || err != nil {
				return owner, err
			}
		}
	}
	return "", nil
}
