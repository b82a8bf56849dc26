package discovery

import (
	"strconv"
	"strings"
)

// HasRoutingLabel reports whether any of the labels is meant for marathon-lb or Traefik. Disabled Traefik labels do not count.
func HasRoutingLabel(labels map[string]string) bool {
	for name := range labels {
		isForTraefik := strings.HasPrefix(name, "traefik.") && !IsTraefikDisabled(labels)
		if isForTraefik || strings.HasPrefix(name, "HAPROXY_") {
			return true
		}
	}
	return false
}

// IsTraefikDisabled reports whether the labels explicitly hide an app from Traefik.
func IsTraefikDisabled(labels map[string]string) bool {
	isEnabled, err := strconv.ParseBool(strings.TrimSpace(labels["traefik.enable"]))
	return err == nil && !isEnabled
}
