package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

// connectAny tries the peer's addresses in turn, and serves the first connection that is
// established. It returns how long that connection lasted. If there was none, the error is that of
// the most promising address.
func (p *peer) connectAny() (time.Duration, error) {
	host, port, err := net.SplitHostPort(p.addr)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil {
		return p.connect(p.addr)
	}
	names := p.t.opt.Resolver
	defer names.Refresh(host)
	ips, first := p.candidates(host)
	for _, ip := range ips {
		lived, err := p.connect(net.JoinHostPort(ip.String(), port))
		if lived > 0 {
			return lived, err
		}
		if isOtherMachine(err) {
			names.Forget(host, ip)
			p.distrust(ip)
		}
		if first != nil {
			continue
		}
		first = err
		if failure := names.Failure(host).Err; failure != nil {
			first = fmt.Errorf("%w; its last known address: %w", failure, err)
		}
	}
	return 0, first
}

// candidates returns the addresses to try for a peer that has a host name. The resolver's come
// first. After a machine has moved, DNS caches keep its old address for a while, so they are
// followed by the address from which the peer has connected to this node, and by the one from
// Options.Locate. Any address is safe to try, because TLS verifies the node's identity, and a
// clone's address never becomes known; see checkConfirmed. The error tells why the resolver has no address.
func (p *peer) candidates(host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(p.ctx, p.t.opt.DialTimeout)
	defer cancel()
	ips, err := p.t.opt.Resolver.Addresses(ctx, host)
	var others []string
	p.t.mu.Lock()
	if in := p.t.inbound[p.id]; in != nil {
		others = append(others, in.ip)
	}
	p.t.mu.Unlock()
	if p.t.opt.Locate != nil {
		others = append(others, p.t.opt.Locate(p.id))
	}
	for _, text := range others {
		if ip, err := netip.ParseAddr(text); err == nil && !slices.Contains(ips, ip) {
			ips = append(ips, ip)
		}
	}
	return ips, err
}

// isOtherMachine reports whether a connection has failed because its address is not the peer's.
func isOtherMachine(err error) bool {
	return errors.Is(err, ErrWrongNode) || errors.Is(err, ErrWrongCluster) || errors.Is(err, ErrWrongSecret)
}

// reached records the address of an authenticated connection to the peer's process with the given
// Hello.Boot. The caller must call release when the connection has closed.
func (p *peer) reached(remote net.Addr, boot string) (release func()) {
	host, _, _ := net.SplitHostPort(p.addr)
	ip, err := netip.ParseAddr(hostOf(remote))
	if err != nil { // not a TCP connection, as in some tests
		return func() {}
	}
	indirect := !slices.Contains(p.t.opt.Resolver.Answer(host), ip)
	p.mu.Lock()
	p.ip, p.boot = ip.String(), boot
	p.indirect = indirect
	p.mu.Unlock()
	return p.t.opt.Resolver.Hold(host, ip)
}

// distrust withdraws PeerStatus.IP if it is the given address.
func (p *peer) distrust(ip netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ip == ip.String() {
		p.ip = ""
	}
}
