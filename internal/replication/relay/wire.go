package relay

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

const (
	// maxCommand limits a packet of the command phase, in bytes: a query, an
	// answer, a GTID set. A larger one ends the connection.
	maxCommand = wire.MaxPayload - 1

	tailBuffer = 128 << 10
)

// errProtocol is wrapped by errors about a peer that does not keep to the
// client protocol.
var errProtocol = errors.New("unexpected packet")

// parseServerError reads the payload of an error packet.
func parseServerError(b []byte) error {
	if e, ok := wire.ParseError(b); ok {
		return e
	}
	return fmt.Errorf("parse error packet: %w", errProtocol)
}

// framer is a connection in its handshake and command phase.
type framer struct {
	conn net.Conn
	br   *bufio.Reader
	seq  byte // of the next packet, either way
	out  []byte
}

func newFramer(conn net.Conn, buffer int) *framer {
	conn = socket.Wrap(conn)
	return &framer{conn: conn, br: bufio.NewReaderSize(conn, buffer)}
}

// read returns the payload of the next packet.
func (w *framer) read() ([]byte, error) {
	var head [wire.HeaderSize]byte
	if _, err := io.ReadFull(w.br, head[:]); err != nil {
		return nil, fmt.Errorf("read packet: %w", err)
	}
	n := wire.PayloadLen(head[:])
	if n > maxCommand {
		return nil, fmt.Errorf("read packet: %d bytes, limit %d: %w", n, maxCommand, errProtocol)
	}
	w.seq = head[3] + 1
	b := make([]byte, n)
	if _, err := io.ReadFull(w.br, b); err != nil {
		return nil, fmt.Errorf("read packet: %w", err)
	}
	return b, nil
}

// write sends one packet.
func (w *framer) write(payload []byte) error {
	if len(payload) > maxCommand {
		return fmt.Errorf("write packet: %d bytes, limit %d: %w", len(payload), maxCommand, errProtocol)
	}
	w.out = wire.AppendPacket(w.out[:0], w.seq, payload)
	w.seq++
	if _, err := w.conn.Write(w.out); err != nil {
		return fmt.Errorf("write packet: %w", err)
	}
	return nil
}

// command sends the first packet of an exchange.
func (w *framer) command(payload []byte) error {
	w.seq = 0
	return w.write(payload)
}
