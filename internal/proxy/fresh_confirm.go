package proxy

import (
	"context"
	"math"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// A follower can apply a transaction before the master's server has committed it. A client that saw
// it in a fresh read could then miss it on the read-write port. The last part of the response
// therefore waits until the master has committed all that the read can have seen.

// confirmFreshRead waits for that confirmation. If it fails, the session ends, and the client must
// not get the response. The caller is the relay of the server's bytes.
func (s *session) confirmFreshRead() bool {
	const ignoreLocks = math.MaxUint64 // table locks on the master do not concern the read-only port
	p := s.port.proxy
	confirmer := p.opt.Confirmer
	if confirmer == nil || (p.opt.Writable != nil && p.opt.Writable()) {
		return true
	}
	if _, ok := confirmer.Confirmed(ignoreLocks); ok {
		return true
	}
	s.serverReader.leave()
	ctx, cancel := context.WithTimeout(context.Background(), p.limits.Load().hold) // a drain must not drop the response
	defer cancel()
	for {
		_, err := confirmer.Confirm(ctx, ignoreLocks)
		if err == nil {
			return true
		}
		if retry.Sleep(ctx, holdInterval) != nil {
			p.log.Debug("fresh read not confirmed", "client", s.addr(), "err", err)
			s.finish(ending{kind: endCut, reported: true})
			return false
		}
	}
}
