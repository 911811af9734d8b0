package vfs

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

// The Go scheduler assumes that a system call is short. The calling goroutine keeps its processor
// until the runtime's monitor thread has seen the same call twice, so a process with one processor
// does nothing else meanwhile. The two functions below tell the scheduler that a call will block on
// the disk. The runtime keeps them available for go:linkname.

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
