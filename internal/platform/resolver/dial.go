package resolver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// attemptTimeout limits the connection attempt to an address that is not the last candidate.
	attemptTimeout = time.Second
	// listenWait is how long a starting node waits for a lookup of its own remembered name.
	listenWait = time.Second
)

// WithPort combines IP addresses with a port.
func WithPort(ips []netip.Addr, port string) []string {
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = net.JoinHostPort(ip.String(), port)
	}
	return addrs
}

// DialContext connects to the first address of a host that accepts the connection. It is only for
// protocols that authenticate the server. Like net.Dialer, it fails with a *net.OpError.
func (r *Resolver) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	var ips []netip.Addr
	if err == nil {
		ips, err = r.Addresses(ctx, host)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	var first error
	for i, to := range WithPort(ips, port) {
		var d net.Dialer
		if i < len(ips)-1 {
			d.Timeout = attemptTimeout
		}
		c, err := d.DialContext(ctx, network, to)
		if err == nil {
			return c, nil
		}
		if first == nil {
			first = err
			r.Refresh(host)
		}
	}
	return nil, first
}

// Local replaces the host name in a listen address with an IP address of this machine. It prefers a
// current answer, but waits long for one only if no remembered address belongs to this machine. If
// there is no such address at all, it returns addr, and listening reports the cause.
func (r *Resolver) Local(ctx context.Context, addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if _, ok := literal(host); ok || err != nil {
		return addr
	}
	r.Refresh(host)
	for _, limit := range []time.Duration{listenWait, lookupTimeout} {
		wait, cancel := context.WithTimeout(ctx, limit)
		r.await(wait, host)
		cancel()
		ips, _ := r.Known(host) // without an address, the loop continues
		if i := slices.IndexFunc(ips, isLocal); i >= 0 {
			r.Hold(host, ips[i]) // never released, because the node listens until it exits
			return net.JoinHostPort(ips[i].String(), port)
		}
	}
	return addr
}

// ErrNotLocal means that all addresses of a host belong to other machines.
var ErrNotLocal = errors.New("not an address of this machine")

// CheckLocal fails unless a current address of the host belongs to this machine.
func CheckLocal(ctx context.Context, host string) error {
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return lookupError(host, err)
	}
	if !slices.ContainsFunc(normalize(ips), isLocal) {
		return fmt.Errorf("%s is %w", host, ErrNotLocal)
	}
	return nil
}

// isLocal reports whether this machine can listen on an address.
func isLocal(ip netip.Addr) bool {
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err != nil {
		return false
	}
	_ = l.Close()
	return true
}
