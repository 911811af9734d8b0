//go:build linux

package clientaddr

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/socket"
)

// notification is struct seccomp_notif of the kernel.
type notification struct {
	id    uint64
	pid   uint32
	flags uint32
	nr    int32
	arch  uint32
	ip    uint64
	args  [6]uint64
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	val   int64
	err   int32
	flags uint32
}

// serve receives the seccomp notification descriptor from the launcher, and handles notifications
// until the server exits. It calls the given function to update the error that the Err method
// reports.
func (a *Addresses) serve(launcher *os.File, pid int, set func(error)) {
	fd, err := receive(launcher)
	_ = launcher.Close()
	if err != nil {
		set(err)
		return
	}
	defer unix.Close(fd) //nolint:errcheck // no longer in use
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		set(fmt.Errorf("watch the server: %w", err))
		return
	}
	defer unix.Close(pidfd) //nolint:errcheck // no longer in use
	s := &server{a: a, fd: fd, pidfd: pidfd, pid: pid}
	if err := s.check(); err != nil {
		set(err)
		_ = s.loop() // keep answering the server's getpeername calls, although each answer now refuses the connection
		return
	}
	set(nil)
	set(s.loop())
}

// receive reads the launcher's message, which is a descriptor or an error text.
func receive(f *os.File) (int, error) {
	text, rights := make([]byte, 512), make([]byte, unix.CmsgSpace(4))
	n, on, _, _, err := unix.Recvmsg(int(f.Fd()), text, rights, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, fmt.Errorf("receive from the launcher: %w", err)
	}
	if on > 0 {
		if m, err := unix.ParseSocketControlMessage(rights[:on]); err == nil && len(m) == 1 {
			if fds, err := unix.ParseUnixRights(&m[0]); err == nil && len(fds) == 1 {
				return fds[0], nil
			}
		}
	}
	if n == 0 {
		return 0, errors.New("the launcher has exited")
	}
	return 0, errors.New(string(text[:n]))
}

// server is one server process.
type server struct {
	a              *Addresses
	fd, pidfd, pid int
}

// check tests whether this program can access the server's file descriptors. Some containers forbid
// this access. This program also needs permission to write to the server's memory, which check does
// not test.
func (s *server) check() error {
	fd, err := unix.PidfdGetfd(s.pidfd, 0, 0)
	// Retry on ESRCH. When the launcher process calls exec to start the server, the process's main
	// thread is replaced, and the process briefly appears to have exited.
	for ; errors.Is(err, unix.ESRCH); fd, err = unix.PidfdGetfd(s.pidfd, 0, 0) {
		const millisecond = 1
		if exited, _ := unix.Poll([]unix.PollFd{{Fd: int32(s.pidfd), Events: unix.POLLIN}}, millisecond); exited > 0 {
			return errNotRunning
		}
	}
	if err != nil && !errors.Is(err, unix.EBADF) {
		return fmt.Errorf("access the server's descriptors: %w", err)
	}
	if err == nil {
		_ = unix.Close(fd)
	}
	return nil
}

// loop handles notifications until the server exits. It waits in Go's poller, because a blocking system
// call would keep its processor for milliseconds, and the node may have only one.
func (s *server) loop() error {
	ready, err := socket.NewReadiness(s.fd, s.pidfd)
	if err != nil {
		return fmt.Errorf("wait for the server's connections: %w", err)
	}
	defer ready.Close()
	// This flag wakes the other side on the same CPU. Kernels before Linux 6.6 reject it.
	_, _, _ = unix.RawSyscall(unix.SYS_IOCTL, uintptr(s.fd), unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
	for {
		fd, events := ready.Wait()
		if fd == s.pidfd || events&unix.EPOLLIN == 0 {
			return errNotRunning
		}
		var n notification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(s.fd), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno == 0 {
			s.answer(&n)
		}
	}
}

// answer responds to an intercepted call. By default, the call proceeds as if it had not been intercepted.
func (s *server) answer(n *notification) {
	r := response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	if n.nr == unix.SYS_LISTEN {
		if s.replaceListener(n) == nil {
			r.flags = 0
		}
	} else if client, err := s.clientOf(int(n.args[0])); !errors.Is(err, errOtherSocket) {
		r.flags = 0
		if err != nil || s.write(n, client) != nil {
			r.err = -int32(unix.ENOTCONN)
		}
	}
	_, _, _ = unix.RawSyscall(unix.SYS_IOCTL, uintptr(s.fd), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r)))
}

// clientOf returns the client whose connection has the given file descriptor in the server. The error is
// errOtherSocket if the server has not accepted that connection on its socket for clients.
func (s *server) clientOf(fd int) (netip.AddrPort, error) {
	c, err := unix.PidfdGetfd(s.pidfd, fd, 0)
	if err != nil {
		return netip.AddrPort{}, err
	}
	defer unix.Close(c) //nolint:errcheck // a copy
	here, err := unix.Getsockname(c)
	if err != nil {
		return netip.AddrPort{}, err
	}
	there, _ := unix.Getpeername(c) // after a failure, no client is found
	s.a.mu.Lock()
	defer s.a.mu.Unlock()
	if nameOf(here) != nameOf(s.a.listener) {
		return netip.AddrPort{}, errOtherSocket
	}
	client, ok := s.a.clients[nameOf(there)]
	if !ok {
		return netip.AddrPort{}, errors.New("not this program's connection")
	}
	return client, nil
}

// write stores the client's address in the result buffers of the server's getpeername call.
func (s *server) write(n *notification, client netip.AddrPort) error {
	if _, _, errno := unix.RawSyscall(unix.SYS_IOCTL, uintptr(s.fd), unix.SECCOMP_IOCTL_NOTIF_ID_VALID, uintptr(unsafe.Pointer(&n.id))); errno != 0 {
		return errno // the calling thread is gone
	}
	address := sockaddr(client)
	b := binary.NativeEndian.AppendUint32(address, uint32(len(address)))
	local := []unix.Iovec{{Base: &b[0]}}
	local[0].SetLen(len(b))
	remote := []unix.RemoteIovec{{Base: uintptr(n.args[1]), Len: len(address)}, {Base: uintptr(n.args[2]), Len: len(b) - len(address)}}
	written, err := unix.ProcessVMWritev(s.pid, local, remote, 0)
	if err == nil && written < len(b) {
		return io.ErrShortWrite
	}
	return err
}

// sockaddr encodes an address as a struct sockaddr_in or sockaddr_in6.
func sockaddr(a netip.AddrPort) []byte {
	ip := a.Addr().Unmap()
	port := []byte{byte(a.Port() >> 8), byte(a.Port())}
	if ip.Is4() {
		b := make([]byte, unix.SizeofSockaddrInet4)
		*(*uint16)(unsafe.Pointer(&b[0])) = unix.AF_INET
		copy(b[2:], port)
		copy(b[4:], ip.AsSlice())
		return b
	}
	b := make([]byte, unix.SizeofSockaddrInet6)
	*(*uint16)(unsafe.Pointer(&b[0])) = unix.AF_INET6
	copy(b[2:], port)
	copy(b[8:], ip.AsSlice())
	return b
}
