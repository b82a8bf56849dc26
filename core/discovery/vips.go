package discovery

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
)

// VIPLabelPrefix is the prefix of the port labels that define VIPs, such as VIP_0.
const VIPLabelPrefix = "VIP_"

const maxNameLength = 253

var namePattern = lazyregexp.New(`^[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)

// VIP is the value of a VIP label. Either Name or Addr is set.
type VIP struct {
	Name string // in lower case
	Addr netip.Addr
	Port uint16
}

var errInvalidVIP = errors.New("expected /name:port or ip:port")

// ParseVIP parses "/name:port", "name:port" or "ip:port". Like DC/OS, it removes all slashes from a name.
func ParseVIP(value string) (VIP, error) {
	value = strings.TrimSpace(value)
	colon := strings.LastIndexByte(value, ':')
	host := strings.Trim(value[:max(colon, 0)], "[]")
	port, err := strconv.ParseUint(value[colon+1:], 10, 16)
	if err != nil || port == 0 {
		return VIP{}, errInvalidVIP
	}

	if ip, err := netip.ParseAddr(host); err == nil {
		if ip.IsUnspecified() || ip.IsMulticast() || ip.Zone() != "" {
			return VIP{}, errInvalidVIP
		}
		return VIP{Addr: ip.Unmap(), Port: uint16(port)}, nil
	}

	name := strings.ToLower(strings.ReplaceAll(host, "/", ""))
	if len(name) > maxNameLength || !namePattern.MatchString(name) {
		return VIP{}, errInvalidVIP
	}
	return VIP{Name: name, Port: uint16(port)}, nil
}

// ParseVIPs returns the valid VIPs in the labels of a port, ordered by the names of the labels.
func ParseVIPs(labels map[string]string) (vips []VIP) {
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if !strings.HasPrefix(name, VIPLabelPrefix) {
			continue
		}
		if vip, err := ParseVIP(labels[name]); err == nil {
			vips = append(vips, vip)
		}
	}
	return vips
}

// VIPsOf returns the VIPs of all ports of an app or pod.
func VIPsOf(spec core.RunSpec) (vips []VIP) {
	switch s := spec.(type) {
	case *core.App:
		if s.HostNetworking() {
			for _, port := range s.PortDefinitions {
				vips = append(vips, ParseVIPs(port.Labels)...)
			}
		} else if s.Container != nil {
			for _, port := range s.Container.PortMappings {
				vips = append(vips, ParseVIPs(port.Labels)...)
			}
		}
	case *core.Pod:
		for _, c := range s.Containers {
			for _, endpoint := range c.Endpoints {
				vips = append(vips, ParseVIPs(endpoint.Labels)...)
			}
		}
	}
	return vips
}
