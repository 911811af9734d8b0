package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// This file has what follows a query on a follower. The master gets at most one statement in place of the query:
// that of Offload.Join, or later that of Session.CatchUp.

// MaxRows is the largest number of rows that a query on a follower may find. For a larger result,
// the proxy could not reproduce FOUND_ROWS() in the session on the master; see Session.CatchUp.
const MaxRows = maxFoundRows

// Answer is a follower's response to a query.
type Answer struct {
	*protocol.Response
	foundRows uint64
}

// deprecations are the codes of warnings that depend only on a query's text, such as that for the operator BINARY.
// The master raises the same warnings if it prepares the text.
var deprecations = []string{
	"1287", "1681", // ER_WARN_DEPRECATED_SYNTAX, and the same without a replacement
	"3719", "3720", "3778", // ER_DEPRECATED_UTF8_ALIAS, ER_DEPRECATED_NATIONAL, ER_WARN_DEPRECATED_UTF8MB3_COLLATION
}

// Examine completes a follower's successful response. It returns a reason if the master must run the query instead.
func (o *Offload) Examine(follower Conn, r *protocol.Response) (Answer, placement.Reason, error) {
	a, server := Answer{r, uint64(len(r.Rows))}, server{follower, o.command.session.caps}
	if r.Result.Warnings > 0 {
		if o.InTransaction() || o.command.Code() != wire.ComQuery {
			return a, placement.Warning, nil
		}
		warnings, err := server.query("SHOW WARNINGS LIMIT 65535")
		if err != nil {
			return a, "", err
		}
		if len(warnings.Rows) != int(r.Result.Warnings) || slices.ContainsFunc(warnings.Rows, dependsOnData) {
			return a, placement.Warning, nil
		}
	}
	if o.SkipsRows {
		values, err := server.values("FOUND_ROWS()")
		if err == nil {
			a.foundRows, err = strconv.ParseUint(values[0], 10, 64)
		}
		if err != nil {
			return a, "", err
		}
	}
	if a.foundRows > MaxRows {
		return a, placement.LargeResult, nil
	}
	return a, "", nil
}

// dependsOnData reports whether a row of SHOW WARNINGS may depend on more than the query's text.
func dependsOnData(row []byte) bool {
	fields := protocol.Fields(row)
	return len(fields) != 3 || !slices.Contains(deprecations, string(fields[1]))
}

// Join does on the master what must happen before the client gets a follower's answer, in at most one statement:
//
//   - In a transaction, it reproduces the query's side effects: it starts the transaction, establishes the
//     snapshot, and acquires the metadata locks on the query's tables.
//   - For the first query on a connection to a follower, it compares the identities of the two sessions.
//
// Call it only after the query has succeeded, because a failed query might have had none of these
// effects. The argument "floor" is a log position that the master must already have committed.
//
// Join returns a reason if the query must run on the master after all. A *wire.Error means that the
// master has refused the statement.
func (o *Offload) Join(master Conn, m *Mirror, a Answer, floor uint64) (placement.Reason, error) {
	c, s := o.command, o.command.session
	if !o.InTransaction() && m.unverified == nil {
		return "", nil
	}
	server := server{master, s.caps}
	columns, rows := "1", a.foundRows
	if m.unverified != nil {
		columns, rows = identityColumns, max(rows, 1)
	}
	text := o.joinText(columns, rows)
	if len(text) >= wire.MaxPayload/2 {
		return placement.Protocol, nil
	}
	if err := s.flushBeforeQuery(server); err != nil {
		return "", restoreFailed(err)
	}
	floor = cmp.Or(o.Floor(), floor)
	r, err := server.query(text)
	s.last.ranOnFollower, s.last.lost = false, s.last.lost|statement.ReadsFoundRows
	if refusal, ok := errors.AsType[*wire.Error](err); ok {
		s.trackers.pending, s.split.snapshot = true, snapshot{uncertain: true}
		s.tx.failed(c, refusal.Code)
	}
	if err != nil {
		return "", err
	}
	if o.InTransaction() {
		s.absorb(&r.Result, nil)
		s.split.snapshot = snapshot{floor: floor}
		if s.tx.status&wire.StatusReadOnlyTransaction == 0 {
			return placement.Transaction, nil
		}
	}
	if m.unverified != nil && (len(r.Rows) != 1 || !slices.Equal(r.Rows[0], m.unverified)) {
		return placement.Login, nil
	}
	m.unverified = nil
	o.settled = rows == a.foundRows && r.Result.Warnings == 0 && a.Result.Warnings == 0
	return "", nil
}

// joinText returns the statement of Join. It sets FOUND_ROWS() to rows, and returns one row unless that is 0.
func (o *Offload) joinText(columns string, rows uint64) string {
	limit, counter := " LIMIT 1", ""
	if rows > 1 { // FOUND_ROWS() includes the rows that the offset skips
		limit, counter = fmt.Sprintf(" LIMIT %d, 1", rows-1), rowSource(rows)
	}
	if !o.InTransaction() && counter == "" {
		return SelectClause + columns + limit
	}
	if !o.InTransaction() {
		return SelectClause + columns + " FROM " + counter + limit
	}
	// Reading an InnoDB table makes the transaction take its snapshot. This query reads such a
	// table through a view that every account may use. The client's query is a subquery. The
	// server opens the subquery's tables, which acquires their metadata locks, and the optimizer
	// then removes the subquery.
	from, none := "information_schema.character_sets", ""
	if counter != "" {
		from += " STRAIGHT_JOIN " + counter
	}
	if rows == 0 {
		none = " AND maxlen = 0"
	}
	c := o.command
	return "SELECT " + columns + " FROM " + from + " WHERE (TRUE OR EXISTS " + statement.AsSubquery(c.Text, c.Mode) + ")" + none + limit
}

// flushBeforeQuery keeps the state change reports that the result of a query would carry. A result that ends with
// an EOF packet leaves them pending.
func (s *Session) flushBeforeQuery(server server) error {
	if s.caps&wire.CapDeprecateEOF == 0 {
		return nil
	}
	return s.flush(server)
}

// Finish records that a follower has executed the query, and returns the packets for the client.
func (o *Offload) Finish(a Answer) []byte {
	s, l := o.command.session, &o.command.session.last
	if p := o.command.prepared; p != nil {
		p.executed = true
		if p.parameters > 0 {
			p.types, p.unbound = slices.Clone(o.types), true
		}
	}
	if o.command.mayNameTable() {
		s.tx.work = someWork
	}
	l.setRowCount(-1)
	l.setDiagnostics(a.Result.Warnings, nil)
	if a.Result.Warnings > 0 {
		l.warned = &warnedQuery{o.command.Text, a.Result.Warnings}
	}
	l.overwritten(statement.ReadsFoundRows)
	l.foundRows = a.foundRows
	l.pendingFoundRows = false
	l.ranOnFollower = !o.settled
	l.unknown = l.unknown &^ statement.ReadsFoundRows
	last := len(a.Payloads) - 1
	ends := []int{last}
	if s.caps&wire.CapDeprecateEOF == 0 { // another EOF packet precedes the rows
		ends = append(ends, last-len(a.Rows)-1)
	}
	for _, i := range ends {
		a.Payloads[i] = protocol.WithStatus(a.Payloads[i], sessionStatus|wire.StatusStateChanged, s.Status())
	}
	return a.Packets()
}

// warnedQuery is a query that has raised deprecation warnings on a follower.
type warnedQuery struct {
	text  string
	count uint16
}

// CatchUp is like Session.CatchUp, before the command is sent to the master. It omits the warnings if the command
// discards them unread, and reports whether it has had to raise them.
func (c *Command) CatchUp(conn Conn) (raised bool, err error) {
	l := &c.session.last
	switch code := c.Code(); {
	case code == wire.ComReset, code == wire.ComChangeUser, code == wire.ComStmtPrepare:
		l.warned = nil
	case len(c.Analysis.Statements) > 0 && c.Analysis.Effects&statement.ReadsDiagnostics == 0:
		l.warned = nil
	}
	raised = l.ranOnFollower && l.warned != nil
	return raised, c.session.CatchUp(conn)
}

// CatchUp updates the client's session on the master after a query has run on a follower. It sets
// FOUND_ROWS(), ROW_COUNT() and the diagnostics area to the values of that query. It must be called
// before the master is sent any command that has a response.
func (s *Session) CatchUp(conn Conn) error {
	l, server := &s.last, server{conn, s.caps}
	if !l.ranOnFollower {
		return nil
	}
	err := s.flushBeforeQuery(server)
	if err == nil {
		err = l.restoreFoundRows(server)
	}
	if err == nil && l.lost&statement.ReadsFoundRows != 0 { // the server has refused the query
		err = l.reinstate(server)
	}
	if err == nil && l.warned != nil {
		err = l.raiseWarnings(server)
	}
	l.ranOnFollower = err != nil
	return restoreFailed(err)
}

// raiseWarnings fills the server's diagnostics area with the warnings of lastResult.warned, without executing it.
func (l *lastResult) raiseWarnings(server server) error {
	r, err := server.do(append([]byte{wire.ComStmtPrepare}, l.warned.text...))
	if err != nil || r.PrepareWarnings() != l.warned.count { // for example, its table was dropped
		l.lost |= statement.ReadsDiagnostics
	}
	if err == nil {
		err = server.closeStatement(r.Statement)
	}
	if err = UnlessRefused(err); err != nil {
		return err
	}
	l.warned = nil
	return l.restoreRowCount(server)
}

// KeepAlive prevents the session on the master from reaching wait_timeout while the session's
// queries run on followers. The parameter idle is the time since the master's last response. If
// that time is at least 1% of wait_timeout, KeepAlive pings the master and returns true. Call
// KeepAlive only while the session's current query is being run on a follower.
func (s *Session) KeepAlive(conn Conn, idle time.Duration) (bool, error) {
	value, _ := s.Variable("wait_timeout")
	if seconds, _ := strconv.Atoi(value); idle < time.Duration(seconds)*time.Second/100 {
		return false, nil
	}
	s.trackers.pending = true
	return true, restoreFailed(s.flush(server{conn, s.caps}))
}
