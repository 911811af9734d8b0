package proxy

import (
	"bytes"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// rewriter follows what a client asks, and puts something else in the place of statements
// of dumps and tools that the server could not carry out; see package rewrite. One value
// belongs to one session.
type rewriter struct {
	session rewrite.Session
	held    []byte // the beginning of a command, of which need bytes must be seen
	need    int
}

// maxRewrite is the longest payload that is held back to be seen whole. A longer one goes
// on as it is. mysqldump writes statements of 1 MB.
const maxRewrite = 2 << 20

// wants reports whether the command that begins with head, and is n bytes long, must be
// seen whole. 32 bytes of head are enough, and fewer if it is shorter.
func (r *rewriter) wants(head []byte, n int, caps uint32) bool {
	if len(head) == 0 || n > maxRewrite {
		return false
	}
	switch head[0] {
	case wire.ComInitDB, wire.ComReset:
		return true
	case wire.ComQuery:
		at := queryText(head, caps)
		return at > 0 && r.session.Wants(head[at:])
	}
	return false
}

// command returns what the server is to get in place of a command: mostly the same.
func (r *rewriter) command(payload []byte, caps uint32) []byte {
	switch payload[0] {
	case wire.ComInitDB:
		r.session.Schema(string(payload[1:]))
	case wire.ComReset:
		r.session = rewrite.Session{}
	case wire.ComQuery:
		at := queryText(payload, caps)
		if at == 0 {
			return payload
		}
		text := payload[at:]
		if instead := r.session.Statement(text); !bytes.Equal(instead, text) {
			return append(payload[:at:at], instead...)
		}
	}
	return payload
}

// queryText returns where the text of a COM_QUERY begins: behind the command, and behind
// the number of attributes (0) and of their sets (1) if client and server have agreed on
// them. It returns 0 if there are attributes: their clients are no tools that load dumps.
func queryText(payload []byte, caps uint32) int {
	if caps&wire.CapQueryAttributes == 0 {
		return 1
	}
	if len(payload) < 3 || payload[1] != 0 || payload[2] != 1 {
		return 0
	}
	return 3
}

// rewriteHead is how much of a command tells whether it must be seen whole.
const rewriteHead = 32

// rewrite looks at the client's command that begins at a place in b. It returns b, with
// something else in the command's place if need be, or how many bytes must be there before
// it can tell. Data of LOAD DATA LOCAL, and what continues a packet, are no commands.
func (t *talk) rewrite(b []byte, at int) (with []byte, need int) {
	if t.fromUser.goesOn || t.waiting > 0 && t.answer.stage == stageFile || len(b)-at < wire.HeaderSize {
		return b, 0
	}
	n, payload := wire.PayloadLen(b[at:]), b[at+wire.HeaderSize:]
	head := min(n, rewriteHead)
	if len(payload) < head {
		return b, wire.HeaderSize + head
	}
	if id, ok := statementOf(payload[:head]); ok {
		return t.statement(b, at, id)
	}
	rewrites, notes := t.rewriter.wants(payload[:head], n, t.caps), t.memory.wants(payload, n, t.caps)
	if (rewrites || notes) && len(payload) < n {
		return b, wire.HeaderSize + n
	}
	if notes {
		t.memory.note(payload[:n], t.caps, t.waiting > 0)
	}
	if !rewrites {
		return b, 0
	}
	if payload[0] == wire.ComQuery {
		t.wish.says(payload[queryText(payload, t.caps):n])
	} else if payload[0] == wire.ComReset {
		t.wish = wish{}
	}
	instead := t.rewriter.command(payload[:n], t.caps)
	if len(instead) == n && &instead[0] == &payload[0] {
		return b, 0
	}
	return append(wire.AppendPacket(clone(b[:at]), b[at+3], instead), payload[n:]...), 0
}

// statement looks at a command about a prepared statement, as rewrite does.
func (t *talk) statement(b []byte, at int, id uint32) (with []byte, need int) {
	payload := b[at+wire.HeaderSize:]
	payload = payload[:min(len(payload), wire.PayloadLen(b[at:]))]
	if t.numbers != nil {
		var err error
		if b, need, err = t.numbers.command(b, at, id, t.caps); need > 0 {
			return b, need
		}
		t.memory.lost = t.memory.lost || err != nil
	}
	if t.memory.on {
		t.memory.uses(id, payload, t.caps, t.waiting > 0)
	}
	return b, 0
}

// hold keeps the beginning of a command until need bytes of it are there.
func (r *rewriter) hold(b []byte, need int) { r.held, r.need = clone(b), need }

// unhold returns what was held with what has come since, or nil if it is not enough.
func (r *rewriter) unhold(b []byte) []byte {
	if len(r.held) == 0 {
		return b
	}
	r.held = append(r.held, b...)
	if len(r.held) < r.need {
		return nil
	}
	b, r.held = r.held, nil
	return b
}
