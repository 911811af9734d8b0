//go:build linux

package clientaddr

import (
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A TCP connection costs several times as much as a Unix socket, to open, to use and to close. The server
// treats a connection as TCP because of the descriptor that has accepted it. When the server calls listen,
// this package therefore puts a Unix socket behind that descriptor. If that fails, the connections use TCP.

// canReplaceListener reports whether the server's listen calls can be intercepted. The server would not
// start if they were, and nothing could answer them.
func canReplaceListener() bool {
	var system unix.Utsname
	var major, minor int
	_ = unix.Uname(&system)
	_, _ = fmt.Sscanf(unix.ByteSliceToString(system.Release[:]), "%d.%d", &major, &minor)
	if major < 5 || (major == 5 && minor < 9) { // SECCOMP_IOCTL_NOTIF_ADDFD is missing
		return false
	}
	pidfd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err == nil {
		_ = unix.Close(pidfd)
	}
	return err == nil
}

// addFDRequest is struct seccomp_notif_addfd of the kernel.
type addFDRequest struct {
	id    uint64
	flags uint32
	src   uint32
	fd    uint32
	mode  uint32
}

var errOtherSocket = errors.New("the socket is not the one for clients")

// replaceListener handles a listen call. If it is for the address Addresses.Server, the server gets a
// listening Unix socket in place of its own. On failure, nothing is changed.
func (s *server) replaceListener(n *notification) error {
	theirs, err := unix.PidfdGetfd(s.pidfd, int(n.args[0]), 0)
	if err != nil {
		return err
	}
	defer unix.Close(theirs) //nolint:errcheck // a copy
	if bound, err := unix.Getsockname(theirs); err != nil || nameOf(bound) != s.a.server.String() {
		return errOtherSocket
	}
	flags, err := unix.FcntlInt(uintptr(theirs), unix.F_GETFL, 0)
	if err != nil {
		return err
	}
	ours, address, err := openBound(unix.AF_UNIX, flags&unix.SOCK_NONBLOCK)
	if err != nil {
		return err
	}
	defer unix.Close(ours) //nolint:errcheck // the server has a copy
	// A connection beyond the backlog would fail instead of waiting, so back_log does not apply.
	if err := unix.Listen(ours, unix.SOMAXCONN); err != nil {
		return err
	}
	add := addFDRequest{id: n.id, flags: unix.SECCOMP_ADDFD_FLAG_SETFD, src: uint32(ours), fd: uint32(n.args[0]), mode: unix.O_CLOEXEC}
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(s.fd), unix.SECCOMP_IOCTL_NOTIF_ADDFD, uintptr(unsafe.Pointer(&add))); errno != 0 {
		return errno
	}
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	s.a.listener = address
	return nil
}
