package replaydiff

import (
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

// Error codes. The last one stands for any failure of a connection.
const (
	codeShutdown     = 1053
	codeNoSuchThread = 1094
	codeUnknown      = 1105
	codeDeadlock     = 1213
	codeInterrupted  = 1317
	codeLost         = 2013
)

// response is an error, a result set or an OK packet.
type response struct {
	code         uint16
	message      string
	rows         [][]string
	affected, id int64
	probe        probeResult
	unprepared   bool // the error is that of COM_STMT_PREPARE, so nothing was executed
}

// probeResult is the outcome of the read that an orderly client sends before the ROLLBACK of a transaction that was open
// at the fault. Without that read, the tally could not tell whether the transaction has continued.
type probeResult int

const (
	notProbed probeResult = iota
	probePassed
	probeRefused
)

// event is the execution of a step.
type event struct {
	response
	step           int
	reported       int64 // the value of the argument reportedID
	sent, received time.Time
	// began and ended are logical times, which each statement and the fault advance. They differ after a lock wait.
	began, ended int
}

// Result is all that the clients of a run have seen.
type Result struct {
	schedule *Schedule
	events   []*event // in the order of sending
	fault    int      // the logical time of the fault
	atFault  []position
	rows     [][]string // the final rows, each preceded by its table's name
	failure  error      // why the run has not ended
}

// position is the state of a session at the fault.
type position struct {
	open, wrote, waiting bool
	empty                bool // the open transaction has done nothing, so it must continue
	snapshot             bool // it may have a snapshot
	locked               bool // it may hold a row lock that its client has asked for
	// deadlocked means that a deadlock has rolled a transaction back, and that only errors have followed. An error has
	// no status flags, so the proxy may report that rollback again.
	deadlocked bool
}

// sinceFault returns the events of a session that have ended since the fault.
func (r *Result) sinceFault(session int) (events []*event) {
	for _, e := range r.events {
		if r.schedule.steps[e.step].session == session && e.ended >= r.fault {
			events = append(events, e)
		}
	}
	return events
}

// next returns a session's first response since the fault, or nil.
func (r *Result) next(session int) *event {
	if events := r.sinceFault(session); len(events) > 0 {
		return events[0]
	}
	return nil
}

func failure(err error) response {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return response{code: e.Number, message: e.Message}
	}
	return response{code: codeLost, message: err.Error()}
}

// errorResponse returns the response to a command that has no result.
func errorResponse(err error) response {
	if err != nil {
		return failure(err)
	}
	return response{}
}

func okResponse(result sql.Result, err error) (r response) {
	if err != nil {
		return failure(err)
	}
	r.affected, _ = result.RowsAffected() // the driver has both values
	r.id, _ = result.LastInsertId()
	return r
}

func rowsResponse(rows *sql.Rows, err error) response {
	if err != nil {
		return failure(err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return failure(err)
	}
	r := response{rows: [][]string{}}
	for rows.Next() {
		row := make([]string, len(columns))
		targets := make([]any, len(columns))
		for i := range row {
			targets[i] = (*cell)(&row[i])
		}
		if err := rows.Scan(targets...); err != nil {
			return failure(err)
		}
		r.rows = append(r.rows, row)
	}
	if err := rows.Err(); err != nil {
		return failure(err)
	}
	return r
}

// warningsResponse reduces the rows of SHOW WARNINGS to their levels and codes, because a message can contain the name
// of its run or a generated ID. The last message becomes that of the response.
func warningsResponse(rows *sql.Rows, err error) response {
	const messageColumn = 2
	r := rowsResponse(rows, err)
	for i, row := range r.rows {
		if len(row) > messageColumn {
			r.message = row[messageColumn]
			r.rows[i] = row[:messageColumn]
		}
	}
	return r
}

// cell is a value as text.
type cell string

// Scan implements sql.Scanner.
func (c *cell) Scan(value any) error {
	switch v := value.(type) {
	case nil:
		*c = "NULL"
	case []byte:
		*c = cell(v)
	default:
		*c = cell(fmt.Sprint(v))
	}
	return nil
}

func (r response) closed() bool { return r.code == codeLost || r.code == codeShutdown }

// deadlocked reports whether InnoDB has rolled the transaction back.
func (r response) deadlocked() bool {
	return r.code == codeDeadlock && r.message == "Deadlock found when trying to get lock; try restarting transaction"
}

// rolledBack reports whether the proxy has rolled the transaction back.
func (r response) rolledBack() bool { return r.code == codeDeadlock && !r.deadlocked() }

func (r response) lostValue() bool {
	return r.code == codeUnknown && strings.Contains(r.message, "[lost_value]")
}

// lostWarnings reports whether the result of SHOW WARNINGS says that the warnings were lost.
func (r response) lostWarnings() bool {
	return len(r.rows) == 1 && r.rows[0][0] == "Warning" && strings.Contains(r.message, "phxsql") && strings.Contains(r.message, "lost")
}

// lostCache reports whether the session has ended because the fault has preceded the saving of a trigger's variable.
func (r response) lostCache() bool {
	return r.code == codeShutdown && strings.Contains(r.message, "[lost_value] the statement may read @cached")
}

// committedWithoutResult reports whether the proxy knows only that the statement has committed.
func (r response) committedWithoutResult() bool {
	return (r.code == codeUnknown && strings.Contains(r.message, "not repeat") && !r.lostValue()) ||
		(r.code == codeShutdown && strings.Contains(r.message, "the statement had committed"))
}

var reasonPattern = regexp.MustCompile(`\[\w+\]`)

// kind returns an error's code, and the reason that the proxy has given.
func (r response) kind() string { return fmt.Sprint(r.code, reasonPattern.FindString(r.message)) }

func (r response) String() string {
	switch {
	case r.code != 0:
		return fmt.Sprintf("error %d: %s", r.code, r.message)
	case r.lostWarnings():
		return fmt.Sprint(r.rows, " ", r.message)
	case r.rows != nil:
		return fmt.Sprint(r.rows)
	case r.id != 0:
		return fmt.Sprintf("OK, %d rows, ID %d", r.affected, r.id)
	}
	return fmt.Sprintf("OK, %d rows", r.affected)
}
