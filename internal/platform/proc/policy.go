//go:build linux

package proc

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// UseBatchPolicy gives all threads of a process the scheduling policy SCHED_BATCH, and returns a
// function that restores the default policy. A thread with that policy keeps its share of the CPU
// time, but does not preempt other threads when it wakes up. A process that an administrator has
// given a policy other than the default is left unchanged.
func UseBatchPolicy(pid int) (restore func() error, err error) {
	if pid <= 0 { // 0 would select the calling thread
		return nil, errors.New("change the scheduling policy: the process is not running")
	}
	attr, err := unix.SchedGetAttr(pid, 0)
	if err != nil {
		return nil, fmt.Errorf("read the scheduling policy of process %d: %w", pid, err)
	}
	if attr.Policy != unix.SCHED_NORMAL {
		return func() error { return nil }, nil
	}
	restore = func() error { return replacePolicy(pid, unix.SCHED_BATCH, unix.SCHED_NORMAL) }
	if err := replacePolicy(pid, unix.SCHED_NORMAL, unix.SCHED_BATCH); err != nil {
		return nil, errors.Join(err, restore())
	}
	return restore, nil
}

// replacePolicy changes the scheduling policy of those threads of a process that have the old
// policy. It is not an error if the process has exited.
func replacePolicy(pid int, old, policy uint32) error {
	// Change the main thread first. A thread that it starts later is missing from the list below,
	// but inherits the new policy.
	if err := replaceThreadPolicy(pid, old, policy); err != nil {
		return err
	}
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for i := 0; i < len(threads) && err == nil; i++ {
		if id, notID := strconv.Atoi(threads[i].Name()); notID == nil {
			err = replaceThreadPolicy(id, old, policy)
		}
	}
	return err
}

func replaceThreadPolicy(thread int, old, policy uint32) error {
	attr, err := unix.SchedGetAttr(thread, 0)
	if err == nil && attr.Policy == old {
		err = unix.SchedSetAttr(thread, &unix.SchedAttr{Policy: policy, Nice: attr.Nice, Flags: attr.Flags}, 0)
	}
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("change the scheduling policy of thread %d: %w", thread, err)
	}
	return nil
}
