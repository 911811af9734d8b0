package proxy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

const (
	// maxResultSize limits the size of a follower's result, because the proxy buffers the whole
	// result. The result is sent to the client only after the master has committed the data that
	// the query read.
	maxResultSize = 4 << 20
	// livenessInterval is how often a link checks, during a query, that its follower is still healthy.
	livenessInterval = 100 * time.Millisecond
)

// link is the connection on which a session of the splitting port runs queries on a follower. It is
// logged in with the client's account. Only the goroutine that has acquired the session's dispatcher uses
// it, except for link.close.
type link struct {
	proxy      *Proxy
	member     uint64
	opened     time.Time
	server     ServerConnection
	generation uint64   // a value of Changes.Generation up to which the login has seen all account statements
	socket     net.Conn // the TCP connection

	conn net.Conn // the socket, or the TLS connection on top of it
	// waiting is a function that link.Read calls whenever the follower has been silent for
	// livenessInterval during a query. If it returns an error, the query ends. It is nil between
	// queries.
	waiting func() error
	caps    uint32
	mirror  state.Mirror
}

// linkTo returns the session's connection to follower f, with the session settings that the query
// needs. After an account statement, linkTo opens a new connection. The old connection
// could still have privileges that its account has lost.
func (d *dispatcher) linkTo(f Follower, o *state.Offload) (l *link, err error) {
	s, changes := d.s, d.s.port.proxy.opt.Split.Changes
	s.mu.Lock()
	if l = s.split.link; l != nil && (l.member != f.ID || changes.LoginsChanged(l.generation, endOfLog) || !l.mirror.Serves(o) || !l.idle()) {
		s.split.dropLink()
		l = nil
	}
	s.mu.Unlock()
	if l == nil {
		if l, err = d.openLink(f); err != nil {
			return nil, err
		}
	}
	l.generation = o.Generation()
	if err := l.mirror.Update(l, o); err != nil {
		if _, refused := errors.AsType[*wire.Error](err); refused {
			err = fmt.Errorf("%w: %s", unsuitable(placement.Setting), err.Error())
		}
		return nil, err
	}
	return l, nil
}

// openLink connects to a follower, and logs in on behalf of the client.
func (d *dispatcher) openLink(f Follower) (*link, error) {
	s, p := d.s, d.s.port.proxy
	dialer := net.Dialer{Timeout: followerTimeout, KeepAliveConfig: keepAlive}
	conn, err := p.dialMember(context.Background(), &dialer, f.Addr)
	if err != nil {
		return nil, err
	}
	conn = socket.Wrap(conn)
	l := &link{proxy: p, member: f.ID, opened: time.Now(), socket: conn, conn: conn}
	p.balancer.addLinks(f.ID, 1)
	s.mu.Lock()
	s.split.link, s.split.linked = l, true
	password, err := s.migration.password()
	login := s.handshake.Relogin()
	version := s.handshake.Greeting.Version
	wanted := d.connected() && !d.leavesFollower()
	l.caps = s.handshake.Caps
	s.mu.Unlock()
	if err != nil || !wanted {
		return nil, errUnsuitable
	}
	_ = conn.SetDeadline(time.Now().Add(2 * followerTimeout))
	route, down := resolvedRoute{route: Remote(f.Addr), hop: header.Reads}, newConnReader(conn)
	defer down.release()
	greeting, err := route.greet(conn, down, s.forwardingHeader(), p.opt.SigningKeyFor)
	if err != nil {
		return nil, err
	}
	login.Capabilities &^= wire.CapSessionTrack
	g, secured, _, err := s.logInAt(route.route, conn, bytes.Clone(greeting), login, password)
	if _, obstacle := errors.AsType[*state.Obstacle](err); obstacle || loginRefused(err) { // this concerns the account, not the follower
		return nil, fmt.Errorf("%w: %s", unsuitable(placement.Login), err.Error())
	}
	if err != nil {
		return nil, errors.New(err.Error()) // an error of the connection must not be taken for an error of the query
	}
	if g.Version != version {
		return nil, fmt.Errorf("the follower runs MySQL %s, and the master %s", g.Version, version)
	}
	l.conn = secured
	l.server = ServerConnection{Addr: f.Addr, ID: g.Connection, Opened: l.opened}
	return l, nil
}

// closeMirroredStatements closes the link's copies of the prepared statements that a command closes.
func (d *dispatcher) closeMirroredStatements(c *state.Command) {
	s := d.s
	if code := c.Code(); code != wire.ComStmtClose && code != wire.ComReset {
		return
	}
	s.mu.Lock()
	l := s.split.link
	s.mu.Unlock()
	if l == nil || !l.mirror.Outlives(c) {
		return
	}
	socket.HandOff(s.socket)
	if l.mirror.Close(l, c) != nil {
		s.dropLink()
	}
}

// idle reports whether the follower has neither closed the link nor sent anything since the last query.
func (l *link) idle() bool { return !readable(l.socket) }

// close ends the link without blocking. The follower then kills any query that is still running.
func (l *link) close() {
	l.proxy.balancer.addLinks(l.member, -1)
	_ = l.socket.Close()
}

// Read implements io.Reader. It fails if the follower sends nothing for followerTimeout. That
// timeout does not apply while a query is running: Read then waits until l.waiting returns an
// error.
func (l *link) Read(b []byte) (int, error) {
	for {
		limit := followerTimeout
		if l.waiting != nil {
			limit = livenessInterval
		}
		_ = l.socket.SetReadDeadline(time.Now().Add(limit))
		n, err := l.conn.Read(b)
		if n > 0 || l.waiting == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if err := l.waiting(); err != nil {
			return 0, err
		}
	}
}

var linkReaders = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, chunkSize) }}

// exchange sends commands in one write, and calls receive to read their responses.
func (l *link) exchange(receive func(*bufio.Reader) error, payloads ...[]byte) error {
	var packets []byte
	for _, payload := range payloads {
		if len(payload) >= wire.MaxPayload {
			return unsuitable(placement.Protocol)
		}
		packets = wire.AppendPacket(packets, 0, payload)
	}
	_ = l.socket.SetWriteDeadline(time.Now().Add(followerTimeout))
	if _, err := l.conn.Write(packets); err != nil {
		return err
	}
	in := linkReaders.Get().(*bufio.Reader)
	in.Reset(l)
	defer func() { in.Reset(nil); linkReaders.Put(in) }()
	return receive(in)
}

// response reads the response to a command.
func (l *link) response(in *bufio.Reader, code byte) (*protocol.Response, error) {
	r, conversation := new(protocol.Response), protocol.NewConversation(l.caps, 0, false)
	conversation.Begin(wire.AppendPacket(nil, 0, []byte{code}), nil, r)
	var packet []byte
	for size := 0; conversation.Pending(); {
		head, err := in.Peek(wire.HeaderSize)
		if err != nil {
			return nil, err
		}
		n := wire.HeaderSize + wire.PayloadLen(head)
		if size += n; size > maxResultSize || len(r.Rows) > state.MaxRows {
			return nil, unsuitable(placement.LargeResult)
		}
		packet = slices.Grow(packet[:0], n)[:n]
		if _, err := io.ReadFull(in, packet); err != nil {
			return nil, err
		}
		if _, _, err := conversation.FromServer(packet); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// Do implements state.Conn.
func (l *link) Do(payload []byte) (*protocol.Response, error) {
	responses, err := l.DoAll([][]byte{payload})
	if err != nil {
		return nil, err
	}
	return responses[0], nil
}

// DoAll implements state.Pipeline.
func (l *link) DoAll(payloads [][]byte) (responses []*protocol.Response, err error) {
	err = l.exchange(func(in *bufio.Reader) error {
		for _, payload := range payloads {
			r, err := l.response(in, payload[0])
			if err != nil {
				return err
			}
			responses = append(responses, r)
		}
		return nil
	}, payloads...)
	return responses, err
}

// query runs a query on the follower, after the follower has caught up with the master. It waits
// for the result for as long as the follower is healthy. Meanwhile it calls keepAlive, so that the
// client's idle session on the master does not reach wait_timeout.
func (l *link) query(o *state.Offload, keepAlive func() error) (r followerResult, err error) {
	payload, err := l.mirror.Command(l, o)
	if err != nil {
		return r, err
	}
	began := time.Now()
	position := func(in *bufio.Reader, code byte) (uint64, error) {
		a, err := l.response(in, code)
		if err != nil {
			return 0, err
		}
		if a.Err != nil {
			return 0, unsuitable(placement.LockedTables)
		}
		return a.Result.AffectedRows, nil
	}
	err = l.exchange(func(in *bufio.Reader) (err error) {
		if r.from, err = position(in, protocol.ComRead); err != nil {
			return err
		}
		healthy := time.Now()
		l.waiting = func() error {
			_, followers := l.proxy.opt.Split.Cluster.Readers()
			if slices.ContainsFunc(followers, func(f Follower) bool { return f.ID == l.member }) {
				healthy = time.Now()
			} else if time.Since(healthy) > followerTimeout {
				return errors.New("the follower is no longer healthy")
			}
			if keepAlive() != nil { // the next command for the master reports the failure
				return errUnsuitable
			}
			return nil
		}
		r.Response, err = l.response(in, payload[0])
		l.waiting = nil
		if err == nil {
			r.through, err = position(in, protocol.ComConfirm)
		}
		return err
	}, l.proxy.readCommands(payload)...)
	r.link, r.took = l, time.Since(began)
	return r, err
}

// readCommands returns the commands with which a follower runs a query on fresh data.
func (p *Proxy) readCommands(query []byte) [][]byte {
	read := []byte{protocol.ComRead}
	// Read the log position first: if the gate is open afterward, no other master has acknowledged a write.
	if position := p.rw.chosen(true); position != 0 && p.opt.Gate() {
		read = binary.BigEndian.AppendUint64(read, position)
	}
	return [][]byte{read, query}
}
