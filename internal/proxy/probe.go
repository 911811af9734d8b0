package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/header"
)

// A probe follows the path of a new client without becoming a session: it is not counted or logged, and
// takes no connection of the server. Its header arrives together with the connection (see
// socket.DeferAck), so the port can tell it from a client before it connects to a server.
//
//	prober: header.AppendProbe
//	port:   probeAnswer, as JSON
//	both:   a TLS handshake between members, if the answer offers it; then the port sends one byte
//
// A handshake takes milliseconds of CPU time. The prober therefore omits it if the previous probe has
// succeeded, and Security.MemberState is unchanged on both sides.

// PathFault is why a new client would not reach a server.
type PathFault struct {
	Cause  Cause  `json:"cause"`
	Reason string `json:"reason"`
	// Shared is set if the fault lies with the master or its server, so that all nodes have it.
	Shared bool `json:"-"`
	// External is set if the fault is on the way to a source server outside the cluster.
	External bool `json:"-"`
}

// probeAnswer is a port's response to a probe.
type probeAnswer struct {
	Fault *PathFault `json:"fault,omitempty"`
	TLS   bool       `json:"tls,omitempty"`
	// TLSState is the port's Security.MemberState.
	TLSState string `json:"tls_state,omitempty"`
}

const (
	// maxProbeAnswer limits the length of a probeAnswer in bytes.
	maxProbeAnswer = 4096
	// maxUnrecognized is the number of consecutive probes that a port may take for clients. For
	// unrecognizedPause, Probe then only tests that the port is reachable. A TCP proxy in front
	// of a port causes this, because it separates the header from the connection.
	maxUnrecognized   = 2
	unrecognizedPause = 10 * time.Minute
)

// errUnrecognized means that a port has taken a probe for a client.
var errUnrecognized = errors.New("the port has not recognized the probe")

// Prober tests the path through one client port. It is not safe for concurrent use.
type Prober struct {
	port *port
	addr string
	// answersProbes reports whether the member at an address runs a release that knows probes.
	answersProbes func(addr string) bool
	own, member   probed
}

// probed holds what earlier probes have shown about the port at addr.
type probed struct {
	addr string
	// unrecognized counts the consecutive probes that the port has taken for clients.
	unrecognized     int
	lastUnrecognized time.Time
	// verified is zero unless TLS worked at the previous probe.
	verified tlsStates
}

// tlsStates holds the Security.MemberState of both sides.
type tlsStates struct{ prober, port string }

// NewProber returns a Prober for the port that listens at addr. The splitting port is a read-write port.
func (p *Proxy) NewProber(readWrite bool, addr string, answersProbes func(addr string) bool) *Prober {
	pt := p.ro
	if readWrite {
		pt = p.rw
	}
	return &Prober{port: pt, addr: addr, answersProbes: answersProbes}
}

// RouteChanged returns a channel that is closed at the next change of the port's route.
func (r *Prober) RouteChanged() <-chan struct{} {
	r.port.mu.Lock()
	defer r.port.mu.Unlock()
	return r.port.changed.Wait()
}

// Probe returns why a new client of the port would not reach a server, or nil. Each connection that it
// makes may take Options.DialLimit.
func (r *Prober) Probe(ctx context.Context) *PathFault {
	pt := r.port
	if _, err := r.ask(ctx, r.addr, &r.own); err != nil {
		return cmp.Or(pt.proxy.filesFault(), connectFault(fmt.Errorf("connect to the node's own port: %w", err)))
	}
	w := pt.routeFor(false)
	if !w.route.isRemote() {
		return pt.localFault(w.route)
	}
	if f := pt.limitFault(); f != nil {
		return f
	}
	f := r.remoteFault(ctx, w.route)
	if local := pt.routeFor(true).route; f != nil && !pt.rw && local.Kind == RouteLocal {
		return pt.localFault(local) // see session.connectReads
	}
	return f
}

// remoteFault tests the path to another member or to an external server.
func (r *Prober) remoteFault(ctx context.Context, to Route) *PathFault {
	if to.Kind == RouteExternal {
		f := r.port.proxy.Reach(ctx, to)
		if f != nil {
			f.Reason = "connect to the source server: " + f.Reason
			f.External = true
		}
		return f
	}
	if !r.answersProbes(to.Addr) {
		return r.port.proxy.Reach(ctx, to)
	}
	f, err := r.ask(ctx, to.Addr, &r.member)
	if err != nil {
		return connectFault(fmt.Errorf("connect to the member at %s: %w", to.Addr, err))
	}
	if f != nil {
		f.Reason = fmt.Sprintf("at %s, %s", to.Addr, f.Reason)
		f.Shared = r.port.rw && f.Cause != CauseMemberTLS
	}
	return f
}

func connectFault(err error) *PathFault {
	f := &PathFault{Cause: causeOfConnect(err, Remote("")), Reason: strings.ReplaceAll(err.Error(), "\n", "; ")}
	if errors.Is(err, errServerTLS) {
		f.Cause = CauseMemberTLS
	} else if f.Cause == CauseNoRoute {
		f.Cause = CauseUnreachable
	}
	return f
}

// Reach tests whether the target of a remote or external route accepts TCP connections, unnoticed by the
// program that listens there. It reports no fault if the system cannot do that.
func (p *Proxy) Reach(ctx context.Context, to Route) *PathFault {
	if !socket.DefersAck() {
		return nil
	}
	c, err := p.dialProbe(ctx, to)
	if err != nil {
		return connectFault(err)
	}
	socket.Reset(c)
	return nil
}

func (p *Proxy) dialProbe(ctx context.Context, to Route) (net.Conn, error) {
	d := net.Dialer{Timeout: p.opt.DialLimit, KeepAlive: -1, Control: socket.DeferAck}
	if to.Kind == RouteExternal {
		return socket.DialFirst(ctx, &d, strings.Split(to.Addr, ",")...)
	}
	return p.dialMember(ctx, &d, to.Addr)
}

// ask sends a probe to the port at addr, and returns the fault that the port reports.
func (r *Prober) ask(ctx context.Context, addr string, known *probed) (*PathFault, error) {
	p := r.port.proxy
	if known.addr != addr || (known.unrecognized > 0 && time.Since(known.lastUnrecognized) > unrecognizedPause) {
		*known = probed{addr: addr}
	}
	verified := known.verified
	known.verified = tlsStates{}
	if !socket.DefersAck() {
		return nil, nil
	}
	probe := header.AppendProbe(nil, p.opt.SigningKeyFor(addr), p.opt.Node, time.Now())
	c, err := p.dialProbe(ctx, Remote(addr))
	if err != nil {
		return nil, err
	}
	defer socket.Reset(c) // leaves no socket in TIME_WAIT
	if known.unrecognized >= maxUnrecognized {
		return nil, nil
	}
	_ = c.SetDeadline(time.Now().Add(p.opt.DialLimit))
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(past) })()
	answer, err := exchangeProbe(c, probe)
	if errors.Is(err, errUnrecognized) {
		known.unrecognized++
		known.lastUnrecognized = time.Now()
		return nil, nil
	}
	known.unrecognized = 0
	if err != nil || !answer.TLS {
		return answer.Fault, err
	}
	states := tlsStates{p.opt.TLS.MemberState(), answer.TLSState}
	if states != verified || states.port == "" {
		if err := p.probeTLS(c); err != nil {
			return nil, err
		}
	}
	known.verified = states
	return nil, nil
}

func exchangeProbe(c net.Conn, probe []byte) (probeAnswer, error) {
	if _, err := c.Write(probe); err != nil {
		return probeAnswer{}, err
	}
	var answer probeAnswer
	var syntax *json.SyntaxError
	var mismatch *json.UnmarshalTypeError
	switch err := json.NewDecoder(io.LimitReader(c, maxProbeAnswer)).Decode(&answer); {
	case errors.As(err, &syntax), errors.As(err, &mismatch):
		return probeAnswer{}, errUnrecognized
	case err != nil:
		return probeAnswer{}, fmt.Errorf("wait for a response: %w", err)
	}
	return answer, nil
}

func (p *Proxy) probeTLS(c net.Conn) error {
	conf, err := p.opt.TLS.ToMember(nil)
	if err == nil {
		_, err = tls.Client(c, conf).Read(make([]byte, 1))
	}
	var network net.Error
	if err != nil && (!errors.As(err, &network) || !network.Timeout()) {
		return fmt.Errorf("%w: %w", errServerTLS, err)
	}
	return err
}

// answerProbe tells a prober whether this node would accept a forwarded session. It takes at most
// Options.DialLimit.
func (pt *port) answerProbe(c net.Conn, probe []byte) {
	opt := &pt.proxy.opt
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(opt.DialLimit))
	_, _ = io.ReadFull(c, probe) // consumes the bytes that port.accept has seen
	var answer probeAnswer
	switch hop, _, err := header.ParseHop(probe, opt.VerificationKeysOf); {
	case err != nil:
		answer.Fault = &PathFault{Cause: CauseMemberTLS, Reason: err.Error()}
	case hop.Node != opt.Node:
		answer.Fault = pt.localFault(pt.routeFor(true).route)
		answer.TLS = answer.Fault == nil
	}
	if answer.TLS {
		answer.TLSState = opt.TLS.MemberState()
	}
	text, _ := json.Marshal(answer) // never fails
	if _, err := c.Write(text); err == nil && answer.TLS {
		_, _ = tls.Server(c, opt.TLS.Config(true)).Write([]byte{1})
	}
}

// localFault returns why a session with a route that stays on this node would not reach the server.
func (pt *port) localFault(r Route) *PathFault {
	if r.Kind != RouteLocal {
		return &PathFault{Cause: CauseNoRoute, Reason: r.Reason}
	}
	f := pt.limitFault()
	if f == nil {
		f = pt.serverFault()
	}
	if f != nil {
		f.Shared = pt.rw
	}
	return f
}

func (pt *port) limitFault() *PathFault {
	if u := pt.usage(); u.Used >= u.Limit {
		return &PathFault{Cause: CauseConnections, Reason: fmt.Sprintf("all %d connections of the port are in use (proxy.max_connections)", u.Limit)}
	}
	return pt.proxy.filesFault()
}

func (pt *port) serverFault() *PathFault {
	p := pt.proxy
	u := p.Connections().Server
	displaces := pt.rw && p.served.readersFill(u.Limit)
	if u.Limit > 0 && u.Used >= u.Limit && !displaces {
		return &PathFault{Cause: CauseConnections, Reason: fmt.Sprintf("all %d connections of mysqld are in use (engine.max_connections)", u.Limit)}
	}
	if f := p.lastServerTest.Load(); f != nil {
		return new(*f)
	}
	return nil
}

// SetServerFault sets the fault that probes report for the local server, or clears it if f is nil. It
// does not affect clients.
func (p *Proxy) SetServerFault(f *PathFault) { p.lastServerTest.Store(f) }

// UsesServer reports whether either port would connect a new client to the local server.
func (p *Proxy) UsesServer() bool {
	return p.rw.routeFor(true).route.Kind == RouteLocal || p.ro.routeFor(true).route.Kind == RouteLocal
}
