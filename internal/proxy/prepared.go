package proxy

import (
	"bytes"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// prepared is an open prepared statement of a client.
type prepared struct {
	text       string // "" if the session has too many to keep them all
	schema     string // the default one, which the text was prepared in
	parameters int
	types      []byte // of the parameters, as the client has told them last; nil if that is not known
	parts      bool   // the server has got parts of parameters for the next execution
	closed     bool
}

// maxTexts limits the texts of a session's open statements. With more of them it does not move.
const maxTexts = 4 << 20

// opened takes the answer to COM_STMT_PREPARE.
func (m *memory) opened(id uint32, parameters int) {
	m.highest = max(m.highest, id)
	if m.text == "" {
		return
	}
	if m.prepared == nil {
		m.prepared = map[uint32]*prepared{}
	}
	if len(m.prepared) == 0 {
		m.parsing = m.Parsing
	} else if m.parsing != m.Parsing {
		m.parsing = -1
	}
	if m.size+len(m.text) > maxTexts {
		m.text = ""
	}
	m.size += len(m.text)
	m.prepared[id] = &prepared{text: m.text, schema: m.schema(), parameters: parameters}
	m.text = ""
}

// schema is the session's default one; "" if it has none.
func (m *memory) schema() string {
	if m.Schema != "" {
		return m.Schema
	}
	return m.who.Database
}

// uses takes the beginning of a command about a prepared statement. Ahead says that commands before
// it are not answered yet.
func (m *memory) uses(id uint32, payload []byte, caps uint32, ahead bool) {
	p := m.prepared[id]
	if p == nil {
		return
	}
	switch payload[0] {
	case wire.ComStmtLongData:
		p.parts = true
		m.ended = slices.DeleteFunc(m.ended, func(other uint32) bool { return other == id })
		return
	case wire.ComStmtClose:
		p.closed = true
	case wire.ComStmtExecute:
		if p.parameters > 0 {
			m.types(p, payload, caps, ahead)
		}
	case wire.ComStmtFetch:
		return
	}
	if !p.parts && !p.closed {
		return
	}
	m.ended = append(m.ended, id)
	if !ahead && p.closed {
		m.idle()
	}
}

// types notes those that an execution tells.
func (m *memory) types(p *prepared, payload []byte, caps uint32, ahead bool) {
	e, ok := parseExecution(payload, p.parameters, caps)
	switch {
	case !ok, e.typed && e.types == nil:
		p.types = nil
	case e.typed && !bytes.Equal(p.types, e.types):
		m.Vague = m.Vague || ahead && p.types != nil // an execution before it may rely on the old ones
		p.types = clone(e.types)
	}
}

// idle says that all commands are answered.
func (m *memory) idle() {
	for _, id := range m.ended {
		switch p := m.prepared[id]; {
		case p == nil:
		case p.closed:
			m.size -= len(p.text)
			p.text = ""
			delete(m.prepared, id)
		default:
			p.parts = false
		}
	}
	m.ended = m.ended[:0]
}
