package clientaddr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A round trip over TCP costs several times as much as over a Unix socket, at both ends. The server
// needs TCP only for its single getpeername call on a new connection. While handling that call,
// this package therefore replaces the server's TCP socket with a Unix socket.

// clientConn is a connection to the server that this program has opened for a client.
type clientConn struct {
	address netip.AddrPort
	tcp     *net.TCPConn

	mu          sync.Mutex
	waitEnded   bool     // Dial has stopped waiting, so the socket must no longer be replaced
	replacement *os.File // this program's end of the socket pair that replaced tcp, or nil
	inode       uint64   // the key in Addresses.replaced
}

var errWaitEnded = errors.New("the connection was canceled")

// localAddr returns the address of this program's end of the TCP connection.
func (v *clientConn) localAddr() netip.AddrPort { return v.tcp.LocalAddr().(*net.TCPAddr).AddrPort() }

// awaitServer waits until the server has called getpeername or sent data, and returns the
// connection to use. If the server's TCP socket has been replaced, the result is a Unix socket
// connection. Otherwise it is the original TCP connection.
func (a *Addresses) awaitServer(ctx context.Context, v *clientConn) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = v.tcp.SetReadDeadline(time.Unix(1, 0)) })
	hasData := awaitData(v.tcp)
	inTime := stop()
	if hasData && inTime {
		return &conn{stream: v.tcp, local: v.tcp.LocalAddr(), forget: func() { a.forget(v) }}, nil
	}
	a.forget(v)
	_ = v.tcp.Close()
	replacement := v.endWait()
	release := func() { a.replaced.CompareAndDelete(v.inode, v) }
	if replacement == nil && inTime {
		return nil, errors.New("it has closed the connection")
	}
	if !inTime {
		_ = replacement.Close() // Close is safe on a nil file
		release()
		return nil, ctx.Err()
	}
	c, err := net.FileConn(replacement) // duplicates the descriptor
	_ = replacement.Close()
	if err != nil {
		release()
		return nil, err
	}
	return &conn{stream: c.(*net.UnixConn), local: v.tcp.LocalAddr(), forget: release}, nil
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

// awaitData waits until the server has sent data, without consuming it. It returns false if the
// connection ends first.
func awaitData(c *net.TCPConn) (yes bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Read(func(fd uintptr) bool {
		var one [1]byte
		n, _, err := unix.Recvfrom(int(fd), one[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
		yes = n > 0
		return !errors.Is(err, unix.EAGAIN)
	})
	return yes && err == nil
}

// endWait prevents any later replacement of the server's TCP socket with a Unix socket. If the
// replacement has already happened, endWait returns this program's end of the Unix socket.
// Otherwise it returns nil.
func (v *clientConn) endWait() *os.File {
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
	if v.waitEnded || v.replacement != nil {
		return errWaitEnded
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("create a socket pair: %w", err)
	}
	defer unix.Close(pair[1]) //nolint:errcheck // the server has a copy
	var stat unix.Stat_t
	if err := errors.Join(unix.SetNonblock(pair[1], nonblocking), unix.Fstat(pair[1], &stat)); err != nil {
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
	v.replacement, v.inode = os.NewFile(uintptr(pair[0]), "server"), stat.Ino
	return nil
}

// stream is the interface common to TCP and Unix connections.
type stream interface {
	net.Conn
	SyscallConn() (syscall.RawConn, error)
	CloseWrite() error
}

// conn is a connection that the server treats as TCP.
type conn struct {
	stream
	local  net.Addr
	once   sync.Once
	forget func()
}

// LocalAddr returns the local address of the TCP connection.
func (c *conn) LocalAddr() net.Addr { return c.local }

// Close removes the connection from Addresses, and then closes the socket. In the opposite order, a
// new connection could reuse the local address, and its entry would be removed by mistake.
func (c *conn) Close() error {
	c.once.Do(c.forget)
	return c.stream.Close()
}
