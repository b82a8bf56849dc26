package relay

import (
	"net/netip"
	"strconv"
	"testing"
)

func TestAddressPoolFillsTheUpperHalf(t *testing.T) {
	for _, c := range []struct {
		subnet, upperHalf string
		want              int
	}{
		{"172.17.0.0/16", "172.17.128.0/17", maxAddresses},
		{"10.1.2.0/24", "10.1.2.128/25", 126},
		{"10.1.2.0/30", "10.1.2.2/31", 0},
	} {
		pool := newAddressPool(netip.MustParsePrefix(c.subnet), "/data")
		names := map[netip.Addr]string{}
		for n := range maxAddresses + 1 {
			addr, err := pool.addressOf(strconv.Itoa(n))
			if err != nil {
				break
			}
			if !netip.MustParsePrefix(c.upperHalf).Contains(addr) || names[addr] != "" {
				t.Fatalf("name %d got %s, want a free address in %s", n, addr, c.upperHalf)
			}
			names[addr] = strconv.Itoa(n)
		}
		if len(names) != c.want {
			t.Errorf("%s has %d addresses, want %d", c.subnet, len(names), c.want)
		}

		for addr, name := range names {
			if again, err := pool.addressOf(name); again != addr {
				t.Fatalf("in a full pool, name %s has %s (%v), want %s", name, again, err, addr)
			}
		}
	}
}
