package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/paxos"
)

// Peer is another node and where its transport listens.
type Peer struct {
	ID   paxos.NodeID
	Addr string // host:port
}

// Handler receives what other nodes send. For each sending node, the methods are called
// sequentially and in order; for different nodes, they are called concurrently. While a method
// blocks, nothing more is read from that node. If the method blocks for longer than the idle
// timeout, the sending node closes the connection.
type Handler interface {
	// HandleMessages receives messages of one group that arrived together. The handler may retain
	// the data that the messages refer to, but must not retain the msgs slice itself.
	HandleMessages(from paxos.NodeID, group paxos.Group, msgs []paxos.Message)
	// HandleApp receives an announcement. The handler owns the payload.
	HandleApp(from paxos.NodeID, payload []byte)
}

// Options configure a transport. The fields Node, Listener, Self and Admit are required, and either
// Credentials or Insecure must be set. For the other fields, zero means the default.
type Options struct {
	Node     paxos.NodeID
	Listener net.Listener // the transport owns and closes it
	// Self returns this node's Hello. It is called for every connection, so that a node that has
	// just joined sends its current identity.
	Self func() Hello
	// Admit decides whether to accept another node, given that node's Hello. If Admit returns an
	// error, the node is refused, and both sides report the error. The error should wrap a reason
	// such as ErrWrongCluster. Admit is called for connections in both directions, at any time and
	// concurrently.
	//
	// After SetPeers and Recheck, Admit is called again for each accepted connection. It receives
	// the Hello that the peer sent when it connected, which may be outdated. For example,
	// Hello.Cluster is still empty if the peer joined a cluster after connecting.
	Admit       func(Hello) error
	Credentials Credentials
	// Insecure disables TLS, for benchmarks that measure its cost. Node IDs are then not
	// authenticated.
	Insecure bool

	Logger *slog.Logger
	// Resolver finds the IP addresses of host names; the default remembers them only in memory.
	Resolver *resolver.Resolver
	// Dial opens a connection to an IP address and port; the default is TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Locate, if set, returns an IP address at which other nodes have reached the given node, or
	// "". That address is tried when the node cannot be reached by its host name. Locate must not
	// block.
	Locate func(paxos.NodeID) string
	// Accepted, if set, is called for each accepted connection before its first message is handled.
	// It must not block.
	Accepted func(paxos.NodeID)

	QueueBytes       int           // limit on the bytes queued for one peer; default 32 MiB
	PingEvery        time.Duration // interval between pings; default 500 ms
	IdleTimeout      time.Duration // a connection is closed after this long without traffic; default 3 s
	DialTimeout      time.Duration // time limit for opening a connection; default 1 s
	HandshakeTimeout time.Duration // time limit for the TLS handshake and the hello frames; default 3 s
	RetryMin         time.Duration // first wait between connection attempts; default 50 ms
	RetryMax         time.Duration // longest wait between connection attempts; default 1 s
}

func (o *Options) check() error {
	switch {
	case o.Node == 0:
		return errors.New("create transport: node id 0 is invalid")
	case o.Listener == nil || o.Self == nil || o.Admit == nil:
		return errors.New("create transport: Listener, Self and Admit are required")
	case (o.Credentials == nil) != o.Insecure:
		return errors.New("create transport: either Credentials or Insecure is required")
	}
	return nil
}

func orDefault[T int | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}

func (o *Options) fill() {
	orDefault(&o.QueueBytes, 32<<20)
	orDefault(&o.PingEvery, 500*time.Millisecond)
	orDefault(&o.IdleTimeout, 3*time.Second)
	orDefault(&o.DialTimeout, time.Second)
	orDefault(&o.HandshakeTimeout, 3*time.Second)
	orDefault(&o.RetryMin, 50*time.Millisecond)
	orDefault(&o.RetryMax, time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Resolver == nil {
		o.Resolver = resolver.New(resolver.Options{})
	}
	if o.Dial == nil {
		d := &net.Dialer{KeepAlive: 15 * time.Second}
		o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return d.DialContext(ctx, "tcp", addr)
		}
	}
}

// Transport connects this node with its peers. It is safe for concurrent use.
type Transport struct {
	opt      Options
	boot     string
	start    time.Time
	log      *slog.Logger
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	refused  refusals
	handler  Handler
	pending  pendingConns
	peers    atomic.Pointer[map[paxos.NodeID]*peer]
	handlers sync.Map // method -> CallHandler

	unconfirmed atomic.Bool // see Hello.Unconfirmed

	mu      sync.Mutex
	started bool
	closed  bool
	inbound map[paxos.NodeID]*inbound
	stats   map[paxos.NodeID]*stats
}

// New makes a transport that does nothing until Start. The caller must Close it,
// which also closes the listener.
func New(opt Options) (*Transport, error) {
	if err := opt.check(); err != nil {
		return nil, err
	}
	opt.fill()
	t := &Transport{
		opt: opt, boot: newBoot(), start: time.Now(), log: opt.Logger,
		inbound: map[paxos.NodeID]*inbound{},
		stats:   map[paxos.NodeID]*stats{},
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.peers.Store(&map[paxos.NodeID]*peer{})
	return t, nil
}

// Start begins accepting and dialing connections, and passes incoming messages to h.
func (t *Transport) Start(h Handler) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.closed:
		return fmt.Errorf("start transport: %w", ErrClosed)
	case t.started:
		return errors.New("start transport: already started")
	}
	t.started, t.handler = true, h
	t.wg.Go(t.accept)
	for _, p := range *t.peers.Load() {
		t.wg.Go(p.run)
	}
	return nil
}

// Addr is where the transport listens.
func (t *Transport) Addr() net.Addr { return t.opt.Listener.Addr() }

// Close ends all connections and waits for all goroutines. It must not be called
// by a handler.
func (t *Transport) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return nil
	}
	t.closed = true
	t.mu.Unlock()
	t.cancel()
	err := t.opt.Listener.Close()
	t.wg.Wait()
	return err
}

// SetPeers sets the nodes to connect to, ignoring this node itself. It closes connections to nodes
// that were removed or whose address changed, and calls Admit again for accepted connections.
func (t *Transport) SetPeers(list []Peer) error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return fmt.Errorf("set peers: %w", ErrClosed)
	}
	old, now := *t.peers.Load(), map[paxos.NodeID]*peer{}
	for _, want := range list {
		if want.ID == t.opt.Node || want.ID == 0 {
			continue
		}
		if p := old[want.ID]; p != nil && p.addr == want.Addr {
			now[want.ID] = p
			continue
		}
		p := newPeer(t, want, t.statsOf(want.ID))
		now[want.ID] = p
		if t.started {
			t.wg.Go(p.run)
		}
	}
	t.peers.Store(&now)
	t.forget(now)
	t.wg.Go(t.recheck)
	t.mu.Unlock()
	for id, p := range old {
		if now[id] != p {
			p.cancel(errRemoved)
		}
	}
	return nil
}

// statsOf returns the counters of a node; t.mu is held.
func (t *Transport) statsOf(id paxos.NodeID) *stats {
	s := t.stats[id]
	if s == nil {
		s = &stats{}
		t.stats[id] = s
	}
	return s
}

// forget drops the counters of nodes that are not peers and are not connected. The caller holds
// t.mu.
func (t *Transport) forget(peers map[paxos.NodeID]*peer) {
	for id := range t.stats {
		if peers[id] == nil && t.inbound[id] == nil {
			delete(t.stats, id)
		}
	}
}

// Recheck calls Admit again for every accepted connection, and closes the connections that Admit
// refuses. Call Recheck when the inputs of Admit have changed. It does not wait for the results.
func (t *Transport) Recheck() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Go(t.recheck)
	}
}

func (t *Transport) recheck() {
	t.mu.Lock()
	list := slices.Collect(maps.Values(t.inbound))
	t.mu.Unlock()
	for _, in := range list {
		if err := t.opt.Admit(in.hello); err != nil {
			t.refuse(in.remote, in.hello.Node, err)
			in.end(fmt.Errorf("%w: %w", errNoLongerAdmitted, err))
		}
	}
}

// Send queues messages of one group for a peer. It never blocks. If there is no connection or the
// queue is full, the messages are dropped and counted.
func (t *Transport) Send(to paxos.NodeID, group paxos.Group, msgs []paxos.Message) {
	if p := (*t.peers.Load())[to]; p != nil && len(msgs) > 0 {
		p.send(group, msgs, (*session).flush)
	}
}

// SendLater is like Send, but leaves the messages in the queue for up to sendDelay, so that they
// share a write with later messages. If other data is written to the peer in the meantime, the
// delayed messages are written with it.
func (t *Transport) SendLater(to paxos.NodeID, group paxos.Group, msgs []paxos.Message) {
	if p := (*t.peers.Load())[to]; p != nil && len(msgs) > 0 {
		p.send(group, msgs, (*session).flushLater)
	}
}

// SendApp queues an announcement for a peer. An announcement is an opaque, one-way message of the
// application. SendApp never blocks. An error means that the announcement was dropped; nil does not
// guarantee delivery.
func (t *Transport) SendApp(to paxos.NodeID, payload []byte) error {
	p := (*t.peers.Load())[to]
	switch {
	case p == nil:
		return fmt.Errorf("send to node %d: %w", to, ErrUnknownPeer)
	case len(payload) > MaxApp:
		return fmt.Errorf("send %d bytes to node %d, limit %d: %w", len(payload), to, MaxApp, ErrTooLarge)
	}
	return p.sendApp(payload)
}

// Status returns a snapshot of all connections.
func (t *Transport) Status() Status {
	var st Status
	t.mu.Lock()
	for id, s := range t.stats {
		ps := PeerStatus{ID: id}
		s.fill(&ps)
		if in := t.inbound[id]; in != nil {
			ps.Accepted, ps.AcceptedSince = true, in.since
			ps.AcceptedIP, ps.acceptedBoot = in.ip, in.hello.Boot
		}
		st.Peers = append(st.Peers, ps)
	}
	t.mu.Unlock()
	peers := *t.peers.Load()
	for i := range st.Peers {
		if p := peers[st.Peers[i].ID]; p != nil {
			p.fill(&st.Peers[i])
		}
	}
	slices.SortFunc(st.Peers, func(a, b PeerStatus) int {
		if a.ID < b.ID {
			return -1
		}
		return 1
	})
	st.Refused = t.refused.snapshot()
	return st
}

// clock returns the monotonic time since the transport was created, in nanoseconds.
func (t *Transport) clock() int64 { return int64(time.Since(t.start)) }

// self returns this node's hello.
func (t *Transport) self() Hello {
	h := t.opt.Self()
	h.Version = Version
	h.Release = release.Current
	h.Node = t.opt.Node
	h.Boot = t.boot
	h.Unconfirmed = t.unconfirmed.Load()
	return h
}

// checkHello checks the hello of another node.
func (t *Transport) checkHello(c *conn, h *Hello) error {
	h.TLS = c.tlsState
	if err := c.identify(*h); err != nil {
		return err
	}
	if h.Node == t.opt.Node {
		return fmt.Errorf("check hello: node %d is this node's own id (each machine needs a unique ID; also check the members' addresses): %w",
			h.Node, ErrDuplicateNode)
	}
	return t.opt.Admit(*h)
}

// refuse records a refused connection, and logs it the first time.
func (t *Transport) refuse(remote net.Addr, node paxos.NodeID, err error) {
	host := hostOf(remote)
	r := Refusal{Last: time.Now(), Remote: host, Node: node, Reason: Reason(err), Error: err.Error(), Ambiguous: errors.Is(err, errCertificateRejected)}
	if t.refused.add(r) {
		t.log.Warn("connection refused", "remote", host, "node", uint64(node), "reason", Reason(err), "error", err)
	}
}

// isNormalClose reports whether err is an expected end of a connection rather than a failure.
func isNormalClose(err error) bool {
	return err == nil || errors.Is(err, io.EOF) || errors.Is(err, errReplaced) ||
		errors.Is(err, errRemoved) || errors.Is(err, ErrClosed)
}
