package source

import (
	"context"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Alters applies ALTER TABLE statements to the replica while the master is still executing them;
// see package alter.
//
// A Source calls these methods in log order. Whenever the replica reconnects, the calls start again
// from an earlier log position. The parameter "given" holds the GTIDs that the replica has executed
// or has been sent. Arguments are valid only during a call. Only the method Applied may block.
type Alters interface {
	// Notice delivers the text of a log entry of kind entry.Alter. Such an entry holds no
	// transaction. It tells followers about an ALTER TABLE that they run concurrently with the
	// master. Notice is not called if the replica has already executed a transaction that follows
	// the entry in the log.
	Notice(at paxos.Instance, text []byte, given *gtid.Set)
	// NewEpoch reports that a new epoch has begun, so no more statements from an earlier master
	// will arrive.
	NewEpoch(at paxos.Instance)
	// Statement is called before the Source sends a transaction that consists of one statement. If
	// the returned channel is not nil, the Source waits until the channel is closed.
	Statement(g gtid.GTID, events []byte, given *gtid.Set) <-chan struct{}
	// Active reports whether the replica is executing an announced statement, or is about to.
	Active() bool
	// Applied reports whether the replica has already executed the statement with GTID g,
	// concurrently with the master. If so, only the GTID remains to be sent.
	Applied(ctx context.Context, g gtid.GTID) (bool, error)
}

// appliedEarly reports whether the replica has already executed a transaction's statement. This is
// the case for an ALTER TABLE that the replica ran concurrently with the master. If the replica is
// still running the statement, appliedEarly waits for it.
func (d *dump) appliedEarly(t *transaction) (bool, error) {
	if d.s.o.Alters == nil || !t.statement {
		return false, nil
	}
	if done := d.s.o.Alters.Statement(t.GTID, t.events, d.sent); done != nil {
		if err := d.idleUntil(done); err != nil {
			return false, err
		}
	}
	return d.s.o.Alters.Applied(d.ctx, t.GTID)
}

// ServeTransaction is like Source.Serve, but acts as a MySQL source whose binary log holds a single
// transaction. It uses only the account, the server identity and the logger from the options.
func ServeTransaction(ctx context.Context, ln net.Listener, events []byte, o Options) error {
	s := New(nil, nil, o)
	s.only = events
	return s.Serve(ctx, ln)
}

// sendOnly sends the single transaction of ServeTransaction. If a replica reconnects and receives
// the transaction again, the replica recognizes the GTID and skips the transaction.
func (d *dump) sendOnly() error {
	if err := d.begin(); err != nil {
		return err
	}
	if err := d.out.write(d.s.only); err != nil {
		return err
	}
	return d.idleUntil(nil)
}
