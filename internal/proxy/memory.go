package proxy

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// memory is what another server must be told so that a session can go on there: who it is,
// what its statements have set up, and the statements that it has prepared.
type memory struct {
	rewrite.Memory
	on    bool // the session's port leads to the master: it may move
	noted bool // the statement that is being answered changed the Memory
	got   bool // its answer was a single 1: the session has the lock that it asked for

	who   wire.Login // as the client has logged in
	nonce []byte     // what who.Answer answers

	reset    bool                 // the session was reset since its login
	text     string               // of the statement that is being prepared
	prepared map[uint32]*prepared // those that are open
	size     int                  // of their texts
	parsing  int                  // Memory.Parsing when they were prepared; -1 if it differs
	highest  uint32               // the highest number of a statement that the client knows
	ended    []uint32             // statements whose use has ended when all commands are answered

	moved    bool // the client knows the nonce of another server
	inserted bool // the session may ask for LAST_INSERT_ID()
	// What a session has lost by a move. When its client asks for it, the session ends.
	counts bool // of the last statement: rows, warnings
	lastID bool
	lost   bool // it has asked
}

// countNames and idNames are how statements ask for what a move loses.
var (
	countNames = []string{"row_count(", "found_rows(", "@@warning_count", "@@error_count", "show warnings", "show errors", "show count(", "diagnostics"}
	idNames    = []string{"last_insert_id()", "@@identity", "@@last_insert_id"}
)

func mentions(text []byte, names []string) bool {
	text = bytes.ToLower(text)
	return slices.ContainsFunc(names, func(n string) bool { return bytes.Contains(text, []byte(n)) })
}

// wants reports whether a command of n bytes must be seen whole and be noted. It is given as much
// of it as is there, but 32 bytes at least if it is not shorter.
func (m *memory) wants(payload []byte, n int, caps uint32) bool {
	if !m.on || n == 0 {
		return false
	}
	switch payload[0] {
	case wire.ComQuery:
		at := queryText(payload, caps)
		switch {
		case at == 0, len(payload) < n && n > chunkSize:
			m.Vague = true // not worth the copy
			return false
		case len(payload) < n:
			return true
		}
		text := payload[at:n]
		return m.counts || m.lastID || m.Notes(text)
	case wire.ComStmtPrepare:
		if n > maxRewrite {
			m.Vague = true
			return false
		}
		return true
	case wire.ComInitDB, wire.ComReset, wire.ComChangeUser:
		return true
	case wire.ComSetOption:
		m.Vague = true
	}
	return false
}

// note takes a whole command that wants has asked for. Ahead says that commands before it are not
// answered yet: then it is not known which answer is whose.
func (m *memory) note(payload []byte, caps uint32, ahead bool) {
	switch payload[0] {
	case wire.ComQuery:
		m.statement(payload[queryText(payload, caps):], ahead)
	case wire.ComInitDB:
		m.statement([]byte("USE "+sqltext.Name(string(payload[1:]))), ahead)
	case wire.ComStmtPrepare:
		m.asks(payload[1:])
		m.Prepared(payload[1:])
		m.text = string(payload[1:])
		m.Vague = m.Vague || ahead
	case wire.ComReset:
		*m = memory{on: m.on, who: m.who, nonce: m.nonce, moved: m.moved, reset: true, highest: m.highest, Memory: rewrite.Memory{Schema: m.Schema, Vague: ahead}}
	case wire.ComChangeUser: // the client answers the nonce of a server that is gone
		m.lost = m.lost || m.moved
	}
}

func (m *memory) statement(text []byte, ahead bool) {
	m.asks(text)
	if !m.Notes(text) {
		return
	}
	m.Statement(text)
	m.noted, m.got = !ahead, false
	if ahead {
		m.Answered(false)
		m.Vague = true
	}
}

// asks notices that a statement asks for what the session has lost by a move.
func (m *memory) asks(text []byte) {
	m.lost = m.lost || m.counts && mentions(text, countNames) || m.lastID && mentions(text, idNames)
	m.counts = false
}

// answer takes the beginning of a packet that belongs to the answer to cmd. First is that of a
// result.
func (m *memory) answer(cmd byte, head []byte, n int, first bool) {
	m.counts = false
	switch {
	case !first && m.Asked != "" && n == 2 && string(head[:2]) == "\x011":
		m.got = true
	case !first:
	case cmd == wire.ComStmtPrepare && head[0] == wire.MarkOK && len(head) >= 12:
		m.opened(binary.LittleEndian.Uint32(head[1:]), int(binary.LittleEndian.Uint16(head[7:])))
	case head[0] == wire.MarkOK && n >= 7 && cmd != wire.ComStmtPrepare:
		c := wire.Cursor{Rest: head[1:]}
		c.Lenenc()
		if c.Lenenc() != 0 {
			m.inserted, m.lastID = true, false
		}
	}
}

// answered takes the end of an answer.
func (m *memory) answered(failed bool) {
	m.text = ""
	if !m.noted {
		return
	}
	m.noted = false
	if failed {
		m.Failed()
	}
	m.Answered(m.got && !failed)
}

// moves reports whether another server can be told everything.
func (m *memory) moves() bool {
	if !m.on || !m.Moves() || m.nonce == nil {
		return false
	}
	if len(m.prepared) > 0 && m.parsing != m.Parsing { // their texts would mean something else
		return false
	}
	schema := m.schema()
	for _, p := range m.prepared {
		if p.text == "" || p.parts || p.schema == "" && schema != "" { // no session can go back to no schema
			return false
		}
	}
	return m.highest < maxNumber
}
