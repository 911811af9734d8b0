package relay

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// A server that is read-only writes some statements into its own binary log all the same:
// FLUSH STATUS and most other kinds of FLUSH, REPAIR TABLE, ANALYZE TABLE of a temporary
// table (seen on 9.7.4). They change no data, but each takes a GTID that no other server has:
// an errant transaction. The log gets an empty transaction of that GTID, and all
// servers are equal again.
//
// The server that made it holds it out of the log's order. So an empty transaction is no
// proof that a server has executed what stands before it; see journal.Cursor.

// ErrantFunc returns those of the given transactions, which a server holds and the log does
// not, that are known to change nothing.
type ErrantFunc func(ctx context.Context, extra *gtid.Set) *gtid.Set

// harmless returns those of the transactions that change nothing.
func (f ErrantFunc) harmless(ctx context.Context, extra *gtid.Set) *gtid.Set {
	if f == nil || extra.Empty() {
		return &gtid.Set{}
	}
	return f(ctx, extra)
}

// proposeEmpty puts empty transactions into the log for what the server holds from the time
// when it was a replica.
func (t *Tail) proposeEmpty(set *gtid.Set) error {
	var bl entry.Builder
	flush := func() error {
		if !bl.Started() {
			return nil
		}
		size := bl.Len()
		data := bl.Finish()
		return t.propose(data, bl.Txns(), semisync.Position{}, size)
	}
	for g := range set.All() {
		events := queryevent.EmptyTransaction(g, t.o.ReplicaID, time.Now())
		if !bl.Started() {
			bl.Start(t.o.Epoch, t.o.Node, len(events))
		}
		bl.Append(events)
		bl.EndTxn(entry.Txn{GTID: g, Size: uint64(len(events))})
		t.proposed.Add(g)
		if bl.Len() >= t.o.GroupSize {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}
