package discovery

import (
	"cmp"
	"strconv"
	"strings"
	"unicode"

	"stadion/core/lazyregexp"
)

var groupLabelPattern = lazyregexp.New(`^(HAPROXY_(\d+_)?GROUP|traefik\.tags)$`)

// IsRoutingLabel reports whether a label's name belongs to marathon-lb or Traefik.
func IsRoutingLabel(name string) bool {
	return isTraefikLabel(name) || strings.HasPrefix(name, "HAPROXY_")
}

func isTraefikLabel(name string) bool { return strings.HasPrefix(name, "traefik.") }

// HasRoutingLabel reports whether any of the labels is meant for marathon-lb or Traefik. Disabled Traefik labels do not count.
func HasRoutingLabel(labels map[string]string) bool { return FirstRoutingLabel(labels) != "" }

// FirstRoutingLabel returns the alphabetically first label for which HasRoutingLabel is true, or "" if there is none.
func FirstRoutingLabel(labels map[string]string) (first string) {
	for name := range labels {
		isDisabled := isTraefikLabel(name) && IsTraefikDisabled(labels)
		if IsRoutingLabel(name) && !isDisabled {
			first = min(cmp.Or(first, name), name)
		}
	}
	return first
}

// RoutingGroups returns the load balancer groups listed in an app's marathon-lb and Traefik labels, in no particular order.
func RoutingGroups(labels map[string]string) (groups []string) {
	isSeparator := func(r rune) bool { return r == ',' || unicode.IsSpace(r) }
	for name, value := range labels {
		if IsRoutingLabel(name) && groupLabelPattern.MatchString(name) {
			groups = append(groups, strings.FieldsFunc(value, isSeparator)...)
		}
	}
	return groups
}

// IsTraefikDisabled reports whether the labels explicitly hide an app from Traefik.
func IsTraefikDisabled(labels map[string]string) bool {
	isEnabled, err := strconv.ParseBool(strings.TrimSpace(labels["traefik.enable"]))
	return err == nil && !isEnabled
}
