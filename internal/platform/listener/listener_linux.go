package listener

import (
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"
)

// dropSYN is a socket filter that drops requests for a connection. A TCP socket's filter sees the TCP
// header, whose byte 13 has the flags.
var dropSYN = []unix.SockFilter{
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 13},
	{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: 0x02, Jf: 1},
	{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxUint32},
}

func (m *member) set(mode Mode) error {
	if mode == m.mode {
		return nil
	}
	err := m.control(func(fd int) error {
		switch mode {
		case Refuse: // the socket stays bound to its port
			return unix.Shutdown(fd, unix.SHUT_RD)
		case Delay:
			filter := &unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]}
			if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter); err != nil {
				return err
			}
		default:
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) // fails if there is no filter
		}
		return unix.Listen(fd, math.MaxInt32) // the kernel lowers the backlog to its limit
	})
	if err != nil {
		return fmt.Errorf("change listener %s: %w", m.Addr(), err)
	}
	m.mode = mode
	return nil
}

// hasQueue reports whether established connections wait to be accepted.
func (m *member) hasQueue() bool {
	var info *unix.TCPInfo
	err := m.control(func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	return err == nil && info.Unacked > 0 // for a listener, this field is the length of the queue
}

func (m *member) control(f func(fd int) error) error {
	raw, err := m.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Control(func(fd uintptr) { failure = f(int(fd)) })
	return errors.Join(err, failure)
}
