package source

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// shouldSendEmpty decides how to fill a gap in the replica's GTID set: the replica lacks
// transaction t, but has later transactions. It reports whether an empty transaction must be sent
// in place of t. This is necessary in two cases: the replica has executed t and lost only the GTID,
// or an operator has accepted the loss of t.
func (d *dump) shouldSendEmpty(t *transaction) (bool, error) {
	if t.isStatement() {
		d.s.logger.Info("statement_not_repeated", "gtid", t.GTID.String(), "reason", "the replica has later transactions")
		return true, nil
	}
	if t.isEmpty() {
		return false, nil
	}
	_, kind, err := d.xa.Read(t.open())
	if err != nil {
		return false, err
	}
	if kind == queryevent.XADecided {
		return false, nil
	}
	if kind != queryevent.XAPrepared && d.s.o.omitsSkipped() {
		d.s.logger.Warn("skipped_transaction_omitted", "gtid", t.GTID.String(), "reason", "an operator has accepted its loss")
		return true, nil
	}
	if kind != queryevent.XAPrepared {
		return false, fmt.Errorf("%w: %v", ErrSkipped, t.GTID) // not expected, because CheckOrder rejects a replica that has skipped row changes
	}
	if d.lost == nil {
		if d.lost, err = d.cursor.Undecided(); err != nil {
			return false, err
		}
		d.s.logger.Info("xa_prepare_missing", "undecided", d.lost.Count(),
			"reason", "replicas keep only committed or rolled-back XA transactions; prepared ones are sent again")
	}
	return !d.lost.Contains(t.GTID), nil
}

// fillTrimmedGaps restores GTIDs that the replica has lost in a crash, by sending an empty
// transaction for each. The replica has already executed the original transactions, and they have
// been trimmed from the log. The empty transactions have no logical timestamps (last_committed and
// sequence_number), so the replica applies them one at a time, after all earlier transactions.
func (d *dump) fillTrimmedGaps(forgotten *gtid.Set) error {
	if forgotten.Empty() {
		return nil
	}
	d.s.logger.Info("transactions_not_repeated", "count", forgotten.Count(), "reason", "they have been trimmed, and the replica has later ones")
	now, id := time.Now(), d.s.o.ServerID
	for g := range forgotten.All() {
		b := queryevent.EmptyTransaction(g, id, now, uint32(d.out.pos))
		if err := d.out.write(b); err != nil {
			return err
		}
		if err := d.finishTxn(&entry.Txn{GTID: g, Size: uint64(len(b))}); err != nil {
			return err
		}
	}
	return nil
}
