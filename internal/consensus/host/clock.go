//go:build linux

package host

import (
	"fmt"
	"syscall"
	"unsafe"

	"github.com/phxsql/phxsql/paxos"
	"golang.org/x/sys/unix"
)

// Boottime reads CLOCK_BOOTTIME, which keeps running while the machine is suspended, so that a
// lease also expires during a suspend.
//
// Boottime is called for every response to a client, so it must be cheap. The system call never
// blocks, so Boottime uses RawSyscall, which avoids the cost of notifying the Go scheduler (see
// package socket).
func Boottime() paxos.Time {
	var ts unix.Timespec
	if _, _, errno := syscall.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		panic(fmt.Sprintf("host: read CLOCK_BOOTTIME: %v", errno)) // available since Linux 2.6.39
	}
	return paxos.Time(ts.Nano())
}
