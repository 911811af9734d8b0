package replicator

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Statement is a statement that the import itself issues, and that all members apply.
type Statement struct {
	Schema, Text string
	// Rows, if not nil, holds row events that take the place of Text.
	Rows     []byte
	SQLMode  uint64
	TimeZone string
	// Client and Collation are collation IDs; 0 stands for utf8mb4.
	Client, Collation uint16

	atAbort bool // only such statements are executed once the import is being aborted
}

// injector assigns GTID numbers to the transactions that the import itself issues.
type injector struct {
	mu   sync.Mutex
	last int64 // the highest number that this process has proposed
}

var errVoidedWithOther = errors.New("the statement was voided together with an earlier transaction")

// execute writes each statement to the log as a separate transaction, and waits until this node's
// server has applied that transaction. This node must be the leader. If the servers reject a
// statement, the statement is voided, and the error is a *mysql.MySQLError. After any other error,
// it is unknown whether the statement took effect.
func (a *applier) execute(ctx context.Context, statements ...Statement) error {
	a.injector.mu.Lock()
	defer a.injector.mu.Unlock()
	for _, s := range statements {
		g, err := a.inject(ctx, s)
		if err == nil {
			err = a.outcome(ctx, g)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// inject proposes a statement to the replicated log as a new transaction, and returns the
// transaction's GTID. It waits until the transaction is in this node's copy of the log.
func (a *applier) inject(ctx context.Context, s Statement) (gtid.GTID, error) {
	st, _ := a.state()
	own, err := gtid.ParseUUID(st.Own)
	epoch, leads := a.o.Leads()
	switch {
	case err != nil || !leads || st.Aborting != s.atAbort || a.failure.persists():
		return gtid.GTID{}, errStateChanged
	case len(s.Schema) > math.MaxUint8 || len(s.TimeZone) > math.MaxUint8:
		return gtid.GTID{}, errors.New("the name of the database or time zone is too long")
	case len(journal.Voided(a.o.Journal).String()) > maxVoidedText/2:
		return gtid.GTID{}, errTooManyFailures
	}
	g := gtid.GTID{Source: gtid.Source{UUID: own}, GNO: a.injector.last + 1}
	for executed := a.o.Journal.Executed(); executed.Contains(g); {
		g.GNO++
	}
	a.injector.last = g.GNO
	now := time.Now()
	session := queryevent.Session{Schema: s.Schema, SQLMode: s.SQLMode, TimeZone: s.TimeZone, Client: s.Client, Collation: s.Collation}
	session.Effective = ddl.ParseText(s.Text, sqltext.Mode{}).Is(ddl.Alter, ddl.Event) // lets journal.Disabled track the effect of an ALTER EVENT
	event := queryevent.AppendIn(nil, session, s.Text, replicaID, now)
	if s.Rows != nil {
		event = append(queryevent.AppendIn(nil, session, "BEGIN", replicaID, now), s.Rows...)
		event = binlog.AppendEvent(event, binlog.Header{Timestamp: uint32(now.Unix()), Type: binlog.XID, ServerID: replicaID}, make([]byte, 8), 0)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	to := a.writer.newFeed(epoch, a.o.Self, fail)
	head := gtidEvent(binlog.Transaction{GTID: g, Statements: s.Rows == nil}, replicaID, now, uint64(len(event)))
	if err := to.add(g, append(head, event...), strings.NewReader(""), 0, binlogPos{}); err != nil {
		return g, err
	}
	return g, a.confirm(ctx, to)
}

// outcome waits until this node's server has applied a transaction, or until the transaction has
// been voided (canceled in the log).
func (a *applier) outcome(ctx context.Context, g gtid.GTID) error {
	for {
		have, err := a.o.Server.Executed(ctx)
		// A voided (canceled) transaction is applied as an empty one, so its GTID appears in the
		// executed set too. Check for voiding only after reading that set. In the opposite order, a
		// transaction that is voided between the two steps would be reported as applied.
		if journal.Voided(a.o.Journal).Contains(g) {
			s, _ := a.o.Journal.Settings()
			r := refusalKey.Get(s)
			if r.GTID != g.String() {
				return errVoidedWithOther
			}
			return &mysql.MySQLError{Number: r.Errno, Message: r.Error}
		}
		if err != nil || have.Contains(g) {
			return err
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil && !journal.Voided(a.o.Journal).Contains(g) {
			return fmt.Errorf("wait for the statement to be applied: %w", err)
		}
	}
}
