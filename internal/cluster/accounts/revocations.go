package accounts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/paxos"
)

// Revocations completes REVOKE statements that name a schema pattern. The node expands each grant
// on a pattern into separate grants on the matching schemas. When the pattern is revoked, MySQL
// keeps these per-schema grants, so Revocations removes them.
//
// Revocations sees each REVOKE before the commit is acknowledged, and therefore before the server
// responds to the client. It implements proxy.Revocations, and is safe for concurrent use.
type Revocations struct {
	accounts      *account.Clients
	awaitExecuted func(ctx context.Context, gtids string) error
	// lock is held while grants on schema patterns are expanded into per-schema grants, or while
	// the per-schema grants are revoked. This prevents a per-schema grant from being added after
	// the REVOKE of its pattern has completed.
	lock chan struct{}

	any     atomic.Bool // true while the pending map has entries
	mu      sync.Mutex
	pending map[uint32]*revocation // REVOKE statements that are not completed yet, by connection ID
}

// revocation holds the pending REVOKE statements of one connection. It is immutable.
type revocation struct {
	last   gtid.GTID
	at     time.Time
	missed []rewrite.PatternRevoke
}

// keepRevocations is how long a REVOKE statement is remembered if the proxy never calls Complete
// for it. The proxy makes no such call if, for example, a scheduled event ran the statement.
const keepRevocations = time.Minute

// NewRevocations returns the Revocations of a server.
func NewRevocations(accounts *account.Clients, awaitExecuted func(ctx context.Context, gtids string) error) *Revocations {
	return &Revocations{accounts: accounts, awaitExecuted: awaitExecuted, lock: make(chan struct{}, 1), pending: map[uint32]*revocation{}}
}

// Watch wraps the proposer of a new epoch. The wrapper looks for REVOKE statements in each log
// value, and then passes the value on to the wrapped proposer.
func (r *Revocations) Watch(next relay.Proposer) relay.Proposer {
	r.forget(func(uint32, *revocation) bool { return true }) // forget all pending statements, because the sessions of the previous epoch have ended
	return &watcher{revocations: r, next: next}
}

type watcher struct {
	revocations *Revocations
	next        relay.Proposer
	value       entry.Value // a reusable buffer; it needs no lock, because only one goroutine proposes values
}

func (w *watcher) Propose(data []byte, done func(paxos.Instance, error)) error {
	if err := w.value.Decode(data); err != nil {
		return err
	}
	for connection, s := range journal.StatementsIn(&w.value) {
		if revoke, ok := rewrite.RevokedPattern(s.Text, s.Schema, s.Mode); ok {
			w.revocations.add(connection, s.GTID, revoke)
		}
	}
	w.value.Events = nil
	return w.next.Propose(data, done)
}

func (r *Revocations) add(connection uint32, g gtid.GTID, revoke rewrite.PatternRevoke) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := &revocation{last: g, at: time.Now()}
	if earlier := r.pending[connection]; earlier != nil {
		next.missed = earlier.missed
	}
	if revoke.Missed != "" {
		next.missed = append(next.missed, revoke)
	}
	r.pending[connection] = next
	r.any.Store(true)
}

func (r *Revocations) forget(which func(uint32, *revocation) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.pending, which)
	r.any.Store(len(r.pending) > 0)
}

func (r *Revocations) of(connection uint32) *revocation {
	if !r.any.Load() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pending[connection]
}

// Pending reports whether a connection has revoked privileges on a schema pattern since the last
// call of Complete.
func (r *Revocations) Pending(connection uint32) bool { return r.of(connection) != nil }

// Complete finishes a connection's REVOKE statements on schema patterns. It revokes the per-schema
// grants that the node had derived from those patterns.
func (r *Revocations) Complete(ctx context.Context, connection uint32) error {
	p := r.of(connection)
	if p == nil {
		return nil
	}
	defer r.forget(func(_ uint32, other *revocation) bool { return other == p })
	if err := r.awaitExecuted(ctx, p.last.String()); err != nil {
		return err
	}
	if err := r.withLock(ctx, r.accounts.RevokeExpansions); err != nil {
		return err
	}
	for _, revoke := range p.missed {
		if err := r.accounts.CheckRevoked(ctx, revoke); err != nil {
			return err
		}
	}
	return nil
}

// grantPatterns expands all grants on schema patterns into grants on the matching schemas. It first
// waits until the server has committed the pending REVOKE statements, because a statement reaches
// the log before the server commits it.
func (r *Revocations) grantPatterns(ctx context.Context) error {
	r.mu.Lock()
	pending := slices.Collect(maps.Values(r.pending))
	r.mu.Unlock()
	for _, p := range pending {
		if err := r.awaitExecuted(ctx, p.last.String()); err != nil {
			return err
		}
	}
	err := r.withLock(ctx, r.accounts.GrantPatterns)
	if err == nil {
		r.forget(func(_ uint32, p *revocation) bool { return time.Since(p.at) > keepRevocations })
	}
	return err
}

func (r *Revocations) withLock(ctx context.Context, f func(context.Context) error) error {
	select {
	case r.lock <- struct{}{}:
		defer func() { <-r.lock }()
		return f(ctx)
	case <-ctx.Done():
		return fmt.Errorf("wait for other changes to grants on patterns: %w", ctx.Err())
	}
}
