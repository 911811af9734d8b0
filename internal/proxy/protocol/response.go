package protocol

import (
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Observer sees a response before the client does.
type Observer interface {
	// Result is called at the end of each result. It may modify r.Warnings, r.Changes and
	// r.Failure, and set wire.StatusInTransaction in r.Status.
	Result(r *Result)
	// EndColumns is called for the EOF packet between column definitions and rows, and returns the status flags that
	// the client gets. It may set wire.StatusInTransaction, like Result.
	EndColumns(status uint16) uint16
	// Prepared is called for a new prepared statement, and returns the ID that the client gets.
	Prepared(id uint32, parameters int, warnings uint16) uint32
	// Failed is called before Done if the response is an error. It returns the error that the
	// client gets.
	Failed(e *wire.Error) *wire.Error
	// Done is called at the end of the response, with the error code or 0.
	Done(code uint16)
}

// stage identifies the part of a response that the parser expects next.
type stage uint8

const (
	stageDone        stage = iota
	stageFirst             // the first packet of a result
	stageColumns           // a known number of column definitions
	stageColumnsEnd        // the EOF packet after the column definitions
	stageRows              // rows, up to an EOF or OK packet
	stageDefinitions       // a known number of packets that describe a prepared statement
	stageFile              // the client sends the file of LOAD DATA LOCAL
)

// maxColumns is a sanity limit for the column count. No valid result has this many columns.
const maxColumns = 1 << 20

// parser parses the response to one command.
type parser struct {
	command   byte
	caps      uint32
	observer  Observer  // can be nil
	capture   *Response // if set, the response is stored here instead of being sent to the client
	stage     stage
	left      int // number of packets that remain in stageColumns or stageDefinitions
	result    Result
	summary   Summary
	failed    bool // the last response has ended with an error
	untouched bool // see Conversation.TransactionUntouched
	// wantsCursor is set if the command is a COM_STMT_EXECUTE that requests a cursor.
	wantsCursor bool
	// outParameters is set during a result that holds the OUT parameters of a prepared CALL, if the
	// client does not have DEPRECATE_EOF. The OK packet of the CALL follows that result, although
	// the result's last EOF packet lacks SERVER_MORE_RESULTS_EXISTS.
	outParameters bool

	// See Conversation.RecordVariables.
	recorded  []string
	variables map[string]string

	// See Conversation.Interrupted.
	interruption *wire.Error
	failsAnyway  bool
}

// isData reports whether a packet of n bytes is a row or a column definition, given its first byte.
// The byte 0xfe can begin either an EOF packet or a row. The size tells them apart: a row that
// begins with 0xfe has a field of 16 MiB or more, so its packet has the maximum size.
func (p *parser) isData(first byte, n int) bool {
	return p.stage >= stageColumns && p.stage <= stageRows && first != wire.MarkERR && (first != wire.MarkEOF || n == wire.MaxPayload)
}

// data consumes a row or a column definition. The payload is needed only if the response is being
// captured.
func (p *parser) data(payload []byte) {
	if p.stage != stageColumns {
		// A row can also arrive in stageColumnsEnd. MySQL 9.7 omits that EOF packet if a statement
		// is executed first with a cursor and then without one.
		p.stage = stageRows
		p.summary.RowsSent++
		if p.capture != nil {
			p.capture.Rows = append(p.capture.Rows, payload)
		}
		return
	}
	if p.capture != nil {
		p.capture.Columns[len(p.capture.Columns)-p.left] = parseColumn(payload)
	}
	p.expectColumns(p.left - 1)
}

func (p *parser) expectColumns(n int) {
	p.left = n
	switch {
	case n > 0:
		p.stage = stageColumns
	case p.caps&wire.CapDeprecateEOF == 0:
		p.stage = stageColumnsEnd
	default:
		p.stage = stageRows
	}
}

// packet consumes a complete, nonempty payload. It returns the payload for the client, or nil if
// the packet is malformed. The returned payload reuses the argument's memory if it fits there.
func (p *parser) packet(payload []byte) []byte {
	switch {
	case payload[0] == wire.MarkERR:
		e, ok := wire.ParseError(payload)
		if !ok {
			return nil
		}
		edited := e
		// The server returns CodeHookFailed if it first notices a KILL at the commit.
		if p.interruption != nil && (e.Code == wire.CodeInterrupted || e.Code == wire.CodeHookFailed) {
			edited = p.interruption
		} else if p.observer != nil {
			edited = p.observer.Failed(e)
		}
		if edited != e {
			e, payload = edited, append(payload[:0], wire.AppendError(nil, 1, *edited)[wire.HeaderSize:]...)
		}
		if p.capture != nil {
			p.capture.Err = e
		}
		p.finish(e.Code)
	case p.isData(payload[0], len(payload)):
		p.data(payload)
	case p.stage == stageFirst:
		return p.first(payload)
	case p.stage == stageDefinitions:
		if p.left--; p.left == 0 {
			p.finish(0)
		}
	case p.stage == stageColumnsEnd:
		return p.endColumns(payload)
	case p.stage == stageRows:
		return p.endResult(payload)
	default:
		return nil
	}
	return payload
}

// endColumns reads the EOF packet after the column definitions. Rows follow it, unless the server
// has opened a cursor.
func (p *parser) endColumns(payload []byte) []byte {
	if !p.result.parse(payload) {
		return nil
	}
	if p.leavesCursorOpen(&p.result) {
		return p.endResult(payload)
	}
	p.stage = stageRows
	p.outParameters = p.result.Status&wire.StatusOutParameters != 0
	if p.observer != nil {
		p.result.Status = p.observer.EndColumns(p.result.Status)
		return p.result.Append(payload[:0])
	}
	return payload
}

// leavesCursorOpen reports whether the prepared statement has an open cursor after r.
//
// The status flags alone do not tell. A cursor in a stored procedure, function or trigger also sets
// SERVER_STATUS_CURSOR_EXISTS and SERVER_STATUS_LAST_ROW_SENT, and they stay set until the command
// ends. The server opens a cursor for the client only on request, and never for the results of a
// CALL, which all have SERVER_MORE_RESULTS_EXISTS.
func (p *parser) leavesCursorOpen(r *Result) bool {
	if p.command == wire.ComStmtFetch {
		return r.Status&(wire.StatusCursor|wire.StatusLastRow) == wire.StatusCursor
	}
	return p.wantsCursor && r.ResultSet && r.Status&(wire.StatusCursor|wire.StatusMoreResults) == wire.StatusCursor
}

func (p *parser) first(payload []byte) []byte {
	switch {
	case p.command == wire.ComStatistics, p.command == ComInspect:
		p.finish(0)
	case p.command == wire.ComStmtPrepare:
		return p.prepared(payload)
	case payload[0] == wire.MarkOK, payload[0] == wire.MarkEOF:
		return p.endResult(payload)
	case payload[0] == wire.MarkInfile:
		p.stage = stageFile
	default: // a result set begins with the column count (lenenc); if metadata is optional, a "definitions follow" byte comes next
		c := wire.Cursor{Rest: payload}
		columns := c.Lenenc()
		if c.Bad || columns > maxColumns {
			return nil
		}
		if p.capture != nil {
			p.capture.Columns = make([]Column, columns)
		}
		if p.caps&wire.CapOptionalMetadata != 0 && len(c.Rest) > 0 && c.U8() == 0 {
			columns = 0
		}
		p.expectColumns(int(columns))
	}
	return payload
}

// prepared reads the first packet of a response to COM_STMT_PREPARE:
//
//	00 | statement u32 | columns u16 | parameters u16 | 00 | warnings u16 | definitions follow u8
func (p *parser) prepared(payload []byte) []byte {
	c := wire.Cursor{Rest: payload}
	mark := c.U8()
	id := c.U32()
	columns := int(c.U16())
	parameters := int(c.U16())
	_ = c.U8()
	warnings := c.U16()
	if mark != wire.MarkOK || c.Bad {
		return nil
	}
	if p.capture != nil {
		p.capture.Statement = id
	}
	if p.observer != nil {
		binary.LittleEndian.PutUint32(payload[1:], p.observer.Prepared(id, parameters, warnings))
	}
	p.stage, p.left = stageDefinitions, 0
	if p.caps&wire.CapOptionalMetadata == 0 || len(c.Rest) == 0 || c.U8() != 0 {
		p.left = columns + parameters
	}
	if p.caps&wire.CapDeprecateEOF == 0 { // an EOF packet ends each list of definitions, even if the definitions are omitted
		p.left += min(columns, 1) + min(parameters, 1)
	}
	if p.left == 0 {
		p.finish(0)
	}
	return payload
}

func (p *parser) endResult(payload []byte) []byte {
	r := &p.result
	if !r.parse(payload) {
		return nil
	}
	var implied uint16 // a flag that applies, but that the client does not get
	if p.outParameters {
		implied = wire.StatusMoreResults &^ r.Status
		p.outParameters = false
	}
	r.Status |= implied
	r.CursorOpen = p.leavesCursorOpen(r)
	p.untouched = p.untouched && !r.EOF // such a packet has no room for the report
	r.eachChange(p.record)
	if p.observer != nil {
		p.observer.Result(r)
		if p.failsAnyway && r.Failure == nil {
			r.Failure = p.interruption
		}
		if r.Failure != nil {
			r.Info, r.Changes = nil, nil
			return p.packet(append(payload[:0], wire.AppendError(nil, 1, *r.Failure)[wire.HeaderSize:]...))
		}
		r.Status &^= implied
		payload = r.Append(payload[:0])
	}
	if p.capture != nil {
		p.capture.Result = *r
	}
	p.summary.Results++
	p.summary.RowsAffected += r.AffectedRows
	r.Info, r.Changes = nil, nil // drop these references, so that an idle session does not keep the read buffer alive
	p.stage = stageFirst
	if (r.Status|implied)&wire.StatusMoreResults == 0 {
		p.finish(0)
	}
	return payload
}

// record stores the new value of a system variable, if the variable is one of p.recorded. It also follows the
// transaction's state.
func (p *parser) record(change Change, _ []byte) {
	if change.Tracker == TrackTransaction {
		p.untouched = !UsesTables(change.Value)
	}
	for _, name := range p.recorded {
		if name == string(change.Name) {
			if p.variables == nil {
				p.variables = map[string]string{}
			}
			p.variables[name] = string(change.Value)
		}
	}
}

func (p *parser) finish(code uint16) {
	p.stage, p.failed = stageDone, code != 0
	p.untouched = p.untouched && !p.failed
	p.summary.Code = code
	if p.observer != nil {
		p.observer.Done(code)
	}
}
