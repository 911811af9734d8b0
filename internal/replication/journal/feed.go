package journal

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// StatementObserver receives the DDL statements in the log, in order, and in UTF-8 if they can be
// converted. It must not call the journal.
type StatementObserver interface {
	Observe(text string, mode sqltext.Mode)
	// Invalidate is called when the observer has missed statements, because they were skipped or
	// were too large for one log entry.
	Invalidate()
}

// StatementFeed passes each DDL statement in the log to an observer. The observer sees a statement
// before other goroutines can see the statement's GTID in the journal's executed set.
type StatementFeed struct {
	observer atomic.Pointer[StatementObserver]
	large    bool // the unfinished chunked transaction may be a DDL statement

	change      atomic.Pointer[func(Statement)]
	largeChange *Statement // the statement of the unfinished chunked transaction, if it has one
}

// OnChange arranges for f to be called from now on for each transaction that can change a
// definition or an account. Unlike Journal.OnStatement, it includes CREATE TABLE ... SELECT, and
// statements that span several log entries. The text of the latter is empty. f must not block or
// call the journal.
func (f *StatementFeed) OnChange(observe func(Statement)) { f.change.Store(&observe) }

// changeOf returns the statement with which a transaction can change a definition or an account, or
// nil if it has none. The argument holds the transaction's first events.
func changeOf(events []byte) *Statement {
	rest := binlog.AfterGTID(events)
	if !queryevent.IsStatement(events) {
		// CREATE TABLE ... SELECT is logged as BEGIN, CREATE TABLE and the rows.
		_, rest, _ = binlog.Cut(rest)
		h, body, _, err := binlog.Peek(rest)
		if _, text := queryevent.SplitBody(body); err != nil || h.Type != binlog.Query || !bytes.HasPrefix(text, []byte("CREATE ")) {
			return nil
		}
	}
	q, _ := queryevent.Parse(rest)
	return &Statement{Query: q}
}

func (f *StatementFeed) changed(g gtid.GTID, s *Statement) {
	if observe := f.change.Load(); observe != nil && s != nil {
		s.GTID = g
		(*observe)(*s)
	}
}

// Subscribe sets the observer.
func (f *StatementFeed) Subscribe(o StatementObserver) { f.observer.Store(&o) }

// Statement is a transaction that is logged as SQL text, such as DDL.
type Statement struct {
	queryevent.Query
	GTID     gtid.GTID
	Instance paxos.Instance
	// Began is the statement's start time, in whole seconds. Committed is its commit time, or zero
	// if the log does not record that time.
	Began, Committed time.Time
}

// statementOf decodes the events of a whole transaction. It returns false unless the transaction is
// logged as SQL text, as DDL is.
func statementOf(g gtid.GTID, events []byte) (Statement, bool) {
	if !queryevent.IsStatement(events) {
		return Statement{}, false
	}
	event, ok := queryevent.First(binlog.AfterGTID(events))
	if !ok {
		return Statement{}, false
	}
	q, _ := queryevent.Parse(event)
	committed, _ := binlog.CommitTime(events)
	return Statement{Query: q, GTID: g, Began: time.Unix(int64(event.Header().Timestamp), 0), Committed: committed}, true
}

func (f *StatementFeed) statement(s Statement) {
	if o := f.observer.Load(); o != nil {
		(*o).Observe(s.InUTF8())
	}
}

// firstChunk examines the start of a transaction that spans several log entries, and notes whether
// that transaction may be a statement such as DDL.
func (f *StatementFeed) firstChunk(events []byte) {
	_, complete := queryevent.First(binlog.AfterGTID(events))
	f.large = !complete || queryevent.IsStatement(events)
	f.largeChange = changeOf(events)
}

func (f *StatementFeed) lastChunk(g gtid.GTID) {
	f.changed(g, f.largeChange)
	if f.large {
		f.skipped()
	}
}

func (f *StatementFeed) skipped() {
	if o := f.observer.Load(); o != nil {
		(*o).Invalidate()
	}
}
