//go:build linux

package proc

import (
	"fmt"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// parentDeathSignal is the signal that this process receives when its parent dies, or zero. Only
// the main thread has this setting. The value is therefore read during package initialization,
// which runs on the main thread.
var parentDeathSignal = currentParentDeathSignal()

func currentParentDeathSignal() (signal int32) {
	_, _, _ = unix.Syscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0) // zero on failure
	return signal
}

// Exec replaces this process like syscall.Exec, but preserves its parent-death signal. syscall.Exec
// loses that setting unless the caller happens to run on the main thread, and the new program would
// then outlive its parent. The new program also gets the capabilities that WithholdCapabilities has
// withheld.
func Exec(program string, args, env []string) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if parentDeathSignal != 0 {
		if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(parentDeathSignal), 0, 0, 0); err != nil {
			return fmt.Errorf("set parent-death signal: %w", err)
		}
	}
	if err := restoreCapabilities(); err != nil {
		return err
	}
	return syscall.Exec(program, args, env)
}
