//go:build !linux

package relay

import (
	"errors"
	"net/netip"
)

func addAddress(string, netip.Addr) error { return errors.ErrUnsupported }
