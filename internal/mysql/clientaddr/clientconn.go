package clientaddr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/socket"
)

// A round trip over TCP costs several times as much as over a Unix socket, at both ends. The server
// needs TCP only for its single getpeername call on a new connection. While handling that call,
// this package therefore replaces the server's TCP socket with a Unix socket.

// clientConn is a connection to the server that this program has opened for a client.
type clientConn struct {
	address netip.AddrPort
	tcp     *socket.Conn

	mu          sync.Mutex
	waitEnded   bool   // Dial has stopped waiting, so the socket must no longer be replaced
	replacement int    // this program's end of the socket pair that replaced tcp, or -1
	inode       uint64 // the key in Addresses.replaced
}

var errWaitEnded = errors.New("the connection was canceled")

// localAddr returns the address of this program's end of the TCP connection.
func (v *clientConn) localAddr() netip.AddrPort { return v.tcp.LocalAddr().(*net.TCPAddr).AddrPort() }

// connect begins the TCP connection, without waiting for it. A later failure is reported by the first read.
// Package net would make a dozen more system calls, for a connection that lasts only until getpeername.
func (v *clientConn) connect(server netip.AddrPort, loops *socket.Loops) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	var local unix.Sockaddr
	err = unix.Connect(fd, &unix.SockaddrInet4{Addr: server.Addr().As4(), Port: int(server.Port())})
	if err == nil || errors.Is(err, unix.EINPROGRESS) {
		local, err = unix.Getsockname(fd)
	}
	if err != nil {
		_ = unix.Close(fd)
		return os.NewSyscallError("connect", err)
	}
	v.tcp, err = loops.Adopt(fd, net.TCPAddrFromAddrPort(addrOf(local)), net.TCPAddrFromAddrPort(server))
	return err
}

// awaitServer waits until the server has called getpeername or sent data, and returns the
// connection to use. If the server's TCP socket has been replaced, the result is a Unix socket
// connection. Otherwise it is the original TCP connection.
func (a *Addresses) awaitServer(ctx context.Context, v *clientConn, loops *socket.Loops) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = v.tcp.SetReadDeadline(time.Unix(1, 0)) })
	err := awaitData(v.tcp)
	if !stop() {
		err = ctx.Err()
	}
	a.forget(v)
	replacement := v.endWait()
	if err == nil {
		_ = socket.Raw(v.tcp).Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NODELAY, 1) })
		return v.tcp, nil
	}
	_ = v.tcp.Close()
	if replacement < 0 {
		return nil, err
	}
	release := func() { a.replaced.CompareAndDelete(v.inode, v) }
	if ctx.Err() != nil {
		_ = unix.Close(replacement)
		release()
		return nil, ctx.Err()
	}
	c, err := loops.Adopt(replacement, v.tcp.LocalAddr(), v.tcp.RemoteAddr())
	v.tcp = nil // v lives as long as the session
	if err != nil {
		release()
		return nil, err
	}
	return &conn{Stream: c, forget: release}, nil
}

// replacedBy returns the client connection whose TCP socket was replaced by the Unix socket fd, or
// nil.
func (a *Addresses) replacedBy(fd int) (*clientConn, error) {
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		return nil, err
	}
	found, _ := a.replaced.Load(stat.Ino)
	v, _ := found.(*clientConn)
	return v, nil
}

func (a *Addresses) forget(v *clientConn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.clients, v.localAddr())
}

// awaitData waits until the server has sent data, without consuming it. It returns an error if the
// connection ends first.
func awaitData(c net.Conn) error {
	var n int
	var failure error
	err := socket.Raw(c).Read(func(fd uintptr) bool {
		var one [1]byte
		n, _, failure = unix.Recvfrom(int(fd), one[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
		return !errors.Is(failure, unix.EAGAIN)
	})
	if err = cmp.Or(err, failure); err == nil && n == 0 {
		return errors.New("it has closed the connection")
	}
	return err
}

// endWait prevents any later replacement of the server's TCP socket with a Unix socket. If the
// replacement has already happened, endWait returns this program's end of the Unix socket.
// Otherwise it returns -1.
func (v *clientConn) endWait() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.waitEnded = true
	return v.replacement
}

// addFDRequest is struct seccomp_notif_addfd of the kernel.
type addFDRequest struct {
	id    uint64
	flags uint32
	src   uint32
	fd    uint32
	mode  uint32
}

// replaceSocket replaces a TCP socket in the server with a Unix socket. The seccomp notification n
// describes the server's getpeername call, whose first argument is the TCP socket. On failure,
// nothing is changed.
func (s *server) replaceSocket(n notification, v *clientConn, nonblocking bool) error {
	// Hold v.mu throughout, so that awaitServer cannot read v.replacement before it is set.
	// Replacing the socket closes the TCP connection, which wakes awaitServer immediately.
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.waitEnded || v.replacement >= 0 {
		return errWaitEnded
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("create a socket pair: %w", err)
	}
	defer unix.Close(pair[1]) //nolint:errcheck // the server has a copy
	var stat unix.Stat_t
	if err := errors.Join(unix.SetNonblock(pair[0], true), unix.SetNonblock(pair[1], nonblocking), unix.Fstat(pair[1], &stat)); err != nil {
		_ = unix.Close(pair[0])
		return fmt.Errorf("set up the server's socket: %w", err)
	}
	s.a.replaced.Store(stat.Ino, v)
	add := addFDRequest{id: n.id, flags: unix.SECCOMP_ADDFD_FLAG_SETFD, src: uint32(pair[1]), fd: uint32(n.args[0]), mode: unix.O_CLOEXEC}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(s.fd), unix.SECCOMP_IOCTL_NOTIF_ADDFD, uintptr(unsafe.Pointer(&add))); errno != 0 {
		_ = unix.Close(pair[0])
		s.a.replaced.Delete(stat.Ino)
		return fmt.Errorf("replace the server's socket: %w", errno)
	}
	v.replacement, v.inode = pair[0], stat.Ino
	return nil
}

// conn is a connection through a Unix socket that the server treats as TCP. It has the addresses of the TCP
// connection.
type conn struct {
	socket.Stream
	forget func()
}

// Close removes the connection from Addresses, and closes the socket.
func (c *conn) Close() error {
	c.forget()
	return c.Stream.Close()
}
