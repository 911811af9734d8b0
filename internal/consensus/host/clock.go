package host

import (
	"fmt"
	"syscall"
	"unsafe"

	"github.com/phxsql/phxsql/paxos"
	"golang.org/x/sys/unix"
)

// Boottime reads CLOCK_BOOTTIME, which also counts the time during which the machine is suspended: a
// lease must not survive that.
//
// It is read for each answer that a client gets. The call never waits, so Go's scheduler is not told
// of it: package socket says what that would cost.
func Boottime() paxos.Time {
	var ts unix.Timespec
	if _, _, errno := syscall.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		panic(fmt.Sprintf("host: read CLOCK_BOOTTIME: %v", errno)) // every Linux since 2.6.39 has it
	}
	return paxos.Time(ts.Nano())
}
