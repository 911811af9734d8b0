package proxy

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// dialogue is the proxy's own conversation with a server, in the place of a client.
type dialogue struct {
	conn   net.Conn
	caps   uint32 // as the client and its first server have agreed
	local  bool   // nobody can listen: the server takes a bare password
	seq    byte
	status uint16 // of the last answer
}

// read returns the payload of the next packet.
func (d *dialogue) read() ([]byte, error) {
	var head [wire.HeaderSize]byte
	if _, err := io.ReadFull(d.conn, head[:]); err != nil {
		return nil, fmt.Errorf("read the new server's answer: %w", err)
	}
	n := wire.PayloadLen(head[:])
	if n == 0 && head[3] == markPlace { // the next one tells it, too
		if _, err := io.CopyN(io.Discard, d.conn, markPlaceSize-wire.HeaderSize); err != nil {
			return nil, fmt.Errorf("read the new server's answer: %w", err)
		}
		return d.read()
	}
	if n == 0 { // see farewell.go
		return nil, fmt.Errorf("read the new server's answer: %w", errInterrupted)
	}
	if n > maxLoginPacket {
		return nil, fmt.Errorf("read the new server's answer: packet of %d bytes: %w", n, errProtocol)
	}
	d.seq = head[3] + 1
	p := make([]byte, n)
	if _, err := io.ReadFull(d.conn, p); err != nil {
		return nil, fmt.Errorf("read the new server's answer: %w", err)
	}
	if p[0] == wire.MarkERR {
		if e, ok := wire.ParseError(p); ok {
			return nil, e
		}
	}
	return p, nil
}

func (d *dialogue) write(payload []byte) error {
	if _, err := d.conn.Write(wire.AppendPacket(nil, d.seq, payload)); err != nil {
		return fmt.Errorf("ask the new server: %w", err)
	}
	d.seq++
	return nil
}

// greeting reads the server's first packet. The server must be able to do what the client counts on.
func (d *dialogue) greeting() (wire.Greeting, error) {
	p, err := d.read()
	if err != nil {
		return wire.Greeting{}, err
	}
	g, ok := wire.ParseGreeting(p)
	if !ok || d.caps&^(g.Capabilities|wire.CapSSL) != 0 {
		return g, fmt.Errorf("read greeting: capabilities %#x, want %#x: %w", g.Capabilities, d.caps, errProtocol)
	}
	return g, nil
}

// maxLoginSteps is more than the packets of the server in any login.
const maxLoginSteps = 8

// login logs in with caching_sha2_password.
func (d *dialogue) login(l *wire.Login, password string, nonce []byte) error {
	if err := d.write(l.Append(nil)); err != nil {
		return err
	}
	for range maxLoginSteps {
		p, err := d.read()
		if err != nil {
			return err
		}
		switch {
		case p[0] == wire.MarkOK:
			d.status, _ = okStatus(p)
			return nil
		case p[0] == wire.MarkEOF:
			c := wire.Cursor{Rest: p[1:]}
			if name := string(c.CString()); name != wire.CachingSHA2 {
				return fmt.Errorf("log in: the account uses %q: %w", name, errProtocol)
			}
			nonce = clone(wire.TrimNUL(c.Rest))
			err = d.write(wire.Scramble(password, nonce))
		case p[0] != wire.MarkMore || len(p) != 2 || p[1] != wire.FastOK && p[1] != wire.AskFull:
			return fmt.Errorf("log in: packet %#x: %w", p[0], errProtocol)
		case p[1] == wire.AskFull:
			err = d.tellPassword(password, nonce)
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("log in: no end: %w", errProtocol)
}

// tellPassword gives the server the password itself, encrypted if somebody could listen.
func (d *dialogue) tellPassword(password string, nonce []byte) error {
	if d.local {
		return d.write(append([]byte(password), 0))
	}
	if err := d.write([]byte{wire.AskKey}); err != nil {
		return err
	}
	p, err := d.read()
	if err != nil {
		return err
	}
	block, _ := pem.Decode(p[1:])
	if block == nil {
		return fmt.Errorf("log in: the server's key is not in PEM: %w", errProtocol)
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return fmt.Errorf("log in: %w: %w", err, errProtocol)
	}
	public, ok := key.(*rsa.PublicKey)
	if !ok {
		return fmt.Errorf("log in: the server's key is not of RSA: %w", errProtocol)
	}
	blob, err := wire.EncryptPassword(public, []byte(password), nonce)
	if err != nil {
		return err
	}
	return d.write(blob)
}

// command has the server carry out a command. It returns the first packet of the answer.
func (d *dialogue) command(cmd byte, text string) (first []byte, err error) {
	p := []byte{cmd}
	if cmd == wire.ComQuery && d.caps&wire.CapQueryAttributes != 0 {
		p = append(p, 0, 1)
	}
	d.seq = 0
	if err := d.write(append(p, text...)); err != nil {
		return nil, err
	}
	for a := (answer{}); ; {
		p, err := d.read()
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
