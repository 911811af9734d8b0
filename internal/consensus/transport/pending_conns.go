package transport

import (
	"net"
	"sync"
)

// maxPending limits the accepted connections that have not completed the handshake.
const maxPending = 64

// pendingConns limits the number of connections that have not completed the handshake. At the
// limit, a new connection is still accepted, and an older one is closed instead: the oldest
// connection of the remote host that has the most pending connections. A client that holds many
// connections open therefore cannot lock out the members, which complete their handshakes quickly.
type pendingConns struct {
	mu    sync.Mutex
	conns []*pendingConn // oldest first
}

// pendingConn is one connection in pendingConns.
type pendingConn struct {
	host    string
	close   func()
	evicted bool // closed to stay within maxPending
}

// add registers a connection. The given function is called to close the connection if it is
// evicted.
func (l *pendingConns) add(remote net.Addr, end func()) *pendingConn {
	g := &pendingConn{host: hostOf(remote), close: end}
	l.mu.Lock()
	var victim *pendingConn
	if len(l.conns) >= maxPending {
		victim = l.evictionCandidate()
		victim.evicted = true
		l.drop(victim)
	}
	l.conns = append(l.conns, g)
	l.mu.Unlock()
	if victim != nil {
		victim.close()
	}
	return g
}

// evictionCandidate returns the oldest connection from the host with the most connections. The
// caller must hold l.mu.
func (l *pendingConns) evictionCandidate() *pendingConn {
	count, most := map[string]int{}, 0
	for _, g := range l.conns {
		count[g.host]++
		most = max(most, count[g.host])
	}
	for _, g := range l.conns {
		if count[g.host] == most {
			return g
		}
	}
	return nil // unreachable unless the list is empty
}

func (l *pendingConns) drop(g *pendingConn) {
	for i, o := range l.conns {
		if o == g {
			l.conns = append(l.conns[:i], l.conns[i+1:]...)
			return
		}
	}
}

// remove unregisters a connection whose handshake has completed or failed. It reports whether the
// connection had been evicted.
func (l *pendingConns) remove(g *pendingConn) (evicted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop(g)
	return g.evicted
}

// hostOf returns the address without its port.
func hostOf(remote net.Addr) string {
	if remote == nil {
		return ""
	}
	if h, _, err := net.SplitHostPort(remote.String()); err == nil {
		return h
	}
	return remote.String()
}
