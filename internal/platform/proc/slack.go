//go:build linux

package proc

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// Timer slack is how long the kernel may delay a thread's wakeup to coalesce it with others.
const (
	agentSlack  = 2 * time.Millisecond
	kernelSlack = 50 * time.Microsecond // the kernel's default
)

// RaiseTimerSlack re-executes this program, located at the given path, with a timer slack of
// agentSlack. It does nothing if the slack is already that large.
//
// The purpose is to save CPU time. While a goroutine runs, the runtime's sysmon thread checks every
// 20 µs whether a blocked system call is occupying one of the Go scheduler's processors (a P).
// These checks take a sixth of the CPU time of an agent with few commits, and a larger timer slack
// makes them much rarer. The agent does not need frequent checks, because its only long system
// calls are syncs of the replicated log, which release their P explicitly (see package vfs).
//
// Re-executing is the only way to change sysmon's slack: sysmon starts before any program code
// runs, and a thread can change only its own slack.
func RaiseTimerSlack(program string) error {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return fmt.Errorf("read timer slack: %w", err)
	}
	if time.Duration(slack) >= agentSlack {
		return nil
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := setSlack(agentSlack); err != nil {
		return err
	}
	return fmt.Errorf("re-execute %s: %w", program, Exec(program, os.Args, os.Environ()))
}

// ResetTimerSlack restores the default timer slack for the calling thread and the processes that it
// starts. The caller must have locked the OS thread.
func ResetTimerSlack() {
	_ = setSlack(kernelSlack) // ignore an error: if the slack cannot be set, RaiseTimerSlack cannot have raised it either
}

func setSlack(d time.Duration) error {
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(d), 0, 0, 0); err != nil {
		return fmt.Errorf("set timer slack: %w", err)
	}
	return nil
}
