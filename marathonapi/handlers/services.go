package handlers

import (
	"maps"
	"net/http"
	"slices"

	"stadion/core"
)

// serviceList is the response of GET /v2/services.
type serviceList struct {
	Services []serviceInfo `json:"services"`
}

// listServices handles GET /v2/services, an extension that lists the Kubernetes Services of the apps and pods that the
// client may view.
func (s *Server) listServices(r *request) error {
	services, err := s.engineService().KnownServices()
	if err != nil { // Fail instead of returning an empty list, which would make the gateways discard all cluster IPs.
		return core.Errorf(core.Unavailable, "The Services have not been read from Kubernetes yet. Retry later.")
	}

	list := []serviceInfo{}
	for _, id := range slices.Sorted(maps.Keys(services)) {
		if service := services[id]; service.Name != "" && r.caller().MayView(id) {
			list = append(list, serviceInfo{ID: id, Name: service.Name, ClusterIPs: append([]string{}, service.ClusterIPs...)})
		}
	}

	return r.respond(http.StatusOK, serviceList{Services: list})
}

// serviceInfo describes the Kubernetes Service of an app or pod in GET /v2/services.
type serviceInfo struct {
	ID         core.PathID `json:"id"`
	Name       string      `json:"name"`
	ClusterIPs []string    `json:"clusterIPs"` // empty for a headless Service
}
