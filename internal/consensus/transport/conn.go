package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/paxos"
)

// Credentials authenticate this node and its peers to each other. Package
// internal/platform/identity implements them; certificates from an external CA can be used instead.
type Credentials interface {
	// ClientConfig returns the TLS configuration for dialing the given node. It accepts no other
	// node.
	ClientConfig(peer paxos.NodeID) *tls.Config
	// ServerConfig returns the TLS configuration for accepting connections from any node of the
	// cluster.
	ServerConfig() *tls.Config
	// Peer returns the node authenticated by a completed handshake.
	Peer(tls.ConnectionState) (paxos.NodeID, error)
}

// writeChunk is the number of bytes written under one write deadline. A peer that does not accept
// that many bytes within the idle timeout is considered dead.
const writeChunk = 256 << 10

// conn is one connection after its handshake.
type conn struct {
	raw      *idleConn // closed directly, because a TLS close_notify could block
	stream   net.Conn  // the raw connection, or the TLS connection on top of it
	frames   *frameReader
	direct   *direct // performs non-blocking writes; nil with TLS, where a write may block
	idle     time.Duration
	peer     paxos.NodeID // the node that TLS authenticated; in insecure mode, 0 until the node's Hello arrives
	tlsState *tls.ConnectionState
}

// idleConn is a connection whose reads fail if nothing arrives within the idle timeout. It wraps
// the TCP connection below TLS, so that a partially received large frame counts as activity.
type idleConn struct {
	net.Conn
	idle    time.Duration // the idle timeout; 0 during the handshake, which has its own deadline
	readSet time.Time     // when the read deadline was last set

	writeSet time.Time // when the write deadline was last set; owned by the holder of the outbox's write lock
}

// beginWrite moves the write deadline to one idle timeout from now. Setting a deadline is costly,
// so beginWrite skips it if the last update was within an eighth of the timeout. A write can
// therefore time out after only seven eighths of the idle timeout.
func (c *idleConn) beginWrite() error {
	now := time.Now()
	if now.Sub(c.writeSet) <= c.idle/8 {
		return nil
	}
	if err := c.SetWriteDeadline(now.Add(c.idle)); err != nil {
		return fmt.Errorf("set write deadline: %w", err)
	}
	c.writeSet = now
	return nil
}

func (c *idleConn) Read(b []byte) (int, error) {
	// Do not set the read deadline on every call, because setting it costs as much as a small read.
	// The deadline may therefore expire up to an eighth of the idle timeout early.
	if now := time.Now(); c.idle > 0 && now.Sub(c.readSet) > c.idle/8 {
		if err := c.SetReadDeadline(now.Add(c.idle)); err != nil {
			return 0, err
		}
		c.readSet = now
	}
	n, err := c.Conn.Read(b)
	if c.idle > 0 && errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("no data received for %v: %w", c.idle, ErrSilent)
	}
	return n, err
}

// handshake runs the TLS handshake. For an outgoing connection, dial is the ID of the node that was
// dialed; for an accepted connection, dial is 0. handshake sets a deadline on the connection. The
// deadline also covers the hello frames that follow, and stays in effect until endHandshake.
func (t *Transport) handshake(ctx context.Context, raw net.Conn, dial paxos.NodeID) (*conn, error) {
	if err := raw.SetDeadline(time.Now().Add(t.opt.HandshakeTimeout)); err != nil {
		return nil, fmt.Errorf("set handshake deadline: %w", err)
	}
	c := &conn{raw: &idleConn{Conn: socket.Wrap(raw)}, idle: t.opt.IdleTimeout}
	c.stream = c.raw
	if t.opt.Insecure {
		c.direct = newDirect(raw)
	} else {
		var sec *tls.Conn
		if dial != 0 {
			sec = tls.Client(c.raw, t.opt.Credentials.ClientConfig(dial))
		} else {
			sec = tls.Server(c.raw, t.opt.Credentials.ServerConfig())
		}
		if err := sec.HandshakeContext(ctx); err != nil {
			return nil, t.explainHandshake(err, sec.ConnectionState().ServerName, dial)
		}
		proof := sec.ConnectionState()
		peer, err := t.opt.Credentials.Peer(proof)
		if err != nil {
			return nil, err
		}
		c.stream = sec
		c.peer = peer
		c.tlsState = &proof
	}
	c.frames = newFrameReader(c.stream)
	return c, nil
}

// explainHandshake converts a TLS handshake error into an error that states the cause. On the
// accepting side, two causes produce the same TLS alert: the dialer has a different cluster secret,
// or the dialer expected a different node at this address. The argument asked, which is the TLS
// server name that the dialer requested, tells the causes apart. If it is not this node's name, the
// dialer expected a different node.
func (t *Transport) explainHandshake(err error, asked string, dial paxos.NodeID) error {
	err = explain(err)
	if dial == 0 && errors.Is(err, ErrWrongSecret) && asked != "" && asked != t.opt.Credentials.ClientConfig(t.opt.Node).ServerName {
		return fmt.Errorf("handshake: the peer expects %s at this address: %w", asked, ErrWrongNode)
	}
	return err
}

// encrypted reports whether the connection uses TLS.
func (c *conn) encrypted() bool { return c.stream != c.raw }

// endHandshake replaces the handshake deadline with the idle timeout.
func (c *conn) endHandshake() error {
	if err := c.raw.SetDeadline(time.Time{}); err != nil {
		return fmt.Errorf("clear handshake deadline: %w", err)
	}
	c.raw.idle = c.idle
	return nil
}

// write writes the buffers in order. A large buffer is split into chunks, each with its own
// deadline.
func (c *conn) write(pieces [][]byte) error {
	if len(pieces) > 1 { // several buffers need no splitting: together they are at most slightly larger than writeChunk; see outbox.take
		return c.writeVectored(pieces)
	}
	for b := pieces[0]; len(b) > 0; {
		n := min(len(b), writeChunk)
		if err := c.raw.beginWrite(); err != nil {
			return err
		}
		if _, err := c.stream.Write(b[:n]); err != nil {
			return c.writeError(err)
		}
		b = b[n:]
	}
	return nil
}

// writeVectored writes several buffers, with a single system call unless TLS is used.
func (c *conn) writeVectored(pieces net.Buffers) error {
	if err := c.raw.beginWrite(); err != nil {
		return err
	}
	to := c.stream
	if raw, ok := to.(*idleConn); ok {
		to = raw.Conn
	}
	if s, ok := to.(*socket.Conn); ok {
		to = s.Unwrap() // net.Buffers uses writev only on the unwrapped connection
	}
	if _, err := pieces.WriteTo(to); err != nil {
		return c.writeError(err)
	}
	return nil
}

func (c *conn) writeError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("write: blocked for %v: %w", c.idle, ErrSilent)
	}
	return fmt.Errorf("write: %w", err)
}

// identify checks that the node ID in a Hello matches the peer's certificate.
func (c *conn) identify(h Hello) error {
	switch {
	case h.Node == 0:
		return fmt.Errorf("check hello: node id 0: %w", ErrMalformed)
	case c.peer != 0 && c.peer != h.Node:
		return fmt.Errorf("check hello: node %d presented the certificate of node %d: %w", h.Node, c.peer, ErrWrongNode)
	}
	c.peer = h.Node
	return nil
}
