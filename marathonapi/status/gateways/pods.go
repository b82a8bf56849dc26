package gateways

import (
	"stadion/core/state"
	"stadion/marathonapi/auth/access"
)

// lacksGatewayPod reports whether the servers are configured for a gateway in Kubernetes, and none is registered. An evicted gateway
// deregisters like a retired one, so only the configuration shows that it is missed.
func (s *Service) lacksGatewayPod(snap *state.Snapshot) bool {
	for g := range snap.Gateways() {
		if g.IsPod {
			return false // If it is silent, that is a problem of its own.
		}
	}

	service, _ := s.Flags["kubernetes_dns_service"].(string)
	return service != ""
}

// MissingGatewayProblems returns a sentence if lacksGatewayPod is true.
func (s *Service) MissingGatewayProblems(r access.Request) []string {
	if !s.lacksGatewayPod(r.Snap) {
		return nil
	}
	return []string{"No gateway is registered in Kubernetes, although --kubernetes_dns_service needs one, so its sites and names may be " +
		`down. Check the gateway's Deployment with "kubectl describe", and the log of its pods.`}
}
