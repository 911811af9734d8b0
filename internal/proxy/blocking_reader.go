package proxy

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// DisconnectReader ends the session of the read-only port that has the given connection ID on the local
// server, because its locks have delayed replication for the given time. Even an idle client gets the
// reason. A link is only closed, so that the splitting port repeats its query on the master. The flag flush is set if
// the session is in the way only because of FLUSH TABLES.
//
// For the time pause, new sessions of the port wait before they connect. Otherwise a client that
// reconnects at once could block the next transaction again.
func (p *Proxy) DisconnectReader(connection uint32, limit, pause time.Duration, flush bool) {
	p.readRoute.mu.Lock()
	p.readRoute.pausedUntil = time.Now().Add(pause)
	p.readRoute.mu.Unlock()
	reason := failure(wire.CodeConnectionAborted, stateLost, fmt.Sprintf("this session was ended because its locks have delayed replication for %v"+
		" (hint: repeat the transaction; read without locks, as in READ COMMITTED; or raise replication.max_reader_delay)", limit))
	if flush {
		reason = failure(wire.CodeConnectionAborted, stateLost, fmt.Sprintf(
			"this session was ended because FLUSH TABLES, as at the start of a dump, has made replication"+
				" wait for it for %v (hint: repeat the statement; run dumps on another member or at another time;"+
				" or raise replication.max_reader_delay)", limit))
	}
	for _, s := range p.ro.all() {
		s.mu.Lock()
		switch {
		case s.target.Kind != RouteLocal || s.handshake.Greeting.Connection != connection:
		case s.role == roleLink:
			s.stop(ending{kind: endClosed})
		default:
			s.stop(ending{kind: endClosed, failure: reason, always: true})
		}
		s.mu.Unlock()
	}
}

// awaitApplier delays a new session until the pause that DisconnectReader has begun is over. A later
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
