// Package socket reads and writes stream sockets without involving Go's scheduler.
//
// The scheduler assumes that any system call may block. In an idle process, the first system call
// wakes a runtime thread (sysmon), which then polls for blocked calls every few microseconds until
// the process is idle again. This polling doubles the cost of a small message. It is unnecessary
// for Go's sockets, because they are in non-blocking mode, and the runtime's poller reports when
// they are ready.
//
// To reduce scheduling overhead further, an event loop serves many connections in one goroutine; see Loops.
package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxShort is the size in bytes of the largest read or write that bypasses Go's scheduler. The size
// is limited because the goroutine cannot be preempted during such a call.
const maxShort = 64 << 10

// Stream is the interface common to TCP and Unix socket connections.
type Stream interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// underlying is a Stream without Read and Write.
type underlying interface {
	syscall.Conn
	LocalAddr() net.Addr
	RemoteAddr() net.Addr
	SetDeadline(time.Time) error
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
	CloseWrite() error
	Close() error
}

// Conn is a Stream whose Read and Write make their system calls without notifying the Go scheduler.
type Conn struct {
	underlying
	in, out transfer
}

// Unwrap returns the wrapped connection, or nil if an event loop watches the socket.
func (c *Conn) Unwrap() net.Conn {
	s, _ := c.underlying.(Stream)
	return s
}

// Wrap returns a connection whose Read and Write bypass the scheduler, or c itself if it is not a
// socket.
func Wrap(c net.Conn) net.Conn {
	s, ok := c.(Stream)
	if !ok {
		return c
	}
	raw := Raw(c)
	if raw == nil {
		return c
	}
	return wrap(s, raw)
}

// Raw returns the raw socket of c, or nil if c is not a socket.
func Raw(c net.Conn) syscall.RawConn {
	s, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

func wrap(s underlying, raw syscall.RawConn) *Conn {
	c := &Conn{underlying: s}
	c.in.try, c.in.poll = c.in.read, raw.Read
	c.out.try, c.out.poll = c.out.write, raw.Write
	return c
}

// transfer is a Read or Write in progress.
type transfer struct {
	mu  sync.Mutex // held for the whole transfer
	b   []byte     // the remainder of the caller's buffer
	n   int
	err error
	try func(fd uintptr) bool // attempts the read or write; false means "wait until ready"
	// poll calls the given function, and calls it again whenever the socket becomes ready, until
	// the function returns true.
	poll func(try func(fd uintptr) bool) error
}

func (t *transfer) read(fd uintptr) bool {
	t.n, t.err = Read(fd, t.b)
	return t.err != unix.EAGAIN //nolint:errorlint // the errno is never wrapped
}

func (t *transfer) write(fd uintptr) bool {
	for len(t.b) > 0 {
		n, err := Write(fd, t.b)
		if err != nil {
			t.err = err
			return err != unix.EAGAIN //nolint:errorlint // the errno is never wrapped
		}
		t.n += n
		t.b = t.b[n:]
	}
	t.err = nil
	return true
}

// run transfers the bytes of b.
func (t *transfer) run(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.b = b
	t.n = 0
	t.err = nil
	err := t.poll(t.try)
	t.b = nil
	if err == nil {
		err = t.err
	}
	return t.n, err
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n, err := c.in.run(b)
	switch {
	case err != nil:
		return 0, c.opError("read", err)
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.out.run(b)
	if err != nil {
		err = c.opError("write", err)
	}
	return n, err
}

// opError wraps an error in the same form as package net does.
func (c *Conn) opError(op string, err error) error {
	if e := (*net.OpError)(nil); errors.As(err, &e) {
		e.Op = op // the error came from the poller
		return e
	}
	return &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, err)}
}

// Read is read(2) on a socket in non-blocking mode. The error is an errno.
func Read(fd uintptr, b []byte) (int, error) {
	for {
		n, err := read(fd, b)
		if err != unix.EINTR { //nolint:errorlint // the errno is never wrapped
			return max(n, 0), err
		}
	}
}

// Write is write(2) on a socket in non-blocking mode. The error is an errno.
func Write(fd uintptr, b []byte) (int, error) {
	for {
		n, err := write(fd, b)
		if err != unix.EINTR { //nolint:errorlint // the errno is never wrapped
			return max(n, 0), err
		}
	}
}
