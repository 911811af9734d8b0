package proxy

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// blockerPause is how long new sessions of the read-only port wait after one has been ended for its locks.
// Otherwise a client that reconnects at once could block the next transaction again.
const blockerPause = time.Second

// DisconnectBlocker ends the session that has the given connection ID on the local server, and whose locks are in the
// way. Even an idle client gets the reason. A link is only closed, so that the splitting port repeats its query on the master.
func (p *Proxy) DisconnectBlocker(connection uint32, reason string) {
	if p.rw.ids.find(connection) == nil {
		p.readRoute.mu.Lock()
		p.readRoute.pausedUntil = time.Now().Add(blockerPause)
		p.readRoute.mu.Unlock()
	}
	aborted := failure(wire.CodeConnectionAborted, stateLost, "this session was ended because "+reason)
	for _, s := range slices.Concat(p.ro.all(), p.rw.all()) {
		s.mu.Lock()
		switch {
		case s.target.Kind != RouteLocal || s.handshake.Greeting.Connection != connection:
		case s.role == roleLink:
			s.stop(ending{kind: endClosed})
		case s.port.rw && s.conversation.ClientBusy(): // the command may have reached its commit
			s.stop(ending{kind: endClosed, failure: outcomeUnknown(reason)})
		default:
			s.stop(ending{kind: endClosed, failure: aborted, always: true})
		}
		s.mu.Unlock()
	}
}

// awaitApplier delays a new session until the pause that DisconnectBlocker has begun is over. A later
// pause does not extend the wait.
func (s *session) awaitApplier() {
	r := &s.port.proxy.readRoute
	r.mu.Lock()
	left := time.Until(r.pausedUntil)
	r.mu.Unlock()
	if left > 0 {
		await(nil, s.done, left)
	}
}
