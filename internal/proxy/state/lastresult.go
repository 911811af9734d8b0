package state

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// lastResult holds the values that LAST_INSERT_ID(), FOUND_ROWS(), ROW_COUNT() and SHOW WARNINGS
// return about earlier statements. Some of these values cannot be set on another server, and most
// are never read. A session therefore migrates even if it loses such a value, and only a statement
// that reads a lost value is refused.
type lastResult struct {
	insertID, foundRows uint64
	rowCount            int64
	ids                 idHistory
	// unknown and lost are sets of flags. Each flag stands for one value, for example
	// statement.ReadsFoundRows for FOUND_ROWS(). An unknown value exists on the server, but the
	// proxy has not read it. A lost value was not carried over to the current server in a
	// migration.
	unknown, lost statement.Effects
	// pendingFoundRows is set after a failed query. The server remembers how many rows that query had
	// found. FOUND_ROWS() does not return this count yet, but may return it after a later
	// statement.
	pendingFoundRows bool
	// ranOnFollower is set if the last statement ran on a follower, and the master's session does not
	// have that statement's FOUND_ROWS() and ROW_COUNT() yet; see Session.CatchUp.
	ranOnFollower bool
	warned        *warnedQuery // that statement, if the master's session lacks its warnings

	// conditions holds the rows that the proxy adds to the result of SHOW WARNINGS. These rows are
	// warnings from the session's previous server, and the proxy's warnings about statements that
	// it has rewritten. The flag captured is true if the rows include every warning that the
	// current server lacks, so that SHOW WARNINGS is complete.
	conditions [][]byte
	captured   bool
	// warnings is the warning count of the last statement. MySQL repeats that count in its
	// responses to commands such as COM_PING. The flag "repeat" is true if the current server would
	// send a different count, for example after a migration. The proxy then writes the recorded
	// count into those responses.
	warnings uint16
	repeat   bool
	// replacement is the error that the client got for the last statement in place of the server's
	// error. It is set only while the server's diagnostics area still holds a different error.
	replacement *wire.Error
}

// maxFoundRows is the largest value of FOUND_ROWS() that the proxy restores. The limit exists
// because a larger value takes proportionally longer to restore.
const maxFoundRows = 10_000

// afterReset returns the values that survive COM_RESET_CONNECTION.
func (l *lastResult) afterReset() lastResult {
	return lastResult{foundRows: l.foundRows, pendingFoundRows: l.pendingFoundRows,
		unknown: l.unknown & statement.ReadsFoundRows, lost: l.lost & statement.ReadsFoundRows}
}

// overwritten records that a statement has set the given values, such as FOUND_ROWS(), on the
// current server. If a migration had lost these values, they no longer count as lost.
func (l *lastResult) overwritten(values statement.Effects) { l.lost &^= values }

func (l *lastResult) setRowCount(n int64) {
	l.rowCount = n
	l.overwritten(statement.ReadsRowCount)
}

// setDiagnostics records that a statement has replaced the contents of the diagnostics area. The
// parameter count is the number of warnings from the server, and notices holds the proxy's
// additional warnings.
func (l *lastResult) setDiagnostics(count uint16, notices []string) {
	l.overwritten(statement.ReadsDiagnostics)
	l.replacement = nil
	l.warned = nil
	l.conditions = nil
	l.captured = false
	l.warnings = count + uint16(len(notices))
	l.repeat = len(notices) > 0
	l.unknown &^= statement.ReadsDiagnostics
	if count > 0 {
		l.unknown |= statement.ReadsDiagnostics
	}
	for _, text := range notices {
		code := strconv.Itoa(wire.CodeSignalWarning)
		l.conditions = append(l.conditions, wire.AppendString(wire.AppendString(wire.AppendString(nil, "Warning"), code), text))
	}
}

// raiseReplacement makes SHOW WARNINGS agree with the error that the client got, after the proxy
// has replaced the server's error with its own. It raises the proxy's error in the server with
// SIGNAL.
func (l *lastResult) raiseReplacement(server server) error {
	if l.replacement == nil {
		return nil
	}
	text := signalText(l.replacement)
	l.replacement = nil
	return UnlessRefused(server.exec(text))
}

// apply records how an executed statement affects LAST_INSERT_ID() and FOUND_ROWS().
func (l *lastResult) apply(s *statement.Statement, result outcome) {
	switch s.Kind {
	case statement.Call, statement.Execute, statement.Compound:
		l.forgetInsertID()
	case statement.Insert:
		if result != succeeded || s.Loads {
			l.forgetInsertID()
		}
	case statement.Select:
		if result == succeeded {
			l.overwritten(statement.ReadsFoundRows)
			l.pendingFoundRows = false
		}
	}
	if s.Effects&statement.SetsInsertID != 0 {
		l.forgetInsertID()
	}
	if s.Effects&statement.ReadsData != 0 || s.Kind == statement.Select || s.Kind == statement.Diagnostics { // SHOW COUNT(*) WARNINGS is a query
		l.unknown |= statement.ReadsFoundRows
		l.pendingFoundRows = l.pendingFoundRows || result != succeeded
	}
}

// capture asks the server for the values, such as FOUND_ROWS(), that the proxy does not know. The
// queries overwrite those values in the server. Use lastResult.reinstate to set them again.
func (l *lastResult) capture(server server) error {
	_, err := l.captureWith(server)
	return err
}

// captureWith is like capture, and also returns the values of further SQL expressions.
func (l *lastResult) captureWith(server server, expressions ...string) ([]string, error) {
	if err := l.raiseReplacement(server); err != nil {
		return nil, err
	}
	if l.unknown&statement.ReadsDiagnostics != 0 {
		r, err := server.query("SHOW WARNINGS LIMIT 65535")
		if err != nil {
			return nil, err
		}
		l.conditions, l.captured = append(r.Rows, l.conditions...), l.lost&statement.ReadsDiagnostics == 0
		l.unknown, l.lost = l.unknown&^statement.ReadsDiagnostics, l.lost|statement.ReadsDiagnostics
	}
	values, err := server.values(append([]string{"LAST_INSERT_ID()", "FOUND_ROWS()"}, expressions...)...)
	if err != nil {
		return nil, err
	}
	if l.insertID, err = strconv.ParseUint(values[0], 10, 64); err == nil {
		l.foundRows, err = strconv.ParseUint(values[1], 10, 64)
	}
	if err != nil {
		return nil, fmt.Errorf("read the last result: %w: %w", err, protocol.ErrProtocol)
	}
	l.unknown = 0
	if l.insertID != 0 { // after a migration has lost LAST_INSERT_ID(), the server returns 0; a nonzero ID is therefore newer, and valid
		l.overwritten(statement.ReadsInsertID)
	}
	if l.lost&statement.ReadsInsertID == 0 {
		l.ids = idHistory{first: l.insertID}
	}
	return values[2:], nil
}

// unrestorable returns the current values that lastResult.reinstate cannot set again.
func (l *lastResult) unrestorable() statement.Effects {
	values := l.unknown & statement.ReadsDiagnostics
	if l.rowCount > 0 {
		values |= statement.ReadsRowCount
	}
	return values
}

// abandon is called when the session has left its server. It marks as lost all values that the
// proxy had not read from that server.
func (l *lastResult) abandon() {
	l.ranOnFollower = false
	if l.pendingFoundRows {
		l.unknown |= statement.ReadsFoundRows
	}
	if l.lost, l.unknown = l.lost|l.unknown, 0; l.lost&statement.ReadsInsertID != 0 {
		l.insertID = 0
	}
}

func (l *lastResult) restoreFoundRows(server server) error {
	if l.foundRows > maxFoundRows {
		l.lost |= statement.ReadsFoundRows
	}
	if l.lost&statement.ReadsFoundRows != 0 {
		return nil
	}
	query := fmt.Sprintf("1 LIMIT %d", l.foundRows)
	if l.foundRows > 1 { // produce the count without returning rows: FOUND_ROWS() includes the rows that the LIMIT offset skips
		query = fmt.Sprintf("n FROM %s LIMIT %d, 1", rowSource(l.foundRows), l.foundRows)
	}
	err := server.exec(SelectClause + query)
	if refused(err) {
		l.lost, err = l.lost|statement.ReadsFoundRows, nil
	}
	return err
}

// rowSource returns a table expression with the given positive number of rows.
func rowSource(rows uint64) string {
	return fmt.Sprintf("JSON_TABLE(CONCAT(_utf8mb4'[0', REPEAT(_utf8mb4',0', %d), _utf8mb4']'), _utf8mb4'$[*]' COLUMNS (n FOR ORDINALITY)) j", rows-1)
}

// exec runs a statement that restores the given values. If the account has used up MAX_QUERIES_PER_HOUR, they are
// lost instead: the client's next statement then gets the server's error.
func (l *lastResult) exec(server server, text string, values statement.Effects) error {
	err := server.exec(text)
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeUserLimit {
		l.lost |= values
		return nil
	}
	return err
}

// restoreRowCount restores ROW_COUNT(). A positive count cannot be restored, and is marked as lost
// instead. The caller must first run a command that sets ROW_COUNT() to 0, such as SET or COM_PING.
func (l *lastResult) restoreRowCount(server server) error {
	l.repeat = true
	if l.rowCount < 0 {
		return l.exec(server, "SHOW WARNINGS LIMIT 0", statement.ReadsRowCount|statement.ReadsDiagnostics)
	}
	if l.rowCount > 0 {
		l.lost |= statement.ReadsRowCount
	}
	return nil
}

// reinstate sets values such as FOUND_ROWS() in the server again, after the proxy's own queries
// have overwritten them. It uses the values that lastResult.capture has read.
func (l *lastResult) reinstate(server server) error {
	if err := l.restoreFoundRows(server); err != nil {
		return err
	}
	if l.lost&statement.ReadsFoundRows == 0 && l.resumeAfterQuery(l.foundRows) {
		return nil
	}
	if err := l.exec(server, clearDiagnostics, statement.ReadsDiagnostics); err != nil {
		return err
	}
	return l.restoreRowCount(server)
}

// resumeAfterQuery reports whether the proxy's last statement, a query that has found the given
// number of rows, has left the server as reinstate would.
func (l *lastResult) resumeAfterQuery(rows uint64) bool {
	same := l.rowCount < 0 && (l.foundRows == rows || l.lost&statement.ReadsFoundRows != 0)
	l.repeat = l.repeat || same
	return same
}

// reinstateWith is like reinstate, but also restores a ROW_COUNT() of 1, by selecting a user variable into itself.
// FOUND_ROWS() cannot be 0 after that query.
func (l *lastResult) reinstateWith(server server, variable string) error {
	if l.rowCount != 1 {
		return l.reinstate(server)
	}
	rows := l.foundRows
	if rows == 0 || rows > maxFoundRows {
		rows = 1
		l.lost |= statement.ReadsFoundRows
	}
	v := "@" + sqltext.Name(variable)
	query := fmt.Sprintf("%s%s FROM %s LIMIT %d, 1 INTO %s", SelectClause, v, rowSource(rows), rows-1, v)
	return l.exec(server, query, statement.ReadsRowCount|statement.ReadsFoundRows)
}

// warningsLost is the warning that takes the place of those that were lost.
var warningsLost = wire.Error{
	Code: wire.CodeSignalWarning, State: "01000",
	Message: "phxsql: any warnings of the previous statement were lost when the master changed",
}

// admitShowWarnings raises warningsLost unless the statement's result would be complete. SHOW WARNINGS must never fail:
// drivers send it on their own after a statement, and report its error as that statement's.
func (l *lastResult) admitShowWarnings(server server, kind statement.Kind) error {
	if l.lost&statement.ReadsDiagnostics == 0 || (kind == statement.ShowWarnings && l.captured) {
		return nil
	}
	return UnlessRefused(server.exec(signalText(&warningsLost)))
}

// admit returns an Obstacle if a command reads a value, such as FOUND_ROWS(), that was lost in a
// migration.
func (l *lastResult) admit(reads statement.Effects) error {
	for _, v := range []struct {
		effect statement.Effects
		name   string
	}{
		{statement.ReadsInsertID, "LAST_INSERT_ID()"},
		{statement.ReadsFoundRows, "FOUND_ROWS()"},
		{statement.ReadsRowCount, "ROW_COUNT()"},
		{statement.ReadsDiagnostics, "the list of warnings"},
	} {
		if reads&l.lost&v.effect != 0 {
			return lostValue(v.name)
		}
	}
	return nil
}
