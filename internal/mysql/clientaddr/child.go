//go:build linux

package clientaddr

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// launcher is the argv[0] that marks a launcher process. This program starts the server by
// executing itself again as a launcher, which installs the seccomp filter and then
// execs the server.
const launcher = "phxsql-launches-mysqld"

// inheritedFD is the file descriptor on which the launcher process inherits its end of the socket
// pair.
const inheritedFD = 3

// canLaunch is set once Launch has been called, which shows that this program can act as a
// launcher.
var canLaunch atomic.Bool

// Launch must be called first in main. In a launcher process, it execs the server and never
// returns. In any other process, it returns immediately.
func Launch() {
	if len(os.Args) < 3 || os.Args[0] != launcher {
		canLaunch.Store(true)
		return
	}
	path, args := os.Args[1], os.Args[2:]
	runtime.LockOSThread() // the filter applies to this thread, which execs the server
	fd, err := installFilter()
	if err == nil {
		err = unix.Sendmsg(inheritedFD, []byte{0}, unix.UnixRights(fd), nil, 0)
	}
	if err != nil {
		_ = unix.Sendmsg(inheritedFD, []byte(err.Error()), nil, nil, 0)
		args = append(args, "--skip-networking")
	}
	_ = unix.Close(inheritedFD)
	err = proc.Exec(path, args, os.Environ())
	fmt.Fprintf(os.Stderr, "start %s: %v\n", path, err)
	os.Exit(127)
}

// wrap makes cmd start through the launcher.
func wrap(cmd *exec.Cmd, end *os.File) error {
	if !canLaunch.Load() {
		return errors.New("clientaddr.Launch was not called")
	}
	if len(cmd.ExtraFiles) > 0 || len(cmd.Args) == 0 {
		return errors.New("the command has extra files or no arguments")
	}
	cmd.Args = append([]string{launcher, cmd.Path}, cmd.Args...)
	cmd.Path = "/proc/self/exe"
	cmd.ExtraFiles = []*os.File{end}
	return nil
}

// installFilter installs the seccomp filter on the calling thread, and returns the notification
// descriptor.
func installFilter() (int, error) {
	arch, ok := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	if !ok {
		return 0, fmt.Errorf("filter system calls: not supported on %s", runtime.GOARCH)
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("set no_new_privs: %w", err)
	}
	const (
		load      = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		jumpEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
		ret       = unix.BPF_RET | unix.BPF_K
	)
	second := uint32(unix.SYS_GETPEERNAME)
	if canReplaceListener() {
		second = unix.SYS_LISTEN
	}
	filter := []unix.SockFilter{
		{Code: load, K: 4}, // seccomp_data.arch
		{Code: jumpEqual, K: arch, Jf: 4},
		{Code: load, K: 0}, // seccomp_data.nr
		{Code: jumpEqual, K: unix.SYS_GETPEERNAME, Jt: 1},
		{Code: jumpEqual, K: second, Jf: 1},
		{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: ret, K: unix.SECCOMP_RET_ALLOW},
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// With WAIT_KILLABLE_RECV, nonfatal signals do not interrupt the server's getpeername call
	// while this program is writing the call's result.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
		uintptr(unsafe.Pointer(&prog)))
	if errno == unix.EINVAL { // kernels before Linux 5.19 lack WAIT_KILLABLE_RECV
		fd, _, errno = unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&prog)))
	}
	runtime.KeepAlive(filter)
	if errno != 0 {
		return 0, fmt.Errorf("filter system calls: %w%s", errno, reason(errno))
	}
	return int(fd), nil
}

func reason(errno syscall.Errno) string {
	if errno == unix.EBUSY {
		return " (another seccomp filter already has a listener)"
	}
	return ""
}
