package vfs

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

// enterBlocking and exitBlocking enclose a system call that blocks on the disk. They tell the Go
// scheduler to run other goroutines immediately. By default, the scheduler assumes that a system
// call is short. The calling goroutine then keeps its processor (P) until the runtime's monitor
// thread (sysmon) finds it in the same call on two checks. With GOMAXPROCS=1, no other goroutine
// runs during that time. Both functions are internal to the runtime, which keeps them available for
// the go:linkname directive.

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
