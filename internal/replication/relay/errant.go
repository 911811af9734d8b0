package relay

import (
	"context"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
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
// proof that a server has executed what stands before it; see holes.

// ErrantFunc returns those of the given transactions, which a server holds and the log does
// not, that are known to change nothing.
type ErrantFunc func(ctx context.Context, extra *gtid.Set) *gtid.Set

// ChangesNothing reports whether a statement that a read-only server has written into its
// binary log changes no data.
func ChangesNothing(text string) bool {
	l := lexer{rest: text}
	switch l.next(); {
	case l.is("FLUSH"), l.is("ANALYZE"), l.is("OPTIMIZE"), l.is("REPAIR"), l.is("CHECK"):
		return true
	case l.is("CREATE"), l.is("DROP"):
		l.next()
		return l.is("TEMPORARY")
	}
	return false
}

// isEmpty reports whether a whole transaction holds nothing.
func isEmpty(events []byte) bool {
	const most = 1024
	if len(events) > most {
		return false
	}
	for _, want := range []string{"", "BEGIN", "COMMIT"} {
		h, err := binlog.ParseHeader(events)
		if err != nil || int(h.Size) > len(events) {
			return false
		}
		if want != "" {
			if sql, ok := querySQL(events); !ok || !strings.EqualFold(sql, want) {
				return false
			}
		}
		events = events[h.Size:]
	}
	return len(events) == 0
}

// proof is the part of what a server holds that shows how far it has executed the log; mu
// is held.
func (j *Journal) proof(set *gtid.Set) *gtid.Set {
	p := set.Clone()
	p.Subtract(j.empty)
	if !j.executed.ContainsSet(p) {
		errant := p.Clone()
		errant.Subtract(j.executed)
		p.Subtract(errant)
	}
	return p
}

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
		events := emptyTransaction(g, t.o.ReplicaID, time.Now())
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

// emptyTransaction makes one from nothing but its GTID. It has no logical clock: replicas
// execute it when all before it is done.
func emptyTransaction(g gtid.GTID, serverID uint32, now time.Time) []byte {
	t := binlog.Transaction{GTID: g}
	head := len(binlog.AppendGTID(nil, t, serverID, now, 0))
	t.Length = uint64(head + len(appendQuery(appendQuery(nil, "BEGIN", serverID, now, 0), "COMMIT", serverID, now, 0)))
	b := binlog.AppendGTID(nil, t, serverID, now, 0)
	b = appendQuery(b, "BEGIN", serverID, now, uint32(len(b)))
	return appendQuery(b, "COMMIT", serverID, now, uint32(len(b)))
}

// emptyOnes lists the empty transactions of a value that counts.
func emptyOnes(v *entry.Value) []gtid.GTID {
	var list []gtid.GTID
	rest := v.Events
	for k := range v.Txns {
		if isEmpty(rest[:v.Txns[k].Size]) {
			list = append(list, v.Txns[k].GTID)
		}
		rest = rest[v.Txns[k].Size:]
	}
	return list
}
