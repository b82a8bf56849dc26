package routing

import "stadion/core/lazyregexp"

var addressLabelPattern = lazyregexp.New(`^HAPROXY_(\d+_(VHOST|PATH|PORT)|DEPLOYMENT_.+)$|^traefik\.(.+\.)?(rule|backend)$`)

// IsAddressLabel reports whether a label claims requests that only one app can receive, or joins the backend of another app. Two apps
// with the same value of such a label compete for traffic.
func IsAddressLabel(name string) bool { return addressLabelPattern.MatchString(name) }
