package proxy

import (
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/socket"
)

// unread reports whether the socket has unread bytes.
func unread(c net.Conn) bool {
	raw := socket.Raw(c)
	if raw == nil {
		return false
	}
	n := 0
	_ = raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ) })
	return n > 0
}

// hungUp reports whether the peer has closed the connection, even if some of its data is still unread.
func hungUp(c net.Conn) (closed bool) {
	if raw := socket.Raw(c); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			closed = n > 0
		})
	}
	return closed
}

// cork sets TCP_CORK, which holds back a short write until the connection is closed. The peer then
// gets the data and the EOF in one segment.
func cork(c net.Conn) {
	if raw := socket.Raw(c); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, 1)
		})
	}
}

// isDistant reports whether the kernel has measured a round-trip time of at least distantMaster on a TCP
// connection.
func isDistant(c net.Conn) (distant bool) {
	if raw := socket.Raw(c); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			distant = err == nil && time.Duration(info.Rtt)*time.Microsecond >= distantMaster
		})
	}
	return distant
}
