package proxy

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/platform/coalesce"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// Proxy serves the client ports of a node. Its methods may be called from any
// goroutine.
type Proxy struct {
	opt         Options
	log         *slog.Logger
	rw, ro      *port
	running     sync.WaitGroup // counts the running sessions
	served      servedCount
	done        chan struct{} // closed by Close
	limits      atomic.Pointer[limits]
	rules       limit.Current
	swept       sweepState // used only by EnforceRules
	inspections inspections
	defaults    state.DefaultsCache
	credentials credentials
	placements  placements
	sampler     sampler
	balancer    balancer
	tableLocks  tableLocks
	lost        lostStatements
	tlsAccounts coalesce.Queries[string, bool] // shares concurrent calls of Options.NeedsTLS for the same user name
	spareUsers  coalesce.Queries[string, bool] // does the same for Options.MayUseSpare
	loops       *socket.Loops
	tickets     tls.ClientSessionCache // see encryptionTo

	plan         atomic.Pointer[switchoverPlan]
	displacement displacement
	postponement atomic.Pointer[postponement]
	reservations reservations
	harms        harms
	outcomes     outcomes

	epoch        atomic.Uint64                 // see BeginEpoch
	phase        atomic.Pointer[recoveryPhase] // nil outside a recovery phase
	recoveryTook atomic.Int64
	revocations  revocations
	replays      replays

	reads           atomic.Pointer[Reads]
	readLocks       readLocks
	maxStaleness    atomic.Int64 // a time.Duration; see SetMaxStaleness
	readRoute       readRoute
	forwardFailures atomic.Uint64
	statements      statementCounters
	sizeChecks      atomic.Uint64 // number of calls of RefuseOversized
	requireTLS      atomic.Bool
	clientRefusal   atomic.Pointer[string]  // see RefuseClients
	loginTimeout    atomic.Int64            // a time.Duration
	logging         atomic.Pointer[Logging] // nil if no command is logged
	clientAddresses atomic.Bool
	enforcesHosts   atomic.Bool
	lateHopAt       atomic.Pointer[time.Time] // when a hop header last arrived after its connection had been accepted
	otherFiles      atomic.Int64              // see CountFiles
	lastServerTest  atomic.Pointer[PathFault] // see SetServerFault

	lastClient       atomic.Int64 // the Unix time at which the last session of a client ended
	avoidsLocalReads atomic.Bool

	mu        sync.Mutex
	listeners map[net.Listener]struct{}
	closed    bool
}

// New returns a proxy that has no routes yet; see SetRoute and SetLocal.
func New(opt Options) (*Proxy, error) {
	if opt.Socket == "" {
		return nil, fmt.Errorf("create proxy: no server socket is specified")
	}
	if opt.TLS == nil {
		return nil, fmt.Errorf("create proxy: no TLS configuration is specified")
	}
	opt = opt.withDefaults()
	p := &Proxy{opt: opt, log: opt.Logger, done: make(chan struct{}), listeners: map[net.Listener]struct{}{}}
	p.tickets = tls.NewLRUClientSessionCache(maxTickets)
	p.defaults.Lifetime = opt.ConfirmInterval
	p.inspections.inspector = opt.Inspector
	p.inspections.log = opt.Logger
	p.inspections.queries.Pause = pauseAfterInspection
	p.balancer.cluster, p.balancer.node = opt.Split.Cluster, opt.Node
	p.SetLimits(opt.MaxSessions, opt.HoldLimit)
	p.SetLoginTimeout(opt.LoginLimit)
	p.SetReads(Reads{})
	p.RefuseClients("")
	p.rw = newPort(p, "rw", true)
	p.ro = newPort(p, "ro", false)
	p.readRoute.local = p.ro.route
	var err error
	if p.loops, err = socket.NewLoops(max(1, runtime.NumCPU()/2)); err != nil { // leave the other half of the CPUs to mysqld
		return nil, fmt.Errorf("create proxy: %w", err)
	}
	p.running.Go(p.runUpkeep)
	return p, nil
}

// limits holds the options that can change at run time.
type limits struct {
	sessions int
	hold     time.Duration
}

// SetLimits changes Options.MaxSessions and Options.HoldLimit. Sessions that are already open or
// waiting are not affected.
func (p *Proxy) SetLimits(maxSessions int, hold time.Duration) {
	p.limits.Store(&limits{maxSessions, hold})
}

// SetRequireTLS sets whether new clients without TLS are refused.
func (p *Proxy) SetRequireTLS(on bool) { p.requireTLS.Store(on) }

// RefuseClients makes all ports refuse new sessions for the given reason. The reason "" admits them again.
func (p *Proxy) RefuseClients(reason string) { p.clientRefusal.Store(&reason) }

// SetClientAddresses sets whether the local server sees the real address of each new client. See
// Options.DialServer.
func (p *Proxy) SetClientAddresses(on bool) { p.clientAddresses.Store(on) }

func (p *Proxy) preservesClientAddrs() bool {
	return p.opt.DialServer != nil && p.clientAddresses.Load() && !p.addressesFail()
}

// ServeRW accepts clients of the read-write port. It returns nil when ln or the proxy is closed.
func (p *Proxy) ServeRW(ln net.Listener) error { return p.serve(p.rw, ln) }

// ServeRO accepts clients of the read-only port. It returns nil when ln or the proxy is closed.
func (p *Proxy) ServeRO(ln net.Listener) error { return p.serve(p.ro, ln) }

func (p *Proxy) serve(pt *port, ln net.Listener) error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		_ = ln.Close()
		return nil
	}
	p.listeners[ln] = struct{}{}
	p.mu.Unlock()
	return pt.serve(ln)
}

// SetRoute sets the route of the read-write port. Waiting connections use the new route
// immediately.
//
// If r names a master (Local or Remote), open sessions that have a different target migrate or end.
// A running Drain ends too. If r is None, open sessions stay on their
// current servers.
func (p *Proxy) SetRoute(r Route) {
	if r.Kind == RouteLocal {
		p.closeLinks()
	}
	p.rw.setRoute(r)
}

// Cut disconnects all sessions of the read-write port from their servers. A session that can
// migrate waits for the next master. The others end, and Cut returns their number. If the client of
// an ended session is waiting for a response, it gets an error packet. No error packet is sent in
// the middle of a response, or in an opaque session. Connections that are waiting for
// a route keep waiting.
//
// No data that is read from the server after Cut is called ever reaches a client.
func (p *Proxy) Cut(reason string) int {
	pt := p.rw
	pt.recordCutResults()
	var cut []*session
	for _, s := range pt.all() {
		if s.cut(reason) {
			cut = append(cut, s)
		}
	}
	limit := time.NewTimer(cutTimeout)
	defer limit.Stop()
	for _, s := range cut {
		select {
		case <-s.gone:
		case <-limit.C:
			p.log.Warn("closing sessions is slow", "port", pt.name, "limit", cutTimeout.String())
			return len(cut)
		}
	}
	if len(cut) > 0 {
		p.log.Info("sessions closed", "port", pt.name, "sessions", len(cut), "reason", reason)
	}
	return len(cut)
}

// Close closes the listeners, ends all sessions, and waits until the sessions have ended.
func (p *Proxy) Close() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	close(p.done)
	for ln := range p.listeners {
		_ = ln.Close()
	}
	p.mu.Unlock()
	for _, pt := range []*port{p.rw, p.ro} {
		pt.mu.Lock()
		pt.closed = true
		pt.mu.Unlock()
		for _, s := range pt.all() {
			s.shutdown()
		}
	}
	p.running.Wait()
	p.TakeSamples(0)
	return p.loops.Close()
}
