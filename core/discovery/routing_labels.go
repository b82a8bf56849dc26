package discovery

import "strings"

// HasRoutingLabel reports whether any of the labels is meant for marathon-lb or Traefik.
func HasRoutingLabel(labels map[string]string) bool {
	for name := range labels {
		if strings.HasPrefix(name, "HAPROXY_") || strings.HasPrefix(name, "traefik.") {
			return true
		}
	}
	return false
}
