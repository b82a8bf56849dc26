package relay

import (
	"net/netip"

	"golang.org/x/sys/unix"
)

// addAddress adds an IPv4 address to a network interface. The label has the form INTERFACE:NUMBER.
func addAddress(label string, addr netip.Addr) error {
	request, err := unix.NewIfreq(label)
	if err != nil {
		return err
	}
	if err := request.SetInet4Addr(addr.AsSlice()); err != nil {
		return err
	}

	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	return unix.IoctlIfreq(fd, unix.SIOCSIFADDR, request)
}
