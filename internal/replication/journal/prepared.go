package journal

import (
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/paxos"
)

// A replica without its own binary log does not persist the GTID of an XA PREPARE. At a restart,
// the replica rolls back the prepared rows, because no binary log records them as prepared. In
// contrast, the decision (XA COMMIT or XA ROLLBACK) is persisted with its GTID, like any commit.
//
// A replica can therefore lack an XA PREPARE although it has later transactions. There are two
// cases. If the replica has the decision, the XA transaction is complete, and resending its rows
// would stop replication or change the data. If the replica lacks the decision, the prepared rows
// are gone and must be resent. Resending is safe, because the later transactions cannot have
// touched the rows that the XA transaction had locked.
//
// On a master, both the XA PREPARE and the decision survive a restart with their GTIDs, so a master
// never lacks an XA PREPARE in this way.

// undecided is the state of a log scan that finds the prepared XA transactions that a replica has
// rolled back at a restart. The scan recognizes such a transaction by the replica's GTID set: the
// set has later transactions, but neither the XA PREPARE nor its XA COMMIT or XA ROLLBACK. Memory
// use grows with the number of these transactions, not with the length of the log.
type undecided struct {
	gaps gaps
	xa   queryevent.XAReader

	open map[string]gtid.GTID // by XID, the XA PREPAREs that the replica lacks and is not known to have committed or rolled back
	set  *gtid.Set
}

// findUndecided returns the GTIDs of the XA PREPAREs that must be sent to a replica again, because
// the replica has neither the XA PREPARE nor its XA COMMIT or XA ROLLBACK. It scans the log from
// the given checkpoint to the replica's last transaction. The replica must have executed all
// transactions before that checkpoint.
func findUndecided(log Log, at checkpoint, have, ordered, voided *gtid.Set) (*gtid.Set, error) {
	u := undecided{
		gaps: newGaps(have, ordered, at.executed),
		open: map[string]gtid.GTID{}, set: &gtid.Set{},
	}
	defer u.xa.Close()
	w := walk{log: log, classifier: at.classifier, voided: voided}
	for i, end := at.next, log.Chosen(); i <= end && u.gaps.within(); i++ {
		if err := w.step(i, u.pass); err != nil {
			return nil, fmt.Errorf("find XA commits and rollbacks at instance %d: %w", i, err)
		}
	}
	for _, g := range u.open {
		u.set.Add(g)
	}
	return u.set, nil
}

func (u *undecided) pass(g gtid.GTID, events io.Reader) error {
	has := u.gaps.has(g)
	id, kind, err := u.xa.Read(events)
	if err != nil {
		return err
	}
	switch kind {
	case queryevent.XAPrepared, queryevent.XAOnePhase:
		// An XID can be reused only after the earlier transaction with that XID has ended. If the
		// XID is still in u.open, the replica lacks the XA COMMIT or XA ROLLBACK of that earlier
		// transaction. The earlier XA PREPARE must then be sent again.
		if old, ok := u.open[id]; ok {
			u.set.Add(old)
			delete(u.open, id)
		}
		if kind == queryevent.XAPrepared && !has {
			u.open[id] = g
		}
	case queryevent.XADecided:
		if has {
			delete(u.open, id)
		}
	}
	return nil
}

// xaMark is a transaction's effect on the set of prepared XA transactions.
type xaMark struct {
	id   string
	kind queryevent.XAKind
	at   paxos.Instance // the first instance of the transaction
}

// openXA holds the prepared, undecided XA transactions. It is guarded by the journal's mu.
type openXA struct {
	open map[string]paxos.Instance // first instance of each undecided XA transaction, by XID
}

// decide updates the set of prepared XA transactions. An XA PREPARE in the list adds its XID to the
// set, and an XA COMMIT or XA ROLLBACK removes its XID.
func (x *openXA) decide(marks []xaMark) {
	for _, m := range marks {
		if m.kind == queryevent.XAPrepared {
			x.open[m.id] = m.at
		} else {
			delete(x.open, m.id)
		}
	}
}

// undecided returns the instance at which the oldest undecided XA transaction begins, or 0 if no XA
// transaction is undecided.
func (x *openXA) undecided() paxos.Instance {
	var first paxos.Instance
	for _, at := range x.open {
		if first == 0 || at < first {
			first = at
		}
	}
	return first
}
