package vfs

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

// The two functions below tell the Go scheduler that a system call will block on the disk, so that
// other goroutines can run immediately. By default, the scheduler assumes that a system call is
// short, and leaves the processor (P) with the calling goroutine until the runtime's monitor thread
// (sysmon) has seen the same call twice. With GOMAXPROCS=1, no other goroutine runs meanwhile. Both
// functions are internal to the runtime, which keeps them available for go:linkname.

//go:linkname enterBlocking runtime.entersyscallblock
func enterBlocking()

//go:linkname exitBlocking runtime.exitsyscall
func exitBlocking()

// fdatasync is like unix.Fdatasync, but lets other goroutines run immediately.
//
//go:nosplit
func fdatasync(fd uintptr) syscall.Errno {
	enterBlocking()
	_, _, errno := syscall.RawSyscall(syscall.SYS_FDATASYNC, fd, 0, 0)
	exitBlocking()
	return errno
}
