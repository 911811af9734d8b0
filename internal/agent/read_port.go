package agent

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
	"github.com/phxsql/phxsql/paxos"
)

// callConfirmVisible asks the leader to respond once its clients can no longer miss a transaction
// up to a log position. A leader that does not serve as the master responds at once, because it
// applies the whole log before it serves.
var callConfirmVisible = peers.Declare[uint64, freshness.Confirmation]("confirm_visible").Since(release.V5)

// configureFreshReads sets the options with which the read-only port provides fresh data.
func (a *Agent) configureFreshReads(po *proxy.Options, g *gates, reads *freshness.Reads) {
	po.Fresh = reads.Wait
	po.HasPendingDDL = func() bool {
		return a.journal.LastStatement() > max(a.appliedThrough(), paxos.Instance(reads.Applied()))
	}
	po.HasSource = func() bool { return a.hasSource() || a.settings.Superseded() }
	po.IsLogReader = (&readerAccounts{agent: a}).Has

	a.accountChanges.reads = reads
	po.AccountChanges = a.accountChanges

	a.staleness = freshness.NewMonitor(a.group, a.appliedThrough)
	po.Staleness = func() time.Duration {
		if g.allows() { // the master has every acknowledged write
			return 0
		}
		return a.staleness.Staleness()
	}

	po.Confirmer = &freshness.Confirmer{Chosen: func() uint64 { return uint64(a.group.Chosen()) }, Ask: a.askVisible}
	callConfirmVisible.Handle(a.peers, func(ctx context.Context, _ paxos.NodeID, through uint64) (freshness.Confirmation, error) {
		if g.term() == (paxos.Ballot{}) {
			return freshness.Confirmation{Through: through}, nil
		}
		return freshness.Confirmation{Through: through}, a.awaitCommitted(ctx, through)
	})
}

func (a *Agent) askVisible(ctx context.Context, through uint64) (confirmation freshness.Confirmation, err error) {
	if !callConfirmVisible.Available(a.peers) {
		return freshness.Confirmation{Through: through}, nil
	}
	err = callConfirmVisible.CallLeader(ctx, a.peers, through, &confirmation)
	return confirmation, err
}

// awaitCommitted waits until the local server has committed the log through a position.
func (a *Agent) awaitCommitted(ctx context.Context, through uint64) error {
	if err := a.journal.WaitThrough(ctx, paxos.Instance(through)); err != nil {
		return err
	}
	return a.db.AwaitSet(ctx, a.journal.Executed())
}

// accountChanges implements proxy.AccountChanges.
type accountChanges struct {
	agent *Agent
	reads *freshness.Reads
	last  atomic.Uint64
}

// newAccountChanges counts the journal's position as a change, because it has not seen the entries
// up to there.
func newAccountChanges(a *Agent) *accountChanges {
	c := &accountChanges{agent: a}
	c.last.Store(uint64(a.journal.Through()))
	return c
}

// observe also counts the statements on databases, because a login can name one.
func (c *accountChanges) observe(s journal.Statement) {
	if h := syntax.HeadingOf(s.Text, s.Mode); h.ChangesAccounts() || h.Is("flush") || h.Defines == ddl.Database {
		c.last.Store(uint64(s.Instance))
	}
}

// Last implements proxy.AccountChanges.
func (c *accountChanges) Last() uint64 { return c.last.Load() }

// Await implements proxy.AccountChanges.
func (c *accountChanges) Await(ctx context.Context) (applied uint64, err error) {
	a := c.agent
	applied = uint64(a.appliedThrough())
	if err := a.awaitAcknowledged(ctx); err != nil {
		return applied, err
	}
	if _, has := c.reads.Has(c.Last()); has || c.Last() <= applied {
		return applied, nil
	}
	return applied, c.reads.Wait(ctx, 0)
}
