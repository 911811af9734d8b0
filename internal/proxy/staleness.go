package proxy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// DefaultMaxStaleness is the default limit on the staleness of reads; see SetMaxStaleness.
const DefaultMaxStaleness = 30 * time.Second

const (
	// measureGrace is how long a newly started local server accepts sessions although its staleness
	// is still unknown. The first measurement of the staleness completes within that time.
	measureGrace = 3 * time.Second
	// minStaleWait is how long a read waits for the local server to catch up, if the data exceeds
	// the staleness limit. The wait is short, because a stale server rarely catches up within
	// seconds. Only a server that has just started is given longer.
	minStaleWait = time.Second
)

// SetMaxStaleness limits the staleness of reads on the read-only port, for sessions that have not set
// @phxsql_reads. Zero means no limit.
func (p *Proxy) SetMaxStaleness(d time.Duration) { p.maxStaleness.Store(int64(d)) }

// staleAfter returns the staleness at which new sessions should go to another member. It is below
// the staleness limit, so that a session does not begin on a server that is about to refuse its
// reads.
func (p *Proxy) staleAfter() time.Duration {
	if limit := time.Duration(p.maxStaleness.Load()); limit > 0 {
		return min(limit, DefaultMaxStaleness) / 2
	}
	return DefaultMaxStaleness / 2
}

// refusesForwardedReads reports whether the local data is too stale to accept a forwarded session.
// The refusal makes the forwarding member look for a better target.
func (p *Proxy) refusesForwardedReads() bool {
	return p.opt.Fresh != nil && p.opt.Staleness() >= p.staleAfter()
}

// WhyUnfitForReads returns why new sessions of the read-only port should not use the local server, or
// "" if they should.
func (p *Proxy) WhyUnfitForReads() string {
	local, available := p.localReads()
	threshold := p.staleAfter()
	if p.ReadsForwardedTo() != "" { // use a lower threshold while forwarding, so that the route does not flap
		threshold = threshold * 2 / 3
	}
	switch {
	case local.Kind != RouteLocal:
		return local.Reason
	case p.AvoidsLocalReads():
		return "its mysqld is about to restart"
	case available >= measureGrace && p.opt.Staleness() >= threshold:
		return "its data is stale"
	}
	return ""
}

// describeStaleness describes the local server's data for an error message.
func describeStaleness(d time.Duration) string {
	if d == freshness.Unknown {
		return "this node has not confirmed since its server started that its data is current"
	}
	return fmt.Sprintf("this node's data can be %v old", d.Round(time.Second))
}

// limitStaleness applies the setting read_port.max_staleness to a command that reads data. There
// are two exceptions, so that a long dump is not interrupted:
//
//   - A transaction is checked only at its start.
//   - A session that has ever locked tables is not checked at all, because its own locks can block
//     replication and so cause the staleness.
//
// If the data is too stale and another member can serve the client, limitStaleness ends the session
// and returns errDetached. The client's connection pool then reconnects. Any other error is a
// *wire.Error.
func (p *readPolicy) limitStaleness(s *session, c *state.Command) error {
	proxy := s.port.proxy
	limit := time.Duration(proxy.maxStaleness.Load())
	if limit > 0 && !p.hasLocked && proxy.opt.Staleness() >= limit && !c.Analysis.Has(statement.Kill) {
		if err := awaitStaleness(s, limit); err != nil {
			return err
		}
	}
	p.hasLocked = p.hasLocked || locksTables(c)
	return nil
}

// awaitStaleness handles a read while the local server's data may be staler than the limit. It lets
// an open transaction continue. Otherwise it can wait briefly for the server to catch up. If the
// data is still too stale, it ends the session or returns an error; see readPolicy.limitStaleness.
func awaitStaleness(s *session, limit time.Duration) error {
	p := s.port.proxy
	if s.inTransactionNow() {
		return nil
	}
	socket.HandOff(s.socket)
	if p.ReadsForwardedTo() == "" {
		if err := p.catchUp(s, limit); !errors.Is(err, errStillStale) {
			return err
		}
	}
	return s.refuseStaleRead(fmt.Sprintf("%s, and read_port.max_staleness is %v", describeStaleness(p.opt.Staleness()), limit))
}

// refuseStaleRead returns the error for a read that the local server cannot serve. If a new
// connection can reach another member, and the session has nothing to lose, refuseStaleRead ends
// the session and returns errDetached.
func (s *session) refuseStaleRead(problem string) error {
	if s.hasOtherReadServer() && !s.inTransactionNow() && !s.dispatcher.state.MayHold() {
		s.finish(ending{kind: endCut, failure: failure(wire.CodeShutdown, stateLost, problem+": the statement was not executed; connect again")})
		return errDetached
	}
	return new(failure(wire.CodeQueryTimeout, stateGeneral, problem+"; to read older data, run SET @phxsql_reads = 'any'"))
}

// hasOtherReadServer reports whether the client's next connection can be served by another member.
func (s *session) hasOtherReadServer() bool {
	s.mu.Lock()
	forwarded := s.role == roleForwardedRead
	s.mu.Unlock()
	return forwarded || s.port.proxy.ReadsForwardedTo() != ""
}

func (s *session) inTransactionNow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.serverInTransaction()
}

var errStillStale = errors.New("the local server has not caught up")

// catchUp holds a command briefly for the local server. It returns errStillStale if the data is then still not within the limit.
func (p *Proxy) catchUp(s *session, limit time.Duration) error {
	_, available := p.localReads()
	return s.awaitData(max(minStaleWait, p.limits.Load().hold-available), func(ctx context.Context) error {
		if p.opt.Fresh(ctx, limit) == nil || p.opt.Staleness() < limit {
			return nil
		}
		return errStillStale
	})
}
