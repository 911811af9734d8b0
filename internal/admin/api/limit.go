package api

import (
	"net"
	"net/http"
	"sync"
	"time"
)

// Limits of what one client can hold.
const (
	maxConns  = 128              // connections from one address; more are closed at once
	bodyLimit = 10 * time.Second // for the body of a request
)

// timedBodies gives each request a time in which its body must have come. readJSON lifts it when
// it has, so that what is asked for may take longer.
func timedBodies(next http.Handler, limit time.Duration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(limit)) // tests have no connection
		}
		next.ServeHTTP(w, r)
	})
}

// sharedListener lets no address hold more than maxConns connections.
type sharedListener struct {
	net.Listener
	mu   sync.Mutex
	held map[string]int
}

// Accept waits for a connection from an address that has room for it.
func (l *sharedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		host, _, err := net.SplitHostPort(c.RemoteAddr().String())
		if err != nil {
			host = c.RemoteAddr().String()
		}
		if l.take(host, 1) {
			return &sharedConn{Conn: c, free: sync.OnceFunc(func() { l.take(host, -1) })}, nil
		}
		_ = c.Close()
	}
}

func (l *sharedListener) take(host string, n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n > 0 && l.held[host] >= maxConns {
		return false
	}
	if l.held[host] += n; l.held[host] == 0 {
		delete(l.held, host)
	}
	return true
}

type sharedConn struct {
	net.Conn
	free func()
}

// Close ends the connection and gives its room back.
func (c *sharedConn) Close() error {
	defer c.free()
	return c.Conn.Close()
}
