package sessiondiff

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Server status flags.
const (
	statusInTransaction = 0x0001
	statusMoreResults   = 0x0008
	statusIndexUsage    = 0x0030
	statusCursorExists  = 0x0040
	statusSlow          = 0x0800
	statusOutParameters = 0x1000
	statusStateChanged  = 0x4000
)

type serverError struct {
	code           uint16
	state, message string
}

func (e *serverError) Error() string {
	return fmt.Sprintf("ERR %d (%s) %q", e.code, e.state, e.message)
}

// packet is a decoded packet. All packets have a kind and a text; the remaining fields are set only
// for OK and EOF packets.
type packet struct {
	kind, text                           string
	affected, insertID, status, warnings uint64
	info, tracker                        string
}

func (p packet) String() string {
	if p.kind != "OK" && p.kind != "EOF" {
		return p.kind + " " + p.text
	}
	return fmt.Sprintf("%s affected=%d id=%d status=%#x warnings=%d info=%q tracker=[%s]",
		p.kind, p.affected, p.insertID, p.status, p.warnings, p.info, p.tracker)
}

// response is everything that a client received for a command.
type response struct {
	packets []packet
	err     error // a *serverError, or a failure of the connection
}

// serverError returns the response's final ERR packet, or the zero value if the response has no ERR
// packet.
func (r response) serverError() serverError {
	if e, ok := errors.AsType[*serverError](r.err); ok {
		return *e
	}
	return serverError{}
}

// decoder consumes the fields of a packet.
type decoder struct {
	rest  []byte
	short bool
}

func (d *decoder) bytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.rest, d.short = nil, true
		return nil
	}
	p := d.rest[:n]
	d.rest = d.rest[n:]
	return p
}

func (d *decoder) fixed(size uint64) uint64 {
	var p [8]byte
	copy(p[:], d.bytes(size))
	return le.Uint64(p[:])
}

func (d *decoder) integer() uint64 {
	n := d.fixed(1)
	if n >= 0xfc && n <= 0xfe {
		return d.fixed([]uint64{2, 3, 8}[n-0xfc])
	}
	return n
}

func (d *decoder) text() []byte { return d.bytes(d.integer()) }

// reader reads one response. After an error its methods read nothing more.
type reader struct {
	conn *conn
	response
}

func (c *conn) receive(cmd command) response {
	r := reader{conn: c}
	c.sequence = bit(cmd.op != comConnect)
	switch cmd.op {
	case comLongData, comClose:
	case comConnect, comChangeUser:
		r.login(cmd)
	case comPrepare:
		r.prepare(cmd.slot)
	case comFetch:
		r.rows(cmd.op)
	default:
		for more := true; more && r.err == nil; {
			more = r.result(cmd)&statusMoreResults != 0
		}
	}
	if r.err == nil && (cmd.op == comReset || cmd.op == comChangeUser) {
		clear(c.prepared)
	}
	if r.err == nil && cmd.op == comResetStmt {
		c.statement(cmd.slot).longData = false
	}
	return r.response
}

func (r *reader) next() (p []byte) {
	if r.err == nil {
		p, r.err = r.conn.read()
	}
	return p
}

// add records a decoded packet. It is an error if the decoder has not consumed exactly the packet's
// bytes.
func (r *reader) add(p packet, d decoder) {
	if r.err != nil {
		return
	}
	r.packets = append(r.packets, p)
	if d.short || len(d.rest) > 0 {
		r.err = fmt.Errorf("%w: wrong length of %v, followed by %.60q", errProtocol, p, d.rest)
	}
}

func (r *reader) login(cmd command) {
	if cmd.op == comConnect {
		if r.err = r.conn.handshake(cmd); r.err != nil {
			return
		}
	}
	var p []byte
	p, r.err = r.conn.authenticate()
	r.terminator(p)
	if cmd.op == comConnect && r.err == nil && r.conn.has(capZlib|capZstd) {
		r.conn.chunks = &chunkReader{conn: r.conn}
	}
}

// terminator records an OK or EOF packet and returns its status flags.
func (r *reader) terminator(raw []byte) uint64 {
	d, p := decoder{rest: raw}, packet{kind: "OK"}
	if d.fixed(1) == 0xfe {
		p.kind = "EOF"
	}
	// If a handler in a procedure catches an error within a result, the server ends that result with
	// a classic EOF packet even for a client with DEPRECATE_EOF.
	if p.kind == "EOF" && (!r.conn.has(capDeprecateEOF) || len(raw) == 5) {
		p.text = "classic"
		p.warnings, p.status = d.fixed(2), d.fixed(2)
		r.add(p, d)
		return p.status
	}
	p.affected = d.integer()
	p.insertID = d.integer()
	p.status = d.fixed(2)
	p.warnings = d.fixed(2)
	if len(d.rest) > 0 {
		p.info = string(d.text())
	}
	if len(d.rest) > 0 && r.conn.has(capSessionTrack) && p.status&statusStateChanged != 0 {
		p.tracker = trackerSet(d.text())
	}
	r.add(p, d)
	return p.status
}

func trackerSet(raw []byte) string {
	var items []string
	for d := (decoder{rest: raw}); len(d.rest) > 0; {
		item := fmt.Sprintf("%d:%q", d.fixed(1), d.text())
		if strings.Contains(item, "statement_id") {
			item = "statement_id" // omit the value, which is a server-wide counter
		}
		items = append(items, item)
	}
	slices.Sort(items)
	return strings.Join(slices.Compact(items), " ")
}

func (r *reader) result(cmd command) (status uint64) {
	p := r.next()
	if p == nil || p[0] == 0 || p[0] == 0xfe {
		return r.terminator(p)
	}
	d := decoder{rest: p}
	count := d.integer()
	metadata := !r.conn.has(capOptionalMetadata) || d.fixed(1) != 0
	r.add(packet{kind: "header", text: fmt.Sprint("columns=", count, " metadata=", metadata)}, d)
	switch status := r.columns(count, metadata); {
	case status&statusOutParameters != 0: // the OK packet follows, although the last EOF packet does not say so
		return r.rows(cmd.op) | statusMoreResults
	case cmd.cursor && status&(statusCursorExists|statusMoreResults) == statusCursorExists:
		return status // in other cases, the flag comes from the cursor of a stored program
	}
	return r.rows(cmd.op)
}

func (r *reader) columns(count uint64, metadata bool) (status uint64) {
	for i := uint64(0); metadata && i < count && r.err == nil; i++ {
		d := decoder{rest: r.next()}
		text := fmt.Sprintf("%q", [][]byte{d.text(), d.text(), d.text(), d.text(), d.text(), d.text()})
		d.integer()
		text += fmt.Sprintf(" collation=%d length=%d type=%d flags=%#x decimals=%d", d.fixed(2), d.fixed(4), d.fixed(1), d.fixed(2), d.fixed(3))
		r.add(packet{kind: "column", text: text}, d)
	}
	if count == 0 || r.conn.has(capDeprecateEOF) {
		return 0
	}
	return r.terminator(r.next())
}

func (r *reader) rows(op opcode) (status uint64) {
	for {
		p := r.next()
		if p == nil || p[0] == 0xfe {
			return r.terminator(p)
		}
		d := decoder{rest: p}
		var values []string
		for len(d.rest) > 0 {
			switch {
			case op != comQuery: // binary rows are compared without decoding
				values = append(values, strconv.Quote(string(d.bytes(uint64(len(p))))))
			case d.rest[0] == 0xfb:
				values, d.rest = append(values, "NULL"), d.rest[1:]
			default:
				values = append(values, strconv.Quote(string(d.text())))
			}
		}
		r.add(packet{kind: "row", text: strings.Join(values, " ")}, d)
	}
}

func (r *reader) prepare(slot int) {
	d := decoder{rest: r.next()}
	_ = d.fixed(1)
	id := d.fixed(4)
	columns := d.fixed(2)
	parameters := d.fixed(2)
	_ = d.fixed(1)
	warnings := d.fixed(2)
	metadata := !r.conn.has(capOptionalMetadata) || d.fixed(1) != 0
	r.add(packet{kind: "prepared", text: fmt.Sprint("columns=", columns, " parameters=", parameters, " warnings=", warnings, " metadata=", metadata)}, d)
	r.columns(parameters, metadata)
	r.columns(columns, metadata)
	if r.err == nil {
		r.conn.prepared[slot] = &prepared{id: uint32(id), hasParameter: parameters > 0}
	}
}
