package clientpath

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// probeEvery is the interval between the probes of a port, and retryAfter that after a failed probe.
	probeEvery = time.Second
	retryAfter = 250 * time.Millisecond
	// certificatesEvery is how often the certificates are read.
	certificatesEvery = 2 * time.Second
)

// Port is a client port of this node.
type Port struct {
	Name       string // PortRW, PortRO or PortSplit
	Local      string // the address at which this process reaches it
	Advertised string
}

// Options connects a Monitor to its node. The functions are called from several goroutines.
type Options struct {
	Self  paxos.NodeID
	Boot  string
	Proxy *proxy.Proxy
	// Ports begins with the read-write port.
	Ports []Port
	// Active reports whether the node is a member, and is not stopping.
	Active func() bool
	// HasMaster reports whether any member accepts writes.
	HasMaster func() bool
	// Others returns the status of the other members that this node is in contact with.
	Others func() []api.MemberStatus
	// AnswersProbes reports whether the member with a port at addr runs a release that knows probes.
	AnswersProbes func(addr string) bool
	// LogIn opens and closes a connection to mysqld, and ServerPID returns its process ID or 0. Both are
	// nil on a witness.
	LogIn     func(context.Context) error
	ServerPID func() int
	// Certificates lists the certificates in use. It may block.
	Certificates func(context.Context) []api.Certificate
	// Changed is called when the other members should get this node's status.
	Changed func()
	Logger  *slog.Logger
}

// Monitor tests the clients' path through a node. It is safe for concurrent use.
type Monitor struct {
	o Options

	mu           sync.Mutex
	ports        []portEvidence // indexed like Options.Ports
	targets      map[api.UnreachablePort]*target
	rw, ro       history
	files        []api.Usage
	certificates []api.Certificate
}

// New returns a Monitor that knows of no fault yet.
func New(o Options) *Monitor {
	m := &Monitor{o: o, targets: map[api.UnreachablePort]*target{}}
	for _, p := range o.Ports {
		m.ports = append(m.ports, portEvidence{name: p.Name, address: p.Advertised})
	}
	return m
}

// Run tests the path until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for i := range m.o.Ports {
		running.Go(func() { m.probePort(ctx, i) })
	}
	if m.o.LogIn != nil {
		running.Go(func() { m.testServer(ctx) })
	}
	m.countFiles()
	var before proxy.Stats
	ticks := 0
	for range retry.Every(ctx, time.Second) {
		now := m.o.Proxy.Stats()
		m.mu.Lock()
		m.rw = m.rw.add(loginsOf(now.RW).minus(loginsOf(before.RW)))
		m.ro = m.ro.add(loginsOf(now.RO).minus(loginsOf(before.RO)))
		m.mu.Unlock()
		before = now
		ticks++
		if ticks%countFilesEvery == 0 || m.filesAreScarce() {
			m.countFiles()
		}
		m.reachOthers(ctx, &running)
	}
}

// WatchCertificates reads the certificates until ctx ends. A stalled disk can block it indefinitely.
func (m *Monitor) WatchCertificates(ctx context.Context) {
	var logged []finding
	phase := retry.NewPhase()
	for {
		list := m.o.Certificates(ctx)
		found := certificateFindings(list, time.Now())
		for _, f := range found {
			if !slices.ContainsFunc(logged, func(old finding) bool { return old.reason == f.reason }) {
				m.o.Logger.Warn("certificate must be replaced", telemetry.KeyProblem, f.name, telemetry.KeyReason, f.reason, telemetry.KeyHint, f.hint)
			}
		}
		logged = found
		m.mu.Lock()
		m.certificates = list
		m.mu.Unlock()
		if retry.Sleep(ctx, phase.UntilTick(certificatesEvery)) != nil {
			return
		}
	}
}

// Verdict judges the current evidence.
func (m *Monitor) Verdict() Verdict { return judge(m.evidence()) }

// NotReady returns why the node or one of its ports should get no new clients, or "". It names no addresses.
func (m *Monitor) NotReady(q api.ReadinessQuery) string { return m.evidence().notReady(q.Port) }

func (m *Monitor) evidence() *evidence {
	e := evidence{now: time.Now(), self: m.o.Self, boot: m.o.Boot, others: m.others(), connections: m.connections()}
	active := m.o.Active()
	m.mu.Lock()
	e.files, e.certificates = m.files, m.certificates
	e.rw, e.ro = m.rw, m.ro
	if active {
		e.ports, e.unreachable = slices.Clone(m.ports), m.unreachable(e.others)
	}
	m.mu.Unlock()
	return &e
}

// others returns the members that test their ports.
func (m *Monitor) others() []api.MemberStatus {
	return slices.DeleteFunc(m.o.Others(), func(o api.MemberStatus) bool { return o.Clients == nil || len(o.Clients.Ports) == 0 })
}

// probePort probes one port until ctx ends. A change of the route discards the results for the old route,
// and starts a probe at once.
func (m *Monitor) probePort(ctx context.Context, i int) {
	port := m.o.Ports[i]
	prober := m.o.Proxy.NewProber(port.Name != PortRO, port.Local, m.o.AnswersProbes)
	for {
		changed := prober.RouteChanged()
		route, cancel := context.WithCancel(ctx)
		go func() {
			defer cancel()
			select {
			case <-changed:
			case <-route.Done():
			}
		}()
		m.probeRoute(route, i, prober)
		if ctx.Err() != nil {
			return
		}
		m.update(i, func(s streak) streak {
			if s.fault != nil && s.fault.Cause == proxy.CauseFiles && !s.fault.Shared {
				return s // no route avoids this fault
			}
			return streak{}
		})
	}
}

// probeRoute probes a port until ctx ends.
func (m *Monitor) probeRoute(ctx context.Context, i int, prober *proxy.Prober) {
	name := m.o.Ports[i].Name
	logins := m.logins(name)
	phase := retry.NewPhase()
	for {
		began, loginsAtStart := time.Now(), m.logins(name)
		f := m.probe(ctx, prober)
		if ctx.Err() != nil {
			return
		}
		loginsAtLastProbe := logins
		logins = m.logins(name)
		if refuted(f, logins > loginsAtStart, logins > loginsAtLastProbe) {
			f = nil
		}
		// Other problems explain why there is no master, or no server for reads.
		explained := f != nil && f.Cause == proxy.CauseNoRoute && (name == PortRO || !m.o.HasMaster())
		m.update(i, func(s streak) streak {
			if explained {
				s = streak{}
			}
			return s.after(f, began, time.Now())
		})
		pause := phase.UntilTick(probeEvery)
		if f != nil && f.Cause != proxy.CauseNoRoute {
			pause = retryAfter
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (m *Monitor) probe(ctx context.Context, prober *proxy.Prober) *proxy.PathFault {
	if !m.o.Active() {
		return nil
	}
	f := prober.Probe(ctx)
	if f != nil && f.Cause != proxy.CauseNoRoute && f.Cause != proxy.CauseConnections {
		m.countFiles() // lets the next probe tell whether descriptors are the cause
	}
	return f
}

func (m *Monitor) logins(port string) uint64 {
	if port == PortRO {
		return m.o.Proxy.Stats().RO.Logins
	}
	return m.o.Proxy.Stats().RW.Logins
}

// update changes the streak of a port, and reports the beginning and the end of a fault.
func (m *Monitor) update(i int, change func(streak) streak) {
	m.mu.Lock()
	old := m.ports[i].streak
	s := change(old)
	m.ports[i].streak = s
	m.mu.Unlock()
	name := m.o.Ports[i].Name
	switch {
	case s.confirmed == old.confirmed:
		return
	case s.confirmed:
		m.o.Logger.Warn("new clients cannot connect", "port", name, telemetry.KeyProblem, string(s.fault.Cause), telemetry.KeyReason, s.fault.Reason)
	default:
		m.o.Logger.Info("client port no longer fails", "port", name)
	}
	m.o.Changed()
}
