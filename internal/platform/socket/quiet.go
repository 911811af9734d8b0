package socket

import (
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Reset closes a TCP connection with a reset.
func Reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}

// Peek copies bytes that have already arrived on c into b, without consuming them and without
// waiting. It returns their number.
func Peek(c net.Conn, b []byte) (n int) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { n, _, _ = unix.Recvfrom(int(fd), b, unix.MSG_PEEK|unix.MSG_DONTWAIT) })
	return max(n, 0)
}

// DefersAck reports whether DeferAck works on this system. It does not in some sandboxes that
// implement TCP themselves.
var DefersAck = sync.OnceValue(func() bool {
	const attempts = 3 // a pause of this process lets the acknowledgment go out
	for range attempts {
		if resetGoesUnnoticed() {
			return true
		}
	}
	return false
})

// resetGoesUnnoticed reports whether a listener overlooks a connection that is dialed with DeferAck
// and then reset. An ordinary connection follows it, and must be the first that is accepted.
func resetGoesUnnoticed() bool {
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return false
	}
	defer ln.Close() //nolint:errcheck // nothing is written
	quiet := net.Dialer{Timeout: time.Second, Control: DeferAck}
	c, err := quiet.DialContext(context.Background(), "tcp", ln.Addr().String())
	if err != nil {
		return false
	}
	Reset(c)
	ordinary, err := net.DialTimeout("tcp", ln.Addr().String(), time.Second)
	if err != nil {
		return false
	}
	defer ordinary.Close() //nolint:errcheck // nothing is written
	_ = ln.SetDeadline(time.Now().Add(time.Second))
	first, err := ln.Accept()
	if err != nil {
		return false
	}
	defer first.Close() //nolint:errcheck // nothing is written
	return first.RemoteAddr().String() == ordinary.LocalAddr().String()
}
