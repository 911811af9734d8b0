package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// peer manages the outgoing connection to one node at one address. It holds the established
// connection (the session), if there is one. It redials after each failure, until ctx is canceled.
type peer struct {
	t      *Transport
	id     paxos.NodeID
	addr   string
	stats  *stats
	ctx    context.Context
	cancel context.CancelCauseFunc
	kick   notify.Wakeup // ends the wait between connection attempts

	mu        sync.Mutex
	sess      *session
	up        chan struct{} // this channel is closed while a session is established
	since     time.Time
	ip        string // IP address of the last connection; see PeerStatus.IP
	boot      string // Hello.Boot of the process that was reached at ip
	indirect  bool
	lastErr   error
	lastErrAt time.Time
}

func newPeer(t *Transport, p Peer, s *stats) *peer {
	n := &peer{t: t, id: p.ID, addr: p.Addr, stats: s, kick: notify.NewWakeup(), up: make(chan struct{})}
	n.ctx, n.cancel = context.WithCancelCause(t.ctx)
	return n
}

// backoffResetAfter is how long a session must last to reset the reconnect backoff.
const backoffResetAfter = time.Second

// run dials and writes until the peer is removed or the transport closed.
func (p *peer) run() {
	for attempt := 0; p.ctx.Err() == nil; attempt++ {
		lived, err := p.connectAny()
		if p.ctx.Err() != nil {
			return
		}
		p.recordError(err)
		if lived >= backoffResetAfter {
			attempt = 0
		}
		p.wait(backoff(attempt, p.t.opt.RetryMin, p.t.opt.RetryMax, rand.Float64()))
	}
}

// backoff returns the delay before the next connection attempt. The delay doubles with each
// attempt, between the two given bounds. Up to a quarter is subtracted as jitter, so that nodes
// that disconnected together do not reconnect together. r is a random number in [0, 1).
func backoff(attempt int, least, most time.Duration, r float64) time.Duration {
	b := retry.Backoff{Min: least, Max: most}
	d := b.Delay(attempt)
	return d - time.Duration(r*float64(d)/4)
}

// wait pauses for d before the next connection attempt. If the peer connects to this node, the
// pause is shortened, but not below a minimum. Without that minimum, each node's attempt could
// immediately trigger an attempt by the other node, in a busy loop.
func (p *peer) wait(d time.Duration) {
	least := min(d, p.t.opt.RetryMin/2)
	_ = retry.Sleep(p.ctx, least)
	timer := time.NewTimer(d - least)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.kick:
	case <-p.ctx.Done():
	}
}

// retryNow ends the wait before the next attempt. It is called when the peer has connected to this
// node.
func (p *peer) retryNow() { p.kick.Send() }

// connect establishes one connection and serves it until it closes. It returns how long the
// connection lasted.
func (p *peer) connect(addr string) (time.Duration, error) {
	dctx, cancel := context.WithTimeout(p.ctx, p.t.opt.DialTimeout)
	raw, err := p.t.opt.Dial(dctx, addr)
	cancel()
	if err != nil {
		return 0, fmt.Errorf("dial: %w", err)
	}
	defer raw.Close()
	stop := context.AfterFunc(p.ctx, func() { raw.Close() })
	defer stop()
	c, err := p.t.handshake(p.ctx, raw, p.id)
	if err != nil {
		return 0, err
	}
	welcome, err := p.exchangeHellos(c)
	if err != nil {
		return 0, err
	}
	select {
	case <-p.kick: // discard a retryNow from before this connection
	default:
	}
	release := p.reached(raw.RemoteAddr(), welcome.Boot)
	defer release()
	start := time.Now()
	err = p.serve(c)
	return max(time.Since(start), 1), err
}

// exchangeHellos sends this node's hello and verifies the peer's.
func (p *peer) exchangeHellos(c *conn) (Hello, error) {
	b, err := appendHello(nil, frameHello, p.t.self())
	if err != nil {
		return Hello{}, err
	}
	if _, err := c.stream.Write(b); err != nil {
		return Hello{}, fmt.Errorf("write hello: %w", explain(err))
	}
	f, err := c.frames.next()
	if err != nil {
		return Hello{}, fmt.Errorf("read welcome: %w", explain(err))
	}
	h, err := parseHello(f, frameWelcome)
	if refused := (*RefusedError)(nil); errors.As(err, &refused) {
		refused.By = p.id
		return Hello{}, err
	}
	if err == nil {
		err = p.t.checkHello(c, &h)
	}
	if err == nil && h.Node != p.id {
		err = fmt.Errorf("check welcome: node %d is listening at the address of node %d: %w", h.Node, p.id, ErrWrongNode)
	}
	if err != nil {
		_, _ = c.stream.Write(appendRefusal(nil, err)) // best effort: the connection is closed anyway
		return Hello{}, err
	}
	return h, c.endHandshake()
}

// serve runs a session on the connection, and returns when the session ends.
func (p *peer) serve(c *conn) error {
	s := newSession(p, c)
	p.attach(s)
	var read sync.WaitGroup
	read.Go(func() { s.fail(s.read()) })
	s.fail(s.write())
	c.raw.Close()
	p.detach()
	read.Wait()
	s.abandon()
	return s.err
}

func (p *peer) attach(s *session) {
	p.mu.Lock()
	p.sess, p.since = s, time.Now()
	close(p.up)
	p.mu.Unlock()
	p.t.log.Info("peer connected", "peer", uint64(p.id), "addr", p.addr)
}

func (p *peer) detach() {
	p.mu.Lock()
	p.sess, p.since = nil, time.Now()
	p.up = make(chan struct{})
	p.mu.Unlock()
}

// recordError stores the reason why there is no connection, and logs the reason if it has changed.
func (p *peer) recordError(err error) {
	if err == nil {
		return
	}
	p.mu.Lock()
	fresh := p.lastErr == nil || Reason(p.lastErr) != Reason(err) || p.since.After(p.lastErrAt)
	p.lastErr, p.lastErrAt = err, time.Now()
	p.mu.Unlock()
	if fresh {
		p.t.log.Warn("peer not connected", "peer", uint64(p.id), "addr", p.addr, "reason", Reason(err), "error", err)
	}
}

func (p *peer) session() *session {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sess
}

func (p *peer) send(group paxos.Group, msgs []paxos.Message, flush func(*session)) {
	s := p.session()
	if s == nil {
		p.stats.droppedDown.Add(uint64(len(msgs)))
		return
	}
	n, bytes := s.out.putMessages(group, msgs)
	if n > 0 {
		flush(s)
	}
	p.stats.messagesOut.Add(uint64(n))
	p.stats.bytesOut.Add(uint64(bytes))
	if n < len(msgs) {
		p.stats.droppedFull.Add(uint64(len(msgs) - n))
	}
}

func (p *peer) sendApp(payload []byte) error {
	s := p.session()
	if s == nil {
		p.stats.droppedDown.Add(1)
		return fmt.Errorf("send to node %d: %w", p.id, ErrNotConnected)
	}
	if !s.out.putUrgent(func(b []byte) []byte { return appendFrame(b, frameApp, payload) }) {
		p.stats.droppedFull.Add(1)
		return fmt.Errorf("send to node %d: %w", p.id, ErrBusy)
	}
	p.stats.messagesOut.Add(1)
	p.stats.bytesOut.Add(uint64(headerSize + len(payload)))
	return nil
}

func (p *peer) fill(ps *PeerStatus) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ps.Addr = p.addr
	ps.Connected = p.sess != nil
	ps.Since = p.since
	if moved := ps.Accepted && ps.acceptedBoot != p.boot && ps.AcceptedIP != p.ip; ps.Connected || !moved {
		ps.IP = p.ip
	}
	ps.Indirect = p.indirect
	if p.lastErr != nil {
		ps.Reason = Reason(p.lastErr)
		ps.LastError = p.lastErr.Error()
		ps.LastErrorAt = p.lastErrAt
	}
}
