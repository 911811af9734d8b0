package proxy

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// dial connects to the target of route w. The parameter from is the client's address.
func (s *session) dial(ctx context.Context, w resolvedRoute, from netip.AddrPort) (net.Conn, error) {
	pt := s.port
	if w.route.Kind != RouteLocal {
		return pt.dialRemote(ctx, w.route)
	}
	pt.distant.Store(false)
	if pt.rw {
		pt.proxy.awaitReservations(w.version)
	}
	return s.dialServer(ctx, from)
}

// dialRemote connects to another member or an external server.
func (pt *port) dialRemote(ctx context.Context, r Route) (net.Conn, error) {
	d := net.Dialer{Timeout: pt.proxy.opt.DialLimit, KeepAliveConfig: keepAlive}
	var c net.Conn
	var err error
	if r.Kind == RouteExternal {
		c, err = socket.DialFirst(ctx, &d, strings.Split(r.Addr, ",")...)
	} else {
		c, err = pt.proxy.dialMember(ctx, &d, r.Addr)
	}
	switch {
	case err != nil && pt.rw:
		return nil, fmt.Errorf("connect to the master: %w", err)
	case err != nil:
		return nil, fmt.Errorf("connect to a member: %w", err)
	}
	pt.distant.Store(isDistant(c))
	return pt.proxy.loops.Watch(c), nil
}

// dialMember connects to the client port that a member advertises as addr, without a name lookup.
func (p *Proxy) dialMember(ctx context.Context, d *net.Dialer, addr string) (net.Conn, error) {
	d.Control = socket.DeferAck // see session.awaitHop
	if p.opt.Locate == nil {
		return socket.DialFirst(ctx, d, addr)
	}
	addrs, err := p.opt.Locate(addr)
	if err != nil {
		return nil, err
	}
	return socket.DialFirst(ctx, d, addrs...)
}

// dialServer connects to the local server. It returns errServerFull if the limit
// Options.ServerSessions has been reached, and the extra sessions for administrators
// (Options.SpareSessions) are in use too. If the given client address is valid, the server sees the
// connection as coming from that address.
func (s *session) dialServer(ctx context.Context, from netip.AddrPort) (net.Conn, error) {
	p := s.port.proxy
	limit := math.MaxInt32
	if p.opt.ServerSessions != nil {
		limit = p.opt.ServerSessions()
	}
	taken, ok := s.takePlace(ctx, limit)
	if !ok {
		return nil, fmt.Errorf("%w: limit %d", errServerFull, limit)
	}
	var c net.Conn
	var err error
	if from.IsValid() {
		c, err = p.opt.DialServer(ctx, from, p.loops)
	} else {
		d := net.Dialer{Timeout: p.opt.DialLimit}
		c, err = d.DialContext(ctx, "unix", p.opt.Socket)
	}
	if err != nil {
		p.served.release(taken)
		return nil, fmt.Errorf("connect to the local server: %w", err)
	}
	return &serverConn{Stream: p.loops.Watch(c).(socket.Stream), spare: taken.spare, closed: sync.OnceFunc(func() { p.served.release(taken) })}, nil
}

// servedCount counts the open connections to the local server.
type servedCount struct {
	mu                  sync.Mutex
	all, spare, readers int
	loans               map[*loan]bool // see servedCount.borrow
}

// place says how servedCount counts a connection.
type place struct {
	spare, reader bool
	loan          *loan
}

// take counts a new connection, unless it exceeds the limit by more than the given number of spare ones. For a
// session that is entitled to a place, other spare connections do not count: most are about to be refused.
func (c *servedCount) take(limit, spares int, entitled, reader bool) (place, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all >= limit+spares {
		return place{}, false
	}
	spare := c.all >= limit && (!entitled || c.all-c.spare >= limit)
	c.all++
	if spare {
		c.spare++
	}
	if reader {
		c.readers++
	}
	return place{spare: spare, reader: reader}, true
}

func (c *servedCount) release(p place) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all--
	delete(c.loans, p.loan)
	if p.spare {
		c.spare--
	}
	if p.reader {
		c.readers--
	}
}

// readersFill reports whether a limit has been reached only because of the read-only port's sessions.
func (c *servedCount) readersFill(limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all >= limit && c.all-c.readers < limit
}

// Load returns the number of connections.
func (c *servedCount) Load() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.all)
}

// serverConn is a connection to the local server. It counts toward Options.ServerSessions until it
// is closed.
type serverConn struct {
	socket.Stream
	spare  bool // the connection exceeds the limit
	closed func()
}

func (c *serverConn) Close() error {
	defer c.closed()
	return c.Stream.Close()
}

// greet waits for the first bytes from the server. If the target is another member, greet first
// sends the hop header, which carries the client's address.
func (w resolvedRoute) greet(conn net.Conn, down *connReader, hop header.Hop, proofFor func(string) []byte) ([]byte, error) {
	var first []byte
	var err error
	if w.route.Kind == RouteRemote {
		hop.Version = w.hop
		if _, err := conn.Write(header.AppendHop(nil, proofFor(w.route.Addr), hop)); err != nil {
			return nil, fmt.Errorf("forward to the master: %w", err)
		}
		first, err = markedGreeting(down)
	} else {
		first, err = down.next()
	}
	if len(first) == 0 {
		if err == nil {
			err = errors.New("it closed the connection")
		}
		return nil, fmt.Errorf("wait for the server's greeting: %w", err)
	}
	return first, nil
}

// markedGreeting reads the server greeting from the member that a client is forwarded to. That
// member sends the out-of-band message protocol.Marker, and then the greeting. Packets before the
// marker are discarded: the member sent them while it still treated this connection as an ordinary
// client. If the member sends an ERR packet instead of a greeting, no marker precedes that packet.
func markedGreeting(down *connReader) ([]byte, error) {
	var got []byte
	marker := string(protocol.Marker.Append(nil))
	for {
		b, err := down.next()
		if len(b) == 0 || err != nil {
			return nil, err
		}
		got = append(got, b...)
		down.release()
		for len(got) > wire.HeaderSize || string(got) == marker {
			if string(got[:wire.HeaderSize]) == marker {
				if got = got[wire.HeaderSize:]; len(got) > 0 {
					return got, nil
				}
				return down.next()
			}
			end := wire.HeaderSize + wire.PayloadLen(got)
			switch {
			case got[wire.HeaderSize] == wire.MarkERR:
				return got, nil
			case end > protocol.MaxLoginPacket:
				return nil, fmt.Errorf("read greeting: packet of %d bytes: %w", end, protocol.ErrProtocol)
			}
			if len(got) < end {
				break
			}
			got = got[end:]
		}
	}
}
