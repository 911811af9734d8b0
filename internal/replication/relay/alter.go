package relay

import (
	"context"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// Alters applies ALTER TABLE statements to the replica while the master executes them; see package
// alter. A Source calls it in log order, and rewinds whenever the replica reconnects. The parameter
// given holds the transactions that the replica has executed or has been sent. Arguments are valid
// only during a call, and only Applied may block.
type Alters interface {
	// Notice delivers a notice of kind entry.Alter.
	Notice(at paxos.Instance, text []byte, given *gtid.Set)
	// NewEpoch reports that no statement of an earlier master can follow.
	NewEpoch(at paxos.Instance)
	// Statement reports a transaction that is a statement, before it is sent. The Source waits until
	// the returned channel, unless it is nil, is closed.
	Statement(g gtid.GTID, events []byte, given *gtid.Set) <-chan struct{}
	// Applied reports whether the replica has the effects of that statement, and lacks only its GTID.
	Applied(ctx context.Context, g gtid.GTID) (bool, error)
}

// appliedEarly reports whether a transaction is a statement that Alters has applied.
func (d *dump) appliedEarly(t *entry.Txn, events []byte) (bool, error) {
	if d.s.o.Alters == nil || !queryevent.IsStatement(events) {
		return false, nil
	}
	if err := d.flush(); err != nil {
		return false, err
	}
	if done := d.s.o.Alters.Statement(t.GTID, events, d.given); done != nil {
		if err := d.idleUntil(done); err != nil {
			return false, err
		}
	}
	return d.s.o.Alters.Applied(d.ctx, t.GTID)
}

// idleUntil flushes buffered events, and then sends only heartbeats until done is closed.
func (d *dump) idleUntil(done <-chan struct{}) error {
	var beat <-chan time.Time
	if d.period > 0 {
		t := time.NewTicker(d.period)
		defer t.Stop()
		beat = t.C
	}
	err := d.flush()
	for err == nil {
		select {
		case <-done:
			return nil
		case <-d.ctx.Done():
			err = d.ctx.Err()
		case <-beat:
			err = d.heartbeat()
		}
	}
	return err
}

// ServeTransaction acts as a MySQL source whose binary log holds one transaction, like Source.Serve.
// Of the options, it uses the account, the server's identity and the logger.
func ServeTransaction(ctx context.Context, ln net.Listener, events []byte, o SourceOptions) error {
	s := NewSource(nil, nil, o)
	s.only = events
	return s.Serve(ctx, ln)
}

// sendOnly is the dump of ServeTransaction. A replica that reconnects skips the transaction by its GTID.
func (d *dump) sendOnly() error {
	if err := d.begin(); err != nil {
		return err
	}
	if err := d.out.write(d.s.only); err != nil {
		return err
	}
	return d.idleUntil(nil)
}
