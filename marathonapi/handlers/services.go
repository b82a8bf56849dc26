package handlers

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

// serviceInfo describes the Kubernetes Service of an app or pod in GET /v2/services.
type serviceInfo struct {
	ID         core.PathID `json:"id"`
	Name       string      `json:"name"`
	ClusterIPs []string    `json:"clusterIPs"` // empty for a headless Service
}

// serviceList is the response of GET /v2/services.
type serviceList struct {
	Services []serviceInfo `json:"services"`
}

// listServices handles GET /v2/services, an extension that lists the Kubernetes Services of the apps and pods that the
// client may view.
func (s *Server) listServices(r *request) error {
	services, err := s.knownServices()
	if err != nil { // Fail instead of returning an empty list, which would make the gateways discard all cluster IPs.
		return core.Errorf(core.Unavailable, "The Services have not been read from Kubernetes yet. Retry later.")
	}

	list := []serviceInfo{}
	for _, id := range slices.Sorted(maps.Keys(services)) {
		if service := services[id]; service.Name != "" && r.mayView(id) {
			list = append(list, serviceInfo{ID: id, Name: service.Name, ClusterIPs: append([]string{}, service.ClusterIPs...)})
		}
	}

	return r.respond(http.StatusOK, serviceList{Services: list})
}

// knownServices returns the Kubernetes Services by app or pod. The result is empty if Mesos is the only engine.
func (s *Server) knownServices() (map[core.PathID]inspect.Service, error) {
	for _, engine := range s.cfg.Offers.Engines {
		if engine.Name == core.Mesos {
			continue
		}
		if namespace, ok := s.inspectors()[engine.Name].(inspect.Namespace); ok {
			return namespace.Services()
		}
		return nil, core.Errorf(core.Unavailable, "This server is not connected to %s.", engine.Name)
	}
	return nil, nil
}

// serviceOf returns the Kubernetes Service of an app or pod, or the zero value if no Service is known.
func (s *Server) serviceOf(id core.PathID) inspect.Service {
	services, _ := s.knownServices()
	return services[id]
}

// serviceFacts describes a Service for the web UI and the command line.
func serviceFacts(service inspect.Service) []types.Fact {
	parts := slices.DeleteFunc([]string{service.Name, service.Note}, func(part string) bool { return part == "" })
	if len(parts) == 0 {
		return nil
	}
	return []types.Fact{{Name: "Service", Text: strings.Join(parts, ". ")}}
}

// tunnelTo returns the commands that reach a Service through the Kubernetes API server, or nil if it has no TCP port.
func (s *Server) tunnelTo(service inspect.Service) *types.Tunnel {
	if service.Port == 0 {
		return nil
	}

	kubectl := cmp.Or(s.cfg.Kubectl, "kubectl")
	return &types.Tunnel{
		Forward: fmt.Sprintf("%s -n %s port-forward svc/%s :%d", kubectl, service.Namespace, service.Name, service.Port),
		Request: fmt.Sprintf("%s get --raw /api/v1/namespaces/%s/services/%s:%d/proxy/",
			kubectl, service.Namespace, service.Name, service.Port),
	}
}
