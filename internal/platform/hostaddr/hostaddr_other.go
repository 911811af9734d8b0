//go:build !linux

package hostaddr

import (
	"errors"
	"net"
	"net/netip"
)

// Nodes run only on Linux. These declarations let the operator's commands build for other systems.

// Address is an address on an interface.
type Address struct{}

// Find is not supported.
func Find(netip.Addr) (Address, error) { return Address{}, errors.ErrUnsupported }

// Probe is not supported.
func (Address) Probe() (net.HardwareAddr, error) { return nil, errors.ErrUnsupported }
