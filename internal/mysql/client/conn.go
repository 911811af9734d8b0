// Package client implements the client side of the MySQL protocol for callers that need the raw
// connection afterward: replication streams, rehearsals, and sessions that the proxy migrates. It provides
// the handshake, authentication, queries and prepared statements. All other code uses database/sql.
//
// The caller dials, sets deadlines and closes the connection. An ERR packet is returned as a
// *wire.Error. No server response causes a panic, and packet sizes are checked before allocation.
//
// The protocol is described under "Connection Phase" and "Text Protocol" in the MySQL source code
// documentation.
package client

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ErrProtocol is wrapped by the errors for a malformed, unexpected or unsupported server response,
// and for a packet that is too large.
var ErrProtocol = errors.New("unexpected packet")

// maxPayload is the largest payload that needs no continuation packet.
const maxPayload = wire.MaxPayload - 1

// Options configures a Conn.
type Options struct {
	// ReadBuffer is the size of the read buffer in bytes. If it is zero, the Conn never reads beyond
	// the current packet, so the caller can take over the socket between any two packets.
	ReadBuffer int
	// MaxPacket limits a received payload, in bytes. The default and the maximum are just under 16 MiB.
	MaxPacket int
	// Secure is true if the transport is private, such as a Unix socket. If Secure is false, a
	// password is sent only over TLS, or encrypted with the server's RSA key.
	Secure bool
	// LegacyAuth permits two authentication plugins in addition to caching_sha2_password:
	// mysql_native_password and sha256_password. The latter requires a secure connection.
	LegacyAuth bool
	// SHA256Auth permits sha256_password on any connection. Without TLS, the password is encrypted with the
	// server's RSA key.
	SHA256Auth bool
	// NativeDigest, if not nil, is SHA1(password). It takes the place of the password for
	// mysql_native_password; see wire.NativeScramble.
	NativeDigest []byte
}

// Conn is a connection to a MySQL server. It is not safe for concurrent use.
type Conn struct {
	o            Options
	conn         net.Conn
	br           *bufio.Reader // nil without a read buffer
	seq          byte          // sequence number of the next packet
	capabilities uint32        // capability flags that the client sent in its handshake response
}

// New wraps a connection on which the server's greeting has not been read yet.
func New(conn net.Conn, o Options) *Conn {
	if o.MaxPacket <= 0 || o.MaxPacket > maxPayload {
		o.MaxPacket = maxPayload
	}
	c := &Conn{o: o, conn: conn}
	if o.ReadBuffer > 0 {
		c.br = bufio.NewReaderSize(conn, o.ReadBuffer)
	}
	return c
}

// NetConn returns the underlying connection, which is the TLS connection once TLS has started.
func (c *Conn) NetConn() net.Conn { return c.conn }

// Reader returns the buffered reader, or nil if the connection is unbuffered. A caller that takes
// over a buffered connection must read from this reader instead of NetConn.
func (c *Conn) Reader() *bufio.Reader { return c.br }

// ReadPacket returns the payload of the next packet. The payload is never empty, and the caller may
// keep or modify it.
func (c *Conn) ReadPacket() ([]byte, error) {
	p, err := c.readPayload()
	if err != nil {
		return nil, fmt.Errorf("read packet: %w", err)
	}
	if p[0] != wire.MarkERR {
		return p, nil
	}
	if e, ok := wire.ParseError(p); ok {
		return nil, e
	}
	return nil, fmt.Errorf("parse error packet: %w", ErrProtocol)
}

func (c *Conn) readPayload() ([]byte, error) {
	var r io.Reader = c.conn
	if c.br != nil {
		r = c.br
	}
	var header [wire.HeaderSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	n := wire.PayloadLen(header[:])
	if n == 0 || n > c.o.MaxPacket {
		return nil, fmt.Errorf("%d bytes, want 1 to %d: %w", n, c.o.MaxPacket, ErrProtocol)
	}
	c.seq = header[3] + 1
	p := make([]byte, n)
	_, err := io.ReadFull(r, p)
	return p, err
}

func (c *Conn) writePacket(payload []byte) error {
	if len(payload) > maxPayload {
		return fmt.Errorf("write packet: %d bytes, limit %d: %w", len(payload), maxPayload, ErrProtocol)
	}
	if _, err := c.conn.Write(wire.AppendPacket(nil, c.seq, payload)); err != nil {
		return fmt.Errorf("write packet: %w", err)
	}
	c.seq++
	return nil
}
