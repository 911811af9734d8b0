package protocol

import (
	"bytes"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// The cursor of a stored program sets the same status flags as a cursor that the client has
// requested. Only the client's cursor ends a response early and stays open.
func TestCursorOfStoredProgramIsNotTakenForCursorOfClient(t *testing.T) {
	const (
		used      = wire.StatusCursor
		exhausted = wire.StatusCursor | wire.StatusLastRow
		more      = wire.StatusMoreResults
	)
	query := command(wire.ComQuery, "x")
	execute := command(wire.ComStmtExecute, "\x01\x00\x00\x00\x00\x01\x00\x00\x00")
	withCursor := command(wire.ComStmtExecute, "\x01\x00\x00\x00\x01\x01\x00\x00\x00")
	fetch := command(wire.ComStmtFetch, "\x01\x00\x00\x00\x01\x00\x00\x00")
	columns := concat(wire.AppendPacket(nil, 1, []byte{1}), columnPacket(2))
	rows := func(status uint16) []byte {
		return concat(columns, eofPacket(3, status), rowPacket(4, ""), eofPacket(5, status))
	}
	for _, c := range []struct {
		name              string
		caps              uint32
		command, response []byte
		open              bool
	}{
		{"CALL", capsOld, query, concat(rows(exhausted|more), okPacket(6, exhausted)), false},
		{"prepared CALL", capsOld, execute, concat(rows(used|more), okPacket(6, used)), false},
		{"prepared CALL that requests a cursor", capsOld, withCursor, concat(rows(used|more), okPacket(6, used)), false},
		{"prepared CALL without rows", capsNew, withCursor, okPacket(1, used), false},
		{"function", capsOld, query, rows(used), false},
		{"prepared function", capsOld, execute, rows(used), false},
		{"prepared function without EOF packets", capsNew, execute, concat(columns, endPacket(3, used)), false},
		{"cursor over a function", capsOld, withCursor, concat(columns, eofPacket(3, exhausted)), true},
		{"cursor over a function without EOF packets", capsNew, withCursor, concat(columns, endPacket(3, exhausted)), true},
		{"fetch", capsOld, fetch, eofPacket(1, used), true},
		{"last fetch", capsOld, fetch, eofPacket(1, wire.StatusLastRow), false},
	} {
		conversation := NewConversation(c.caps, 0, false)
		conversation.Begin(c.command, nil, nil)
		out, done, err := conversation.FromServer(bytes.Clone(c.response))
		if err != nil || !done || conversation.Ending() || !bytes.Equal(out, c.response) {
			t.Errorf("%s: done %v, ending %v, error %v", c.name, done, conversation.Ending(), err)
		}
		if open := conversation.parser.result.CursorOpen; open != c.open {
			t.Errorf("%s: open cursor %v, want %v", c.name, open, c.open)
		}
		if status := conversation.SessionStatus(); status != 0 {
			t.Errorf("%s: the session's status is %#x", c.name, status)
		}
	}
}
