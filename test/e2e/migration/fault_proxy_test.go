package migration

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill"
)

// faultProxy is a TCP proxy in front of a server. It can simulate a network partition.
type faultProxy struct {
	to string

	mu          sync.Mutex
	cut         bool
	remaining   int64         // bytes that the server must still send before the channel done is closed; 0 if no countdown is running
	cutWhenDone bool          // cut the connections when remaining reaches 0
	done        chan struct{} // closed when remaining reaches 0
	conns       map[net.Conn]bool
	held        *heldRequest // the request to delay, set by the hold method
}

// newFaultProxy starts a proxy that listens in the network namespace of node n. If n is nil, the
// proxy listens in the namespace of the test process.
func newFaultProxy(t *testing.T, n *drill.Node, addr, to string) *faultProxy {
	t.Helper()
	listen := func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	if n != nil {
		listen = n.Listen
	}
	ln, err := listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	c := &faultProxy{to: to, conns: map[net.Conn]bool{}}
	t.Cleanup(func() { _ = ln.Close(); c.setCut(true) })
	go func() {
		for {
			from, err := ln.Accept()
			if err != nil {
				return
			}
			go c.forward(from)
		}
	}()
	return c
}

// setCut starts or heals the partition.
func (c *faultProxy) setCut(cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = cut
	for conn := range c.conns {
		if cut {
			_ = conn.Close()
		}
	}
}

// after returns a channel that is closed once the server has sent size more bytes. If cut is set,
// the proxy also starts a simulated network partition at that point.
func (c *faultProxy) after(size int64, cut bool) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remaining = size
	c.cutWhenDone = cut
	c.done = make(chan struct{})
	return c.done
}

func (c *faultProxy) forward(from net.Conn) {
	defer from.Close()
	to, err := net.Dial("tcp", c.to)
	if err != nil {
		return
	}
	defer to.Close()
	c.mu.Lock()
	if c.cut {
		c.mu.Unlock()
		return
	}
	c.conns[from], c.conns[to] = true, true
	c.mu.Unlock()
	done := make(chan struct{}, 2)
	go func() { _, _ = io.Copy(requestFilter{c, to}, from); done <- struct{}{} }()
	go func() { _, _ = io.Copy(responseCounter{c, from}, to); done <- struct{}{} }()
	<-done
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.conns, from)
	delete(c.conns, to)
}

// responseCounter counts the bytes from the server, and writes them to the client.
type responseCounter struct {
	c *faultProxy
	net.Conn
}

func (w responseCounter) Write(b []byte) (int, error) {
	w.c.mu.Lock()
	if w.c.remaining > 0 {
		if w.c.remaining -= int64(len(b)); w.c.remaining <= 0 {
			w.c.remaining = 0
			close(w.c.done)
			if w.c.cutWhenDone {
				w.c.mu.Unlock()
				w.c.setCut(true)
				return 0, net.ErrClosed
			}
		}
	}
	w.c.mu.Unlock()
	return w.Conn.Write(b)
}

// heldRequest is a request that the proxy delays.
type heldRequest struct {
	text              string
	reached, released chan struct{}
}

// hold delays the next unencrypted request that contains the given text, until the returned release
// function is called.
func (c *faultProxy) hold(text string) (reached <-chan struct{}, release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := &heldRequest{text, make(chan struct{}), make(chan struct{})}
	c.held = h
	return h.reached, func() { close(h.released) }
}

// requestFilter forwards the client's bytes to the server. It delays a request that contains the
// text passed to faultProxy.hold.
type requestFilter struct {
	c *faultProxy
	net.Conn
}

func (w requestFilter) Write(b []byte) (int, error) {
	w.c.mu.Lock()
	h := w.c.held
	matches := h != nil && bytes.Contains(b, []byte(h.text))
	if matches {
		w.c.held = nil
	}
	w.c.mu.Unlock()
	if matches {
		close(h.reached)
		<-h.released
	}
	return w.Conn.Write(b)
}
