//go:build linux && !race

package socket

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// recvfrom and sendto are cheaper than read and write, which also pass through the file system layer.

func read(fd uintptr, b []byte) (int, error) {
	return call(unix.SYS_RECVFROM, fd, b[:min(len(b), maxShort)], 0)
}

func write(fd uintptr, b []byte) (int, error) {
	if len(b) > maxShort {
		return unix.Write(int(fd), b)
	}
	return call(unix.SYS_SENDTO, fd, b, unix.MSG_NOSIGNAL)
}

func call(trap, fd uintptr, b []byte, flags uintptr) (int, error) {
	n, _, errno := syscall.RawSyscall6(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
