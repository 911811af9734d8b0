package apiserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// defaultBodyTimeout is how long a client may take to send the body of a request.
const defaultBodyTimeout = 10 * time.Second

// withBodyTimeout sets a deadline for receiving each request's body. The function readJSON clears
// the deadline once the body has arrived, so that the operation itself may take longer.
func withBodyTimeout(next http.Handler, limit time.Duration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(limit)) // fails only in tests, which have no connection
		}
		next.ServeHTTP(w, r)
	})
}

// limitedListener limits each client address to api.MaxConnections connections. At the limit, a new
// connection replaces the oldest idle connection. If no connection is idle, the new connection is
// closed.
type limitedListener struct {
	net.Listener
	mu   sync.Mutex
	held map[string][]*limitedConn // open connections by client address, oldest first
}

// Accept returns the next connection that the per-address limit permits.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &limitedConn{Conn: raw, listener: l}
		if c.host, _, err = net.SplitHostPort(raw.RemoteAddr().String()); err != nil {
			c.host = raw.RemoteAddr().String()
		}
		excess := l.add(c)
		if excess != nil {
			_ = excess.Close()
		}
		if excess != c {
			return c, nil
		}
	}
}

// add registers a new connection. If the client's address now has too many connections, add returns
// a connection to close, which may be the new connection itself.
func (l *limitedListener) add(c *limitedConn) *limitedConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := append(l.held[c.host], c)
	l.held[c.host] = list
	if len(list) <= api.MaxConnections {
		return nil
	}
	return list[slices.IndexFunc(list, func(c *limitedConn) bool { return !c.busy.Load() })]
}

// trackRequests records whether a connection is serving a request, so that limitedListener closes
// only idle connections. It is the ConnState hook of the HTTP server.
func trackRequests(c net.Conn, state http.ConnState) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if shared, ok := c.(*limitedConn); ok {
		shared.busy.Store(state == http.StateActive || state == http.StateHijacked)
	}
}

type limitedConn struct {
	net.Conn
	listener *limitedListener
	host     string
	busy     atomic.Bool
}

// Close closes the connection and releases its slot.
func (c *limitedConn) Close() error {
	l := c.listener
	l.mu.Lock()
	if l.held[c.host] = slices.DeleteFunc(l.held[c.host], func(other *limitedConn) bool { return other == c }); len(l.held[c.host]) == 0 {
		delete(l.held, c.host)
	}
	l.mu.Unlock()
	return c.Conn.Close()
}
