//go:build linux

package clientaddr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/socket"
)

// Dial connects to the server on behalf of a client, and lets the given loops watch the connection. It does
// not wait, so the first read can still report that the connection has failed. The server treats the
// connection as TCP, and so do its methods LocalAddr and RemoteAddr.
func (a *Addresses) Dial(client netip.AddrPort, loops *socket.Loops) (net.Conn, error) {
	c, err := a.dial(client, loops)
	if err != nil {
		return nil, fmt.Errorf("connect to the local server: %w", err)
	}
	return c, nil
}

func (a *Addresses) dial(client netip.AddrPort, loops *socket.Loops) (net.Conn, error) {
	a.mu.Lock()
	listener, err := a.listener, a.err
	a.mu.Unlock()
	if err != nil {
		return nil, err
	}
	family, listener := copyOf(listener)
	fd, own, err := openBound(family, unix.SOCK_NONBLOCK)
	if err != nil {
		return nil, err
	}
	// The name is registered before the server can ask for it. No other socket can have it until this one is closed.
	forget := a.register(nameOf(own), client)
	if err := unix.Connect(fd, listener); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		forget()
		_ = unix.Close(fd)
		return nil, os.NewSyscallError("connect", err)
	}
	c, err := loops.Adopt(fd, net.TCPAddrFromAddrPort(client), net.TCPAddrFromAddrPort(a.server))
	if err != nil {
		forget()
		return nil, err
	}
	return &conn{Conn: c, forget: forget}, nil
}

// copyOf returns the family and a copy of an address, because package unix writes to the addresses that it gets.
func copyOf(address unix.Sockaddr) (family int, copied unix.Sockaddr) {
	if tcp, ok := address.(*unix.SockaddrInet4); ok {
		return unix.AF_INET, &unix.SockaddrInet4{Addr: tcp.Addr, Port: tcp.Port}
	}
	return unix.AF_UNIX, &unix.SockaddrUnix{Name: nameOf(address)}
}

// openBound returns a stream socket with an address that the kernel has chosen: a loopback port, or a name in
// the abstract namespace.
func openBound(family, flags int) (fd int, address unix.Sockaddr, err error) {
	if fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|flags, 0); err != nil {
		return 0, nil, os.NewSyscallError("socket", err)
	}
	address = &unix.SockaddrUnix{}
	if family == unix.AF_INET {
		address = &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	}
	if err = unix.Bind(fd, address); err == nil {
		address, err = unix.Getsockname(fd)
	}
	if err != nil {
		_ = unix.Close(fd)
		return 0, nil, os.NewSyscallError("bind", err)
	}
	return fd, address, nil
}

// nameOf returns a Unix or IPv4 address as a string.
func nameOf(address unix.Sockaddr) string {
	switch a := address.(type) {
	case *unix.SockaddrUnix:
		return a.Name
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port)).String()
	}
	return ""
}

// register records the client of the connection with the given name, until forget is called.
func (a *Addresses) register(name string, client netip.AddrPort) (forget func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.clients[name] = client
	return sync.OnceFunc(func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.clients, name)
	})
}

// conn is a connection that is registered with Addresses.
type conn struct {
	*socket.Conn
	forget func()
}

// Close removes the connection from Addresses, and closes the socket.
func (c *conn) Close() error {
	c.forget()
	return c.Conn.Close()
}
