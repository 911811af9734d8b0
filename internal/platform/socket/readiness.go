//go:build linux

package socket

import (
	"errors"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Readiness waits in Go's poller until one of several file descriptors is readable. It is not safe for
// concurrent use.
type Readiness struct {
	file *os.File
	raw  syscall.RawConn
}

// NewReadiness watches the given descriptors, which may be in blocking mode.
func NewReadiness(fds ...int) (*Readiness, error) {
	ep, file, raw, err := openEpoll()
	if err != nil {
		return nil, err
	}
	for _, fd := range fds {
		err = errors.Join(err, unix.EpollCtl(ep, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)}))
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return &Readiness{file: file, raw: raw}, nil
}

// Wait returns a descriptor that is readable or has hung up, and its epoll events.
func (r *Readiness) Wait() (fd int, events uint32) {
	var ready [1]unix.EpollEvent
	_ = r.raw.Read(func(ep uintptr) bool { return pollEvents(int(ep), ready[:]) > 0 }) // fails only after Close
	return int(ready[0].Fd), ready[0].Events
}

// Close releases the resources of r. It does not close the watched descriptors.
func (r *Readiness) Close() { _ = r.file.Close() }

// openEpoll creates an epoll descriptor that Go's poller watches. Closing the file closes the descriptor.
func openEpoll() (ep int, file *os.File, raw syscall.RawConn, err error) {
	if ep, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return 0, nil, nil, err
	}
	if err := unix.SetNonblock(ep, true); err != nil { // required by Go's poller
		_ = unix.Close(ep)
		return 0, nil, nil, err
	}
	file = os.NewFile(uintptr(ep), "epoll")
	if raw, err = file.SyscallConn(); err != nil {
		_ = file.Close()
		return 0, nil, nil, err
	}
	return ep, file, raw, nil
}

// pollEvents fetches the ready events of an epoll descriptor without blocking, and returns their number.
func pollEvents(ep int, events []unix.EpollEvent) int {
	for {
		n, _, errno := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(ep), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
		if errno == 0 {
			return int(n)
		}
		if errno != unix.EINTR {
			panic("socket: wait for events: " + errno.Error()) // cannot happen, because the arguments are valid
		}
	}
}
