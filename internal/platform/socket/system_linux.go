package socket

import (
	"syscall"

	"golang.org/x/sys/unix"
)

type epollEvent = unix.EpollEvent

const (
	readableEvent = unix.EPOLLIN
	writableEvent = unix.EPOLLOUT
	readEvents    = unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET
	hangupEvents  = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR
)

// DeferAck is a net.Dialer's Control function. It makes Linux hold back the last segment of the TCP
// handshake for up to 200 ms, until the first write or the close. The listening program therefore
// accepts the connection together with its first bytes, or never if it is closed with Reset.
func DeferAck(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0) // see DefersAck
	})
}
