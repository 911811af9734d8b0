package binlogserver

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// prepareSend builds the chain through which the events of transactions pass on their way to the
// reader. The argument is nil unless the reader is the former source.
func (d *dump) prepareSend(former *FormerSource) {
	if d.reader.replica {
		d.out.replicaID, d.out.sourceID = d.r.serverID, d.s.o.ServerID
	}
	send := d.out.transaction
	if former != nil {
		send = (&editor{edit: &downgrader{to: former, serverID: d.s.o.ServerID}, emit: send}).write
	}
	cluster := d.r.serverID == binlog.ClusterReplicaID
	d.send = presentation{
		agent:           d.s.o.Agent,
		keepsVariables:  cluster,
		keepsSyntax:     cluster || former != nil,
		keepsGrantor:    former != nil,
		minimalMetadata: d.reader.canal,
	}.chain(send)
}

// Transaction implements journal.Visitor. The requested start position may be inside a transaction.
func (d *dump) Transaction(t *entry.Txn, at journal.Position) (bool, error) {
	want := d.r.from
	end := journal.Position{File: at.File, Pos: at.Pos + t.Size}
	if !d.begun && want.File == at.File && want.Pos < end.Pos {
		d.last.set(want) // heartbeats report this position until the local server has executed the transaction
		d.out.from = want.Pos
		if err := d.begin(want.Pos); err != nil {
			return false, err
		}
	}
	if d.begun {
		if err := d.awaitApplied(d.ctx, t.GTID); err != nil {
			return false, err
		}
	}
	d.txn = *t
	d.last.set(end)
	d.out.pos, d.atTxnStart = at.Pos, true
	return d.begun && (d.r.executed == nil || !d.r.executed.Contains(t.GTID)), nil
}

// Events implements journal.Visitor. It sends a part of a transaction.
func (d *dump) Events(b []byte) error {
	if !d.atTxnStart {
		d.lastSent = time.Now()
		return d.send.Write(b)
	}
	if err := d.checkCascades(b); err != nil {
		return err
	}
	d.lastSent = time.Now()
	d.atTxnStart = false
	gtid, rest := d.clock.Next(b)
	if err := d.send.Write(gtid); err != nil {
		return err
	}
	return d.send.Write(rest)
}

// Committed implements journal.Visitor. It sends heartbeats while the dump skips transactions.
func (d *dump) Committed(t *entry.Txn) error {
	if d.send.Inside() {
		return fmt.Errorf("transaction %v ends within an event: %w", t.GTID, entry.ErrMalformed)
	}
	d.out.from = 0
	d.last.setThrough(d.from.Next() - 1) // report progress only through the previous instance, because the current instance may hold more transactions
	return d.heartbeatIfDue()
}
