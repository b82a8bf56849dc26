package routing

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/big"
	"net/netip"
	"slices"
	"strings"

	"stadion/core/discovery"
)

// parseVIPs adds a service for each VIP label of the app's ports. A port with both TCP and UDP gets one service per
// protocol. VIPs are served regardless of --group.
func (p *parser) parseVIPs() {
	for n, port := range p.state.Definition.Ports {
		for _, key := range slices.Sorted(maps.Keys(port.Labels)) {
			if !strings.HasPrefix(key, discovery.VIPLabelPrefix) {
				continue
			}
			label, err := discovery.ParseVIP(port.Labels[key])
			if err != nil {
				p.reportInvalid(key, port.Labels[key], err)
				continue
			}

			vip := VIP{Name: label.Name, Addr: label.Addr, Port: label.Port}
			if port.TCP {
				p.addVIP(n, vip, TCP)
				p.addMemberVIPs(n, vip, TCP)
			}
			if port.UDP {
				p.addVIP(n, vip, UDP)
				p.addMemberVIPs(n, vip, UDP)
			}
		}
	}
}

func (p *parser) addVIP(portIndex int, vip VIP, protocol Protocol) {
	s := p.newService(vipService, portIndex)
	s.backend.Name = fmt.Sprintf("vip_%s_%d_%s", cmp.Or(vip.Name, vip.Addr.String()), vip.Port, protocol)
	s.backend.IsOfMember = vip.Member != 0
	s.vipLabelAddr = vip.Addr

	switch network := p.options.VIPNetwork; {
	case !network.IsValid():
		vip.Addr = netip.Addr{}
	case vip.Name != "":
		vip.Addr = vipAddress(network, vip.Name)
	}

	vip.Protocol = protocol
	s.vip = vip
	s.sharingKey = s.backend.Name
	p.services = append(p.services, s)
}

// splitHostPort splits a value at its last colon and removes the brackets around an IPv6 address.
func splitHostPort(value string) (host, port string) {
	colon := strings.LastIndexByte(value, ':')
	if colon < 0 {
		return value, ""
	}
	return strings.Trim(value[:colon], "[]"), value[colon+1:]
}

// vipAddress hashes a name to an address in the network. It skips the network's first and last addresses, unless the
// network has at most two addresses. The algorithm must not change, because gateways of different releases must compute
// the same address.
func vipAddress(network netip.Prefix, name string) netip.Addr {
	first := network.Masked().Addr().AsSlice()
	base := new(big.Int).SetBytes(first)
	hostBits := network.Addr().BitLen() - network.Bits()
	size := new(big.Int).Lsh(big.NewInt(1), uint(hostBits))
	if hostBits > 1 {
		base.Add(base, big.NewInt(1))
		size.Sub(size, big.NewInt(2))
	}

	hash := sha256.Sum256([]byte(name))
	offset := new(big.Int).Mod(new(big.Int).SetBytes(hash[:]), size)
	addr, _ := netip.AddrFromSlice(base.Add(base, offset).FillBytes(first))
	return addr
}
