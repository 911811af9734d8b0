package proxy

import (
	"fmt"
	"io"
	"maps"
	"net"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// dialogue is the proxy's own conversation with a server, in the place of a client.
type dialogue struct {
	conn   *client.Conn
	caps   uint32 // as the client and its first server have agreed
	status uint16 // of the last answer
}

// newDialogue does not buffer reads, because the session takes over the socket afterwards. On a
// secure connection the server accepts a cleartext password.
func newDialogue(conn net.Conn, caps uint32, secure bool) dialogue {
	o := client.Options{MaxPacket: maxLoginPacket, Secure: secure, OnEmptyPacket: skipMark}
	return dialogue{conn: client.New(conn, o), caps: caps}
}

// skipMark handles an out-of-band packet from the master's proxy. A log position is skipped, because
// the next one supersedes it. Anything else ends the connection; see farewell.go.
func skipMark(kind byte, r io.Reader) error {
	if kind != markPlace {
		return errInterrupted
	}
	_, err := io.CopyN(io.Discard, r, markPlaceSize-wire.HeaderSize)
	return err
}

// greeting reads the server's first packet. The server must support the session's capabilities.
func (d *dialogue) greeting() (wire.Greeting, error) {
	g, err := d.conn.ReadGreeting()
	if err == nil && d.caps&^(g.Capabilities|wire.CapSSL) != 0 {
		return g, fmt.Errorf("read greeting: capabilities %#x, want %#x: %w", g.Capabilities, d.caps, errProtocol)
	}
	return g, err
}

// login logs in with caching_sha2_password.
func (d *dialogue) login(l *wire.Login, password string, nonce []byte) error {
	ok, err := d.conn.Authenticate(l, password, nonce)
	if err != nil {
		return err
	}
	d.status, _ = okStatus(ok)
	return nil
}

// command has the server carry out a command. It returns the first packet of the answer.
func (d *dialogue) command(cmd byte, text string) (first []byte, err error) {
	if err := d.conn.SendText(cmd, text); err != nil {
		return nil, err
	}
	for a := (answer{}); ; {
		p, err := d.conn.ReadPacket()
		if err != nil {
			return nil, err
		}
		if first == nil {
			first = p
		}
		switch a.packet(cmd, p[:min(len(p), headSize)], len(p), d.caps) {
		case answerEnds:
			if cmd != wire.ComStmtPrepare {
				d.status = a.status
			}
			return first, nil
		case answerUnclear:
			return nil, fmt.Errorf("run %q: %w", text, errProtocol)
		}
	}
}

// restore sets up what m says.
func (d *dialogue) restore(m *memory) error {
	if m.reset {
		if _, err := d.command(wire.ComReset, ""); err != nil {
			return err
		}
		if m.Schema != "" {
			if _, err := d.command(wire.ComInitDB, m.Schema); err != nil {
				return err
			}
		}
	}
	var rewriter rewrite.Session
	for _, text := range m.Settings {
		if _, err := d.command(wire.ComQuery, string(rewriter.Statement([]byte(text)))); err != nil {
			return fmt.Errorf("repeat %q: %w", text, err)
		}
	}
	return nil
}

// prepare prepares the session's open statements again.
func (d *dialogue) prepare(m *memory) (*numbers, error) {
	if m.highest == 0 {
		return nil, nil
	}
	n, schema := &numbers{above: m.highest, kept: map[uint32]*kept{}}, m.schema()
	for _, id := range slices.Sorted(maps.Keys(m.prepared)) {
		p := m.prepared[id]
		if err := d.use(&schema, p.schema); err != nil {
			return nil, err
		}
		answer, err := d.command(wire.ComStmtPrepare, p.text)
		if err != nil {
			return nil, fmt.Errorf("prepare %q again: %w", p.text, err)
		}
		c := wire.Cursor{Rest: answer[1:]}
		k := &kept{prepared: p, number: c.U32()}
		c.U16() // columns
		if parameters := int(c.U16()); c.Bad || parameters != p.parameters {
			return nil, fmt.Errorf("prepare %q again: it has %d parameters, want %d: %w", p.text, parameters, p.parameters, errProtocol)
		}
		n.kept[id] = k
	}
	return n, d.use(&schema, m.schema())
}

// use makes another schema the default one.
func (d *dialogue) use(now *string, schema string) error {
	if *now == schema {
		return nil
	}
	*now = schema
	if _, err := d.command(wire.ComInitDB, schema); err != nil {
		return fmt.Errorf("use the schema %q again: %w", schema, err)
	}
	return nil
}
