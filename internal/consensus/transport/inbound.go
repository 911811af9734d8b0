package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// maxHandled limits the concurrent calls per connection; further calls fail with an error.
	maxHandled = 32
	// maxBatch and maxBatchBytes limit the messages passed to one handler call.
	maxBatch      = 1024
	maxBatchBytes = 4 << 20
	// responseLimit limits the bytes of responses queued for one dialer.
	responseLimit = 16 << 20
)

// emptyMessage is the encoded size of a message without entries. Such a message can be decoded
// directly from the reusable read buffer, because entries are the only part of a decoded message
// that points into that buffer.
var emptyMessage = (&paxos.Message{}).EncodedSize()

// CallHandler handles a remote call. The handler may retain the payload, but gives up ownership of
// the result that it returns. The context is canceled when the caller's connection closes.
type CallHandler func(ctx context.Context, from paxos.NodeID, payload []byte) ([]byte, error)

// Handle registers the handler of a method, for all peers.
func (t *Transport) Handle(method string, h CallHandler) { t.handlers.Store(method, h) }

// inbound is a connection that this node has accepted and admitted.
type inbound struct {
	t        *Transport
	c        *conn
	hello    Hello
	remote   net.Addr
	ip       string // the host of remote
	stats    *stats
	since    time.Time
	out      *outbox
	ctx      context.Context
	cancel   context.CancelCauseFunc
	done     chan struct{} // closed after the last message has been passed to the handler
	lastRecv atomic.Int64  // when the last frame arrived, in Transport.clock time
	slots    chan struct{} // semaphore for the calls being handled
}

// accept accepts connections until the listener is closed.
func (t *Transport) accept() {
	backoff := retry.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for {
		raw, err := t.opt.Listener.Accept()
		switch {
		case t.ctx.Err() != nil:
			if err == nil {
				raw.Close()
			}
			return
		case errors.Is(err, net.ErrClosed):
			t.log.Error("peer listener closed", "error", err)
			return
		case err != nil: // out of file descriptors, most likely
			t.log.Warn("accept failed", "error", err)
			_ = retry.Sleep(t.ctx, backoff.Next())
			continue
		}
		backoff.Reset()
		g := t.pending.add(raw.RemoteAddr(), func() { raw.Close() })
		t.wg.Go(func() { t.receive(raw, g) })
	}
}

// receive serves one accepted connection from its handshake to its end.
func (t *Transport) receive(raw net.Conn, g *pendingConn) {
	defer raw.Close()
	stop := context.AfterFunc(t.ctx, func() { raw.Close() })
	defer stop()
	in, node, err := t.acceptHandshake(raw)
	if t.pending.remove(g) {
		err = fmt.Errorf("accept: %d handshakes are in progress: %w", maxPending, ErrBusy)
	}
	if err != nil {
		if t.ctx.Err() == nil && !errors.Is(err, errUnconfirmed) { // that is usual after a start
			t.refuse(raw.RemoteAddr(), node, err)
		}
		return
	}
	err = in.serve()
	refused := (*RefusedError)(nil)
	switch {
	case t.ctx.Err() != nil || isNormalClose(err):
	case errors.As(err, &refused) || errors.Is(err, ErrMalformed):
		t.refuse(in.remote, node, err)
	default:
		t.log.Warn("connection from peer ended", "peer", uint64(node), "reason", Reason(err), "error", err)
	}
}

// acceptHandshake runs the handshake and admits the other node, or sends it the reason for the
// refusal.
func (t *Transport) acceptHandshake(raw net.Conn) (*inbound, paxos.NodeID, error) {
	c, err := t.handshake(t.ctx, raw, 0)
	if err != nil {
		return nil, 0, err
	}
	f, err := c.frames.next()
	if err != nil {
		return nil, c.peer, fmt.Errorf("read hello: %w", explain(err))
	}
	h, err := parseHello(f, frameHello)
	if err == nil {
		err = t.checkHello(c, &h)
	}
	var in *inbound
	if err == nil {
		t.unconfirmed.Store(false)
		in, err = t.admit(c, h)
	}
	if err != nil {
		_, _ = c.stream.Write(appendRefusal(nil, err)) // best effort: the connection is closed anyway
		return nil, c.peer, err
	}
	return in, h.Node, nil
}

// admit registers a new connection as the only inbound connection from its node. If that node is
// already connected, the new connection normally replaces the old one. But if the old connection
// belongs to a different process that is still alive, two processes share a node ID, and admit
// refuses the new connection.
func (t *Transport) admit(c *conn, h Hello) (*inbound, error) {
	in := &inbound{
		t: t, c: c, hello: h, remote: c.raw.RemoteAddr(), ip: hostOf(c.raw.RemoteAddr()), since: time.Now(),
		out: newOutbox(responseLimit, c.encrypted()), done: make(chan struct{}), slots: make(chan struct{}, maxHandled),
	}
	in.ctx, in.cancel = context.WithCancelCause(t.ctx)
	unconfirmed := t.checkConfirmed(h)
	for {
		t.mu.Lock()
		old := t.inbound[h.Node]
		if old == nil && unconfirmed == nil {
			in.stats = t.statsOf(h.Node)
			t.inbound[h.Node] = in
			t.mu.Unlock()
			return in, nil
		}
		t.mu.Unlock()
		err := unconfirmed
		if old != nil { // first, so that a clone beside its original is reported as a duplicate
			err = t.displace(old, h)
		}
		if err != nil {
			in.cancel(err)
			return nil, err
		}
	}
}

// displace handles a new connection from a node that is already connected. It normally closes the
// old connection. If the old connection belongs to a different process that is still alive, two
// machines share a node ID, and displace returns ErrDuplicateNode instead.
func (t *Transport) displace(old *inbound, h Hello) error {
	if old.hello.Boot != h.Boot {
		// The old connection comes from a different process. Wait to see whether that process is
		// still alive: if so, it sends several pings during this wait.
		start, wait := t.clock(), 3*t.opt.PingEvery
		select {
		case <-old.done:
			return nil
		case <-t.ctx.Done():
			return ErrClosed
		case <-time.After(wait):
		}
		if old.lastRecv.Load() > start+int64(wait/2) {
			return fmt.Errorf("admit node %d: a machine at %v is connected under that id (each machine needs a unique ID): %w",
				h.Node, old.remote, ErrDuplicateNode)
		}
	}
	old.end(errReplaced)
	select {
	case <-old.done:
		return nil
	case <-t.ctx.Done():
		return ErrClosed
	case <-time.After(t.opt.HandshakeTimeout):
		return fmt.Errorf("admit node %d: its last connection is still being handled: %w", h.Node, ErrBusy)
	}
}

// end closes the connection; serve then returns.
func (in *inbound) end(err error) {
	in.cancel(err)
	in.out.close()
	in.c.raw.Close()
}

// serve sends the welcome frame and dispatches incoming frames until the connection closes.
func (in *inbound) serve() error {
	var running sync.WaitGroup
	err := in.welcome()
	if err == nil {
		if accepted := in.t.opt.Accepted; accepted != nil {
			accepted(in.hello.Node)
		}
		running.Go(in.writeResponses)
		if p := (*in.t.peers.Load())[in.hello.Node]; p != nil {
			p.retryNow()
		}
		err = in.read(&running)
	}
	if cause := context.Cause(in.ctx); cause != nil {
		err = cause
	}
	in.end(err)
	in.t.mu.Lock()
	delete(in.t.inbound, in.hello.Node)
	in.t.forget(*in.t.peers.Load())
	in.t.mu.Unlock()
	close(in.done)
	running.Wait()
	return err
}

func (in *inbound) welcome() error {
	b, err := appendHello(nil, frameWelcome, in.t.self())
	if err != nil {
		return err
	}
	if _, err := in.c.stream.Write(b); err != nil {
		return fmt.Errorf("write welcome: %w", err)
	}
	in.lastRecv.Store(in.t.clock())
	in.c.frames.progress = in.sendKeepalive
	return in.c.endHandshake()
}

// writeResponses writes pongs and results, until the connection ends.
func (in *inbound) writeResponses() {
	for {
		if b := in.out.take(); b != nil {
			if err := in.c.write(b); err != nil {
				in.end(err)
				return
			}
			continue
		}
		in.out.trim()
		select {
		case <-in.out.wake:
		case <-in.ctx.Done():
			return
		}
	}
}

// sendKeepalive tells the dialer that this node is still reading a large frame, so that the dialer
// does not time out.
func (in *inbound) sendKeepalive() {
	now := in.t.clock()
	if now-in.lastRecv.Load() >= int64(in.t.opt.PingEvery) {
		in.lastRecv.Store(now)
		in.out.putUrgent(func(b []byte) []byte { return appendToken(b, framePong, 0) })
	}
}

// batch gathers messages of one group that arrived together.
type batch struct {
	group paxos.Group
	msgs  []paxos.Message
	bytes int
}

// read dispatches incoming frames until the connection closes.
func (in *inbound) read(running *sync.WaitGroup) error {
	var b batch
	for {
		f, err := in.c.frames.next()
		if err != nil {
			return fmt.Errorf("read: %w", explain(err))
		}
		if f.kind == frameMessage {
			err = in.message(&b, f)
		} else {
			in.flush(&b)
			err = in.handleFrame(f, running)
		}
		if err != nil {
			return err
		}
		if !in.c.frames.more() {
			in.lastRecv.Store(in.t.clock())
			in.flush(&b)
		}
	}
}

// message adds a message to the batch.
func (in *inbound) message(b *batch, f frame) error {
	p := f.payload
	if !f.owned && len(p) > emptyMessage {
		p = bytes.Clone(p) // copy the payload, because the decoded entries point into it
	}
	m, err := paxos.DecodeMessage(p)
	if errors.Is(err, paxos.ErrUnknownKind) {
		in.stats.droppedFalse.Add(1) // drop a message of an unknown kind: it comes from a newer release, and needs no response
		return nil
	}
	if err != nil {
		return fmt.Errorf("read message: %w: %w", ErrMalformed, err)
	}
	in.stats.messagesIn.Add(1)
	in.stats.bytesIn.Add(uint64(headerSize + f.size))
	if m.From != in.hello.Node || m.To != in.t.opt.Node {
		in.stats.droppedFalse.Add(1)
		return nil
	}
	if len(b.msgs) > 0 && (b.group != f.group || len(b.msgs) == maxBatch || b.bytes >= maxBatchBytes) {
		in.flush(b)
	}
	b.group = f.group
	b.msgs = append(b.msgs, m)
	b.bytes += f.size
	return nil
}

func (in *inbound) flush(b *batch) {
	if len(b.msgs) == 0 {
		return
	}
	in.t.handler.HandleMessages(in.hello.Node, b.group, b.msgs)
	clear(b.msgs) // release the entries
	b.msgs, b.bytes = b.msgs[:0], 0
}

// handleFrame handles the frames that are not consensus messages.
func (in *inbound) handleFrame(f frame, running *sync.WaitGroup) error {
	switch f.kind {
	case framePing:
		token, err := parseToken(f.payload)
		if err == nil {
			in.out.putUrgent(func(b []byte) []byte { return appendToken(b, framePong, token) })
		}
		return err
	case frameApp:
		in.stats.messagesIn.Add(1)
		in.stats.bytesIn.Add(uint64(headerSize + f.size))
		in.t.handler.HandleApp(in.hello.Node, ownedCopy(f, f.payload))
		return nil
	case frameRequest:
		return in.request(f, running)
	case frameRefuse:
		return parseRefusal(f.payload, in.hello.Node)
	}
	return fmt.Errorf("read: frame of kind %d from the dialer: %w", f.kind, ErrMalformed)
}

// ownedCopy returns part of a frame's payload, copying it if it points into the read buffer.
func ownedCopy(f frame, part []byte) []byte {
	if f.owned {
		return part
	}
	return bytes.Clone(part)
}

// request starts the handler of a call.
func (in *inbound) request(f frame, running *sync.WaitGroup) error {
	r, err := parseRequest(f.payload)
	if err != nil {
		return err
	}
	h, ok := in.t.handlers.Load(r.method)
	if !ok {
		in.reply(r.id, nil, errors.New(UnknownMethod+" (run the same release on all nodes)"))
		return nil
	}
	select {
	case in.slots <- struct{}{}:
	default:
		in.reply(r.id, nil, fmt.Errorf("%d calls are being handled: %w", maxHandled, ErrBusy))
		return nil
	}
	payload := ownedCopy(f, r.payload)
	running.Go(func() {
		defer func() { <-in.slots }()
		res, err := h.(CallHandler)(in.ctx, in.hello.Node, payload)
		in.reply(r.id, res, err)
	})
	return nil
}

// reply queues the response to a call. If the queue is full because the calling node is not
// reading, reply closes the connection. That node's pending calls then fail instead of waiting
// forever.
func (in *inbound) reply(id uint64, res []byte, err error) {
	if err == nil && len(res) > MaxCall {
		err = fmt.Errorf("result of %d bytes, limit %d: %w", len(res), MaxCall, ErrTooLarge)
	}
	r := result{id: id, payload: res}
	if err != nil {
		r.failed, r.payload = true, []byte(display.Prefix(err.Error(), maxHello))
	}
	if !in.out.putOrdered(r.size(), func(b []byte) []byte { return appendResult(b, r) }) && in.ctx.Err() == nil {
		in.end(fmt.Errorf("respond to call: %w", ErrBusy))
	}
}
