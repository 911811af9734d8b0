package agent

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/paxos"
)

// gates implements control.Gate: it makes the proxy admit or block clients. The proxy calls the
// method allows, and an undo calls hold; only the control loop calls the other methods.
type gates struct {
	proxy *proxy.Proxy
	// addr finds the read-write port of a member.
	addr  func(paxos.NodeID) (string, bool)
	lease func() bool
	term  func() paxos.Ballot // returns the term in which this node is the leader, or zero
	// importSource returns the route to the source server that the cluster replicates from.
	importSource func() proxy.Route
	epoch        func() uint64 // returns the log position at which the newest epoch has begun
	serves       func()        // called when the local server begins to serve

	held           clientHold
	open           atomic.Pointer[paxos.Ballot] // the term for which the gate is open; nil if it is closed
	drained        atomic.Bool
	undrain        context.CancelFunc
	cut            chan struct{} // closed when the latest call of Close has disconnected all sessions; nil before the first call
	routesToSource bool          // the read-write port forwards to an external server
}

// allows reports whether the proxy may forward data from the server to a client. The proxy calls it
// for every part of a response. The result is true only if this node holds the leader's lease, and
// is still in the leadership term that was passed to Open.
func (g *gates) allows() bool {
	term := g.open.Load()
	return term != nil && g.term() == *term && g.lease()
}

// Open admits clients for the given leadership term. If the sessions of an earlier term are still
// being disconnected, Open waits for that to finish, so that new sessions are not disconnected too.
func (g *gates) Open(term paxos.Ballot) {
	if g.cut != nil {
		<-g.cut
	}
	g.endDrain()
	g.proxy.BeginEpoch(g.epoch())
	g.open.Store(&term)
}

// Close stops admitting clients. From that moment, no data from the local server reaches a client.
// The existing connections are closed in the background.
func (g *gates) Close(reason string) {
	g.Pause(reason)
	before, done := g.cut, make(chan struct{})
	g.cut = done
	go func() {
		defer close(done)
		if before != nil {
			<-before
		}
		g.proxy.Cut(reason)
	}()
}

// Pause is like Close, but keeps the connections open. The proxy withholds the server's responses.
func (g *gates) Pause(reason string) {
	g.open.Store(nil)
	g.endDrain()
	g.setRoute(proxy.None(reason))
}

// Drain migrates or closes the read-write sessions in the background, each at a point where it has
// no open transaction. It calls done when no session is left to wait for.
func (g *gates) Drain(done func()) {
	ctx, cancel := context.WithCancel(context.Background())
	g.undrain = cancel
	g.setDraining(true)
	g.drained.Store(false)
	go func() {
		if left, _ := g.proxy.DrainForSwitchover(ctx); left == 0 && ctx.Err() == nil {
			g.drained.Store(true)
			done()
		}
	}()
}

// Drained reports whether all sessions have been drained.
func (g *gates) Drained() bool { return g.drained.Load() }

// DrainProgress implements control.Gate.
func (g *gates) DrainProgress() time.Time { return g.proxy.DrainProgress() }

func (g *gates) endDrain() {
	if g.undrain != nil {
		g.undrain()
		g.undrain = nil
		g.setDraining(false)
	}
	g.drained.Store(false)
}

// OpenReads admits clients to the read-only port.
func (g *gates) OpenReads() {
	g.serves()
	g.proxy.SetLocal(true, "")
}

// CloseReads ends the sessions that the read-only port has on the local server, and admits no new ones.
func (g *gates) CloseReads(reason string) { g.proxy.SetLocal(false, reason) }

// RouteTo routes new sessions to the master.
func (g *gates) RouteTo(r decide.Route) {
	wasImporting := g.routesToSource
	g.routesToSource = r.Kind == decide.RouteExternal
	switch r.Kind {
	case decide.RouteExternal:
		g.setRoute(g.importSource())
	case decide.RouteLocal:
		g.setRoute(proxy.Local())
	case decide.RouteRemote:
		if addr, ok := g.addr(r.Node); ok {
			g.setRoute(proxy.Remote(addr))
			return
		}
		g.setRoute(proxy.None("the master has not announced its address"))
	default:
		g.setRoute(proxy.None("no master is known"))
		if wasImporting { // close the sessions that were forwarded to the import's source server, because that server is now read-only
			go g.proxy.Cut("the cluster is taking over from its source server")
		}
	}
}

// keyLimit bounds the size of the server's key file.
const keyLimit = 64 << 10

// serverKey returns a function that loads the RSA private key that mysqld generated at its first
// start.
func serverKey(path string) protocol.KeySource {
	var known atomic.Pointer[rsa.PrivateKey]
	return func() (*rsa.PrivateKey, error) {
		if k := known.Load(); k != nil {
			return k, nil
		}
		st, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("read the server's key: %w", err)
		}
		if st.Size() > keyLimit {
			return nil, fmt.Errorf("read the server's key: %d bytes", st.Size())
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("read the server's key: %w", err)
		}
		k, err := parseKey(b)
		if err != nil {
			return nil, fmt.Errorf("read the server's key %s: %w", path, err)
		}
		known.Store(k)
		return k, nil
	}
}

func parseKey(b []byte) (*rsa.PrivateKey, error) {
	block, _ := pem.Decode(b)
	if block == nil {
		return nil, fmt.Errorf("no PEM block")
	}
	if k, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return k, nil
	}
	any, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	k, ok := any.(*rsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("not an RSA key")
	}
	return k, nil
}
