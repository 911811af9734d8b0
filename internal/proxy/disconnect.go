package proxy

import (
	"context"
	"net/netip"
)

// Disconnect ends the sessions whose clients have connected to the given address of this machine.
// It returns when those clients have been notified, or when ctx ends.
func (p *Proxy) Disconnect(ctx context.Context, local netip.Addr, reason string) {
	var ended []*session
	for _, pt := range []*port{p.rw, p.ro} {
		for _, s := range pt.all() {
			if addrPort(s.socket.LocalAddr()).Addr().Unmap() == local {
				s.finish(ending{kind: endCut, failure: outcomeUnknown(reason)})
				ended = append(ended, s)
			}
		}
	}
	for _, s := range ended {
		select {
		case <-s.gone:
		case <-ctx.Done():
			return
		}
	}
}
