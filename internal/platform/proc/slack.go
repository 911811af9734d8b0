package proc

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// How late the kernel may wake a thread that has slept, to wake several at once.
const (
	agentSlack  = 2 * time.Millisecond
	kernelSlack = 50 * time.Microsecond // what programs have unless somebody sets it
)

// Relax executes this program, which lies at the given path, anew with timers that may be late by
// agentSlack, unless it has them.
//
// While a goroutine runs, a thread of Go's runtime looks every 20 µs whether a system call keeps a
// processor. That takes a sixth of the processor time of an agent with few commits, and late timers
// save most of it. The calls that last, syncs of the log, leave their processor by themselves (see
// package vfs). That thread is older than the first line of a program, and only a thread itself may
// change its timers; so they have to be late when the program begins.
func Relax(program string) error {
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
	return fmt.Errorf("execute %s anew: %w", program, Exec(program, os.Args, os.Environ()))
}

// Tighten gives the timers of the calling thread, and of the processes that it starts, the kernel's
// usual precision. The caller has locked the thread.
func Tighten() {
	_ = setSlack(kernelSlack) // a kernel that refuses this has refused Relax, too
}

func setSlack(d time.Duration) error {
	if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(d), 0, 0, 0); err != nil {
		return fmt.Errorf("set timer slack: %w", err)
	}
	return nil
}
