package relay

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/netip"
)

// maxAddresses limits the addresses of one relay.
const maxAddresses = 1000

// addressPool assigns addresses from the upper half of an IPv4 subnet, because Docker assigns the lowest free address to each
// container. An address depends on the name and the data directory. It therefore stays the same after a restart, and two
// clusters on one network are unlikely to collide.
type addressPool struct {
	subnet netip.Prefix
	seed   string
	names  map[netip.Addr]string
}

func newAddressPool(subnet netip.Prefix, seed string) *addressPool {
	return &addressPool{subnet: subnet.Masked(), seed: seed, names: map[netip.Addr]string{}}
}

// addressOf returns the address of a name, and assigns one if necessary.
func (p *addressPool) addressOf(name string) (netip.Addr, error) {
	half := uint32(1) << (p.subnet.Addr().BitLen() - p.subnet.Bits()) / 2
	first := binary.BigEndian.Uint32(p.subnet.Addr().AsSlice()) + half
	count := max(half, 2) - 2 // The last address is for broadcasts, and the one before it is a common choice for a router.
	hash := crc32.ChecksumIEEE([]byte(p.seed + " " + name))

	for attempt := range count {
		addr, _ := netip.AddrFromSlice(binary.BigEndian.AppendUint32(nil, first+(hash%count+attempt)%count))
		owner, isTaken := p.names[addr]
		if isTaken && owner != name {
			continue
		}
		if !isTaken && len(p.names) == maxAddresses {
			break
		}

		p.names[addr] = name
		return addr, nil
	}
	return netip.Addr{}, fmt.Errorf("no address is left in %s; restart stadion dev or use a larger Docker network", p.subnet)
}
