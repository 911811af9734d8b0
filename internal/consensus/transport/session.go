package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// maxCalls limits the outstanding calls per connection.
const maxCalls = 1024

// sendDelay and maxDelayed limit how long Transport.SendLater delays messages, and how many bytes
// it delays.
const (
	sendDelay  = 20 * time.Millisecond
	maxDelayed = 256 << 10
)

// session is an established connection that this node has dialed.
type session struct {
	p     *peer
	c     *conn
	out   *outbox
	start time.Time

	delaying atomic.Bool // a timer will wake the writer; see flushLater

	failed chan struct{} // closed by the first call of fail
	once   sync.Once
	err    error // why the session ended; valid once the failed channel is closed

	mu    sync.Mutex
	calls map[uint64]chan result // response channels of the outstanding calls, by call ID; nil after the session ends
	last  uint64
}

func newSession(p *peer, c *conn) *session {
	return &session{
		p: p, c: c, out: newOutbox(p.t.opt.QueueBytes, c.encrypted()), start: time.Now(),
		failed: make(chan struct{}), calls: map[uint64]chan result{},
	}
}

// fail ends the session. Only the first error is kept.
func (s *session) fail(err error) {
	s.once.Do(func() {
		s.err = err
		s.out.close()
		close(s.failed)
		s.c.raw.Close()
	})
}

// write sends the frames in the outbox and periodic pings, until the session fails.
func (s *session) write() error {
	tick := retry.NewTicker(s.p.t.opt.PingEvery)
	defer tick.Stop()
	s.ping()
	for {
		if err := s.writeAll(tick); err != nil {
			return err
		}
		select {
		case <-s.out.wake:
		case <-tick.C:
			tick.Again()
			s.out.trim()
			s.ping()
		case <-s.failed:
			return s.err
		}
	}
}

// writeAll drains the outbox, unless a sender is writing directly.
func (s *session) writeAll(tick retry.Ticker) error {
	if !s.out.tryLock() {
		return nil
	}
	defer func() { s.out.release(s.p.t.clock()) }()
	for b := s.out.take(); b != nil; b = s.out.take() {
		if err := s.c.write(b); err != nil {
			return err
		}
		select {
		case <-tick.C:
			tick.Again()
			s.ping()
		default:
		}
	}
	return nil
}

// flush writes a small amount of queued data directly in the sender's goroutine, if the write does
// not block. It wakes the writer goroutine for any remaining data.
func (s *session) flush() {
	if s.c.direct == nil {
		s.out.wake.Send()
		return
	}
	if !s.out.tryLockDirect(s.p.t.clock()) {
		return
	}
	for n := 0; n < directWriteLimit && len(s.out.rest) == 0; { // limit the bytes written, because other senders may keep queuing data
		b := s.out.take()
		if b == nil {
			break
		}
		s.out.rest = s.c.direct.write(b)
		n += max(s.c.direct.n, 1)
	}
	s.out.release(s.p.t.clock())
}

// flushLater arranges for the queued data to be written within sendDelay. It writes the data at
// once if there is so much that a delay would save nothing.
func (s *session) flushLater() {
	switch {
	case s.out.queued() > maxDelayed:
		s.flush()
	case !s.delaying.Swap(true):
		time.AfterFunc(sendDelay, func() {
			s.delaying.Store(false)
			s.out.wake.Send()
		})
	}
}

// ping queues a liveness probe. Its token is the send time, relative to the start of the session.
func (s *session) ping() {
	token := uint64(max(time.Since(s.start), 1))
	s.out.putUrgent(func(b []byte) []byte { return appendToken(b, framePing, token) })
}

// read processes the peer's responses until the session fails.
func (s *session) read() error {
	for {
		f, err := s.c.frames.next()
		if err != nil {
			return fmt.Errorf("read: %w", explain(err))
		}
		switch f.kind {
		case framePong:
			err = s.pong(f)
		case frameResponse:
			err = s.handleResponse(f)
		case frameRefuse:
			err = parseRefusal(f.payload, s.p.id)
		default:
			err = fmt.Errorf("read: frame of kind %d from the acceptor: %w", f.kind, ErrMalformed)
		}
		if err != nil {
			return err
		}
	}
}

func (s *session) pong(f frame) error {
	token, err := parseToken(f.payload)
	if err != nil || token == 0 {
		return err
	}
	if d := time.Since(s.start) - time.Duration(token); d >= 0 && d <= time.Since(s.start) {
		s.p.stats.rtt.Store(int64(max(d, 1)))
	}
	return nil
}

func (s *session) handleResponse(f frame) error {
	r, err := parseResult(f.payload)
	if err != nil {
		return err
	}
	if !f.owned {
		r.payload = bytes.Clone(r.payload)
	}
	s.mu.Lock()
	ch := s.calls[r.id]
	delete(s.calls, r.id)
	s.mu.Unlock()
	if ch != nil { // ch is nil if the caller has stopped waiting
		ch <- r
	}
	return nil
}

// abandon wakes the callers whose responses will never arrive.
func (s *session) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ch := range s.calls {
		close(ch)
	}
	s.calls = nil
}

// register allocates an ID and a response channel for a call.
func (s *session) register() (uint64, chan result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.calls == nil:
		return 0, nil, ErrNotConnected
	case len(s.calls) >= maxCalls:
		return 0, nil, ErrBusy
	}
	s.last++
	ch := make(chan result, 1)
	s.calls[s.last] = ch
	return s.last, ch, nil
}

func (s *session) unregister(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.calls, id)
}

// Call sends a request to a peer and waits for the response. If there is no connection, it waits
// for a connection until ctx is done. The error tells whether the call was executed.
// ErrUnknownPeer, ErrTooLarge, ErrBusy and ErrNotConnected mean that it was not executed. A
// *CallError is the peer's response. After ErrConnectionLost or an error from ctx, the outcome is
// unknown.
func (t *Transport) Call(ctx context.Context, to paxos.NodeID, method string, payload []byte) ([]byte, error) {
	p := (*t.peers.Load())[to]
	switch {
	case p == nil:
		return nil, fmt.Errorf("call %s on node %d: %w", method, to, ErrUnknownPeer)
	case len(payload) > MaxCall || len(method) > maxMethod:
		return nil, fmt.Errorf("call %s on node %d: %d bytes, limit %d: %w", method, to, len(payload), MaxCall, ErrTooLarge)
	}
	s, err := p.await(ctx)
	if err != nil {
		return nil, fmt.Errorf("call %s on node %d: %w", method, to, err)
	}
	r, err := s.call(ctx, method, payload)
	if err != nil {
		return nil, fmt.Errorf("call %s on node %d: %w", method, to, err)
	}
	if r.failed {
		return nil, &CallError{Peer: to, Method: method, Text: string(r.payload)}
	}
	return r.payload, nil
}

// await returns the current session. If there is no session, it waits until one is established.
func (p *peer) await(ctx context.Context) (*session, error) {
	for {
		p.mu.Lock()
		s, up := p.sess, p.up
		p.mu.Unlock()
		if s != nil {
			return s, nil
		}
		select {
		case <-up:
		case <-ctx.Done():
			return nil, errors.Join(ErrNotConnected, p.lastError(), ctx.Err())
		case <-p.ctx.Done():
			return nil, errors.Join(ErrNotConnected, context.Cause(p.ctx))
		}
	}
}

func (p *peer) lastError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastErr
}

func (s *session) call(ctx context.Context, method string, payload []byte) (result, error) {
	id, ch, err := s.register()
	if err != nil {
		return result{}, err
	}
	req := request{id: id, method: method, payload: payload}
	sent := s.out.putOrdered(req.size(), func(b []byte) []byte { return appendRequest(b, req) })
	if !sent {
		s.unregister(id)
		return result{}, ErrBusy
	}
	select {
	case r, ok := <-ch:
		if !ok {
			return result{}, errors.Join(ErrConnectionLost, s.err)
		}
		return r, nil
	case <-ctx.Done():
		s.unregister(id)
		return result{}, ctx.Err()
	}
}
